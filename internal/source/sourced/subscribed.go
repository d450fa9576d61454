package sourced

import (
	"encoding/json"
	"os"
	"path/filepath"
	"time"
)

// subscribed is a source's last subscription by this scheduler. A file keeps it, since after a restart a broker that
// has lost the source's position would look like one that has never had it.
type subscribed struct {
	Topics []string  `json:"topics"`
	At     time.Time `json:"at"`
}

func (m *Manager) subscribedFile(id string) string {
	return filepath.Join(m.deps.Dir, "subscribed-source-"+id+".json")
}

func (r *runner) loadSubscribed(id string) {
	if r.deps.Dir == "" || !r.subscribed.At.IsZero() {
		return
	}
	text, _ := os.ReadFile(r.subscribedFile(id))
	_ = json.Unmarshal(text, &r.subscribed) // without the file, the source counts as new
}

func (r *runner) saveSubscribed(s *subscription) {
	r.subscribed = subscribed{s.Topics, time.Now()}
	if r.deps.Dir == "" {
		return
	}
	text, _ := json.Marshal(r.subscribed) // has only strings and a time
	if err := os.WriteFile(r.subscribedFile(s.ID), text, 0o600); err != nil {
		r.log.Warn("after a restart, the source will not notice that the broker has lost its position", "err", err)
	}
}
