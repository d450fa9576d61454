package session

import (
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// stripVersion removes the version from the function's name, where c1c5be32 writes it.
func stripVersion(inv *api.Invocation) {
	if inv.Qualifier != "" {
		inv.Function, _, _ = strings.Cut(inv.Function, "@")
	}
}
