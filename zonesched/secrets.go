package zonesched

import (
	"fmt"

	"github.com/rubato-faas/rubato/api"
)

// The core knows which values of its secrets a function gets, but never the values: the shell adds them to each
// dispatch. api.Function.SecretsStamp is part of the key of a version's sandboxes. So a changed secret replaces them as
// a new version does: running calls complete, new ones start other sandboxes, and retire closes the old ones. A
// restart changes the stamp too.

// SecretState is what the shell knows of a secret.
type SecretState struct {
	ID string // "tenant/name"
	// Stamp differs for each value, and is equal on all schedulers. It is 0 after the secret's deletion.
	Stamp uint64
	// Problem says why this scheduler cannot decrypt it, and what to do. It is empty if it can.
	Problem string
}

// secretsChanged handles EvSecrets.
func (z *Zone) secretsChanged(changed []SecretState) {
	var ids []string
	for _, s := range changed {
		ids = append(ids, s.ID)
		delete(z.fleet.secrets, s.ID)
		delete(z.fleet.unreadable, s.ID)
		if s.Stamp != 0 {
			z.fleet.secrets[s.ID] = s
		}
		if s.Stamp != 0 && s.Problem != "" {
			z.fleet.unreadable[s.ID] = true
		}
	}
	for _, f := range z.fleet.index.members(bySecret, ids...) {
		z.setFunction(f.id, f.spec)
	}
}

// stampSecrets sets spec.SecretsStamp. If a secret is not available, it returns the error for the function's calls.
func (fl *fleet) stampSecrets(spec *api.Function) (secretError string) {
	spec.SecretsStamp = 0
	var stamps []uint64
	if restarts := fl.restarts[spec.ID()]; restarts > 0 {
		stamps = append(stamps, restarts)
	}
	for _, name := range spec.SecretNames() {
		s, known := fl.secrets[spec.Tenant+"/"+name]
		if !known {
			s.Problem = fmt.Sprintf(`zone %s has no such secret. Set it with "rubato secret set %s"`, fl.cfg.Zone, name)
		}
		if s.Problem != "" {
			return fmt.Sprintf("function %s needs the secret %s, but %s", spec.Name, name, s.Problem)
		}
		stamps = append(stamps, s.Stamp)
	}
	if len(stamps) > 0 {
		spec.SecretsStamp = api.Hash(fmt.Sprint(stamps)) | 1
	}
	return ""
}

// lacksKey reports whether this scheduler cannot decrypt some secret.
func (fl *fleet) lacksKey() bool { return len(fl.unreadable) > 0 }
