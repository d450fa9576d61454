package globald

import (
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/setting"
)

// upgradeSecret gives a secret to a catalog that has functions, but none yet. An empty catalog gets
// it with its first function, so that it is still empty for "rubato restore".
func (s *catalogService) upgradeSecret() {
	needed := false
	err := s.self.raft.ReadStale(func(c *catalog.Catalog) { needed = !hasSecret(c) && len(c.Tenants()) > 0 })
	if err == nil && needed { // catalogChanged logs the error
		s.self.spawn(requestTimeout, s.ensureSecret)
	}
}

// addMarks gives a function that cmd creates the marks that are on by default.
func (s *catalogService) addMarks(cmd *catalog.Command) {
	f := cmd.Function
	isNew := false
	err := s.self.raft.ReadStale(func(c *catalog.Catalog) { isNew = c.Function(f.Tenant, f.Name) == nil })
	if err != nil || !isNew || f.IsModel() { // after an error, the commit fails too
		return
	}
	for _, mark := range setting.Marks {
		if mark != setting.Anywhere {
			cmd.AddMark(mark.Key)
		}
	}
}
