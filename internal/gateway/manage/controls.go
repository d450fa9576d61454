package manage

import (
	"context"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
)

// Controller changes controls and rollouts of functions. Its methods return when Catalog has the change, some with
// its revision.
type Controller interface {
	SetPrivate(ctx context.Context, tenant, name string, private bool, requestID string) (uint64, error)
	SetMark(ctx context.Context, tenant, name, key string, on bool, requestID string) error
	StartRollout(ctx context.Context, fn api.Function, plan *api.RolloutPlan, p *api.Precondition,
		requestID string) (version uint64, _ error)
	StepRollout(ctx context.Context, tenant, name string, step api.RolloutStep) error
	Restart(ctx context.Context, tenant, name, requestID string) (uint64, error)
}

// rollout says where a change is in effect.
type rollout struct {
	Zones    []string `json:"zones"`
	Warnings []string `json:"warnings,omitempty"` // about the other zones
}

// restart serves POST /v1/functions/{name}/restart.
func (s *Functions) restart(r *http.Request, c gateway.Caller) (any, error) {
	f, id, err := s.findForUpdate(r, c)
	if err != nil {
		return nil, err
	}
	revision, err := s.controller.Restart(r.Context(), f.Tenant, f.Name, id)
	if err != nil {
		return nil, err
	}
	return s.zones.await(r.Context(), revision), nil
}

// setPrivate serves PUT and DELETE /v1/functions/{name}/private.
func (s *Functions) setPrivate(r *http.Request, c gateway.Caller) (any, error) {
	f, id, err := s.findForUpdate(r, c)
	if err != nil {
		return nil, err
	}
	revision, err := s.controller.SetPrivate(r.Context(), f.Tenant, f.Name, r.Method == http.MethodPut, id)
	if err != nil {
		return nil, err
	}
	return s.zones.await(r.Context(), revision), nil
}

// setMark serves PUT and DELETE /v1/functions/{name}/KEY for the rows of setting.Marks.
func (s *Functions) setMark(r *http.Request, c gateway.Caller) (any, error) {
	f, id, err := s.findForUpdate(r, c)
	if err != nil {
		return nil, err
	}
	return nil, s.controller.SetMark(r.Context(), f.Tenant, f.Name, path.Base(r.URL.Path), r.Method == http.MethodPut, id)
}

// await waits briefly until all zones have a revision of the catalog.
func (z zones) await(ctx context.Context, revision uint64) rollout {
	out := rollout{Zones: []string{}}
	all := z.all(ctx)
	if all.Err != nil {
		out.Warnings = []string{"the coordinator did not list the other zones, so they have not confirmed the change"}
	}
	for i, err := range z.admin.AwaitRevision(ctx, all.Names, revision) {
		if err == nil {
			out.Zones = append(out.Zones, all.Names[i])
		} else {
			out.Warnings = append(out.Warnings,
				fmt.Sprintf("zone %s has not confirmed the change, and applies it when it reconnects", all.Names[i]))
		}
	}
	return out
}

// markClosing gives a new version api.NamedCloses if it closes its function, or follows one that has.
func markClosing(before, f *api.Function) {
	f.Named = slices.DeleteFunc(slices.Clone(f.Named), func(name string) bool { return name == api.NamedCloses })
	if !f.IsPublic() && (before.IsPublic() || before.Closes()) {
		f.Named = append(f.Named, api.NamedCloses)
	}
	if len(f.Named) == 0 {
		f.Named = nil
	}
}

// accessWarnings returns a warning if a new version f changes the access to others, or differs from them.
func accessWarnings(before, f *api.Function, known api.Published) []string {
	var public []string
	for i := range known.Versions {
		if v := &known.Versions[i]; v.IsPublic() {
			public = append(public, fmt.Sprintf("%s:%d", f.Name, v.Version))
		}
	}
	versions := "these published versions and their aliases"
	switch private, list := known.Controls.Private, strings.Join(public, ", "); {
	case private && f.IsPublic():
		return []string{fmt.Sprintf("%s is private, so callers still need a token. To open its public versions: "+
			"rubato private %[1]s --undo", f.Name)}
	case private || len(public) == 0:
	case f.IsPublic() && before.Closes():
		return []string{fmt.Sprintf("%s are public again: %s", versions, list)}
	case before.IsPublic() && f.Closes():
		return []string{fmt.Sprintf("%s now need a token too: %s", versions, list)}
	case !f.IsPublic() && !f.Closes():
		return []string{fmt.Sprintf("%s are still public: %s. To close them all: rubato private %s", versions, list, f.Name)}
	}
	return nil
}
