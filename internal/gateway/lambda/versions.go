package lambda

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
)

// publishVersion serves POST /2015-03-31/functions/{name}/versions. The version keeps the number that it got when it
// was deployed.
func (fs *functions) publishVersion(r *request, f *api.Function) (any, error) {
	var s struct{ CodeSha256, RevisionId string }
	if err := errors.Join(r.decode(&s), checkRevision(s.RevisionId, "function", f.Name, revision(f))); err != nil {
		return nil, err
	}
	doc := r.describe(f, true)
	if s.CodeSha256 != "" && s.CodeSha256 != doc.CodeSha256 {
		return nil, fmt.Errorf("%w: CodeSha256 %.80q: function %s has other code now",
			api.ErrInvalid, s.CodeSha256, f.Name)
	}
	return doc, fs.publish(r, f)
}

func (fs *functions) publish(r *request, f *api.Function) error {
	// the deployment before it has the request's own id
	_, err := fs.catalog.Publish(r.Context(), r.Tenant, f.Name, f.Version, r.RequestID+"-publish")
	return err
}

func (fs *functions) listVersions(r *request, f *api.Function) (any, error) {
	all := []item{r.versionItem(fmt.Sprintf("%020d", 0), f, false)} // the latest one is first, and has no number
	for _, v := range fs.finder.Published(f.ID()).Versions {
		all = append(all, r.versionItem(fmt.Sprintf("%020d", v.Version), &v, true))
	}
	return r.page("Versions", all)
}

// alias is an alias as AWS clients see it.
type alias struct {
	AliasArn, Name, FunctionVersion, Description, RevisionId string
	RoutingConfig                                            *routing `json:",omitempty"`
}

// routing has the shares of calls for other versions, from 0 to 1.
type routing struct{ AdditionalVersionWeights map[string]float64 }

func aliasDocument(f *api.Function, a *api.Alias) alias {
	out := alias{
		AliasArn: sandbox.ARN(f.Tenant, f.Name) + ":" + a.Name, Name: a.Name, Description: a.Description,
		FunctionVersion: versionName(a.Version),
		RevisionId:      fmt.Sprintf("%08x-%04x-4000-8000-%012x", a.Other&math.MaxUint32, a.OtherPermille, a.Version),
	}
	if a.Other != 0 {
		out.RoutingConfig = &routing{map[string]float64{
			strconv.FormatUint(a.Other, 10): float64(a.OtherPermille) / api.MaxPermille,
		}}
	}
	return out
}

func (fs *functions) listAliases(r *request, f *api.Function) (any, error) {
	only := r.URL.Query().Get("FunctionVersion")
	var all []item
	for _, a := range fs.finder.Published(f.ID()).Aliases {
		if only == "" || only == versionName(a.Version) {
			all = append(all, item{a.Name, func() any { return aliasDocument(f, &a) }})
		}
	}
	return r.page("Aliases", all)
}

func (fs *functions) findAlias(f *api.Function, name string) (api.Alias, error) {
	for _, a := range fs.finder.Published(f.ID()).Aliases {
		if a.Name == name {
			return a, nil
		}
	}
	return api.Alias{}, fmt.Errorf("%w: alias %.80q of function %s", api.ErrNotFound, name, f.Name)
}

func (fs *functions) getAlias(r *request, f *api.Function) (any, error) {
	a, err := fs.findAlias(f, r.PathValue("alias"))
	return aliasDocument(f, &a), err
}

func (fs *functions) deleteAlias(r *request, f *api.Function) (any, error) {
	err := fs.catalog.DeleteAliasIf(r.Context(), r.Tenant, f.Name, r.PathValue("alias"), nil, r.RequestID)
	if api.CodeOf(err) == api.CodeNotFound { // as on AWS
		err = nil
	}
	return nil, err
}

// putAlias makes an alias (POST), or changes one that exists (PUT).
func (fs *functions) putAlias(r *request) (any, error) {
	var s struct {
		Name, FunctionVersion, RevisionId string
		Description                       *string
		RoutingConfig                     *routing
	}
	if err := r.decode(&s); err != nil {
		return nil, err
	}
	f, err := fs.findLatest(r)
	if err != nil {
		return nil, err
	}
	adds := r.Method == http.MethodPost
	a, err := fs.findAlias(&f, cmp.Or(r.PathValue("alias"), s.Name))
	base := &api.Precondition{}
	if err == nil {
		base.Alias = new(a)
	}
	switch {
	case err != nil && !adds:
		return nil, err
	case err == nil && adds:
		return nil, fmt.Errorf("%w: alias %s of function %s", api.ErrExists, s.Name, f.Name)
	case adds:
		a.Name = s.Name
	}
	if err := checkRevision(s.RevisionId, "alias", a.Name, aliasDocument(&f, &a).RevisionId); err != nil {
		return nil, err
	}
	if s.Description != nil {
		a.Description = *s.Description
	}
	if s.FunctionVersion != "" || adds {
		if a.Version, err = aliasVersion(s.FunctionVersion); err != nil {
			return nil, err
		}
	}
	if s.RoutingConfig != nil {
		if err := s.RoutingConfig.apply(&a); err != nil {
			return nil, err
		}
	}
	if err := a.Validate(); err != nil {
		return nil, err
	}
	return aliasDocument(&f, &a), fs.catalog.PutAliasIf(r.Context(), r.Tenant, f.Name, a, base, r.RequestID)
}

func versionName(version uint64) string {
	if version == 0 {
		return latest
	}
	return strconv.FormatUint(version, 10)
}

func aliasVersion(s string) (uint64, error) {
	if s == latest {
		return 0, nil
	}
	v, ok := api.ParseVersion(s)
	if !ok || v == 0 {
		return 0, fmt.Errorf("%w: version %.80q: want the number of a published version, or %s", api.ErrInvalid, s, latest)
	}
	return v, nil
}

func (c *routing) apply(a *api.Alias) (err error) {
	a.Other, a.OtherPermille = 0, 0
	if len(c.AdditionalVersionWeights) > 1 {
		return fmt.Errorf("%w: RoutingConfig: want at most one other version", api.ErrInvalid)
	}
	for version, share := range c.AdditionalVersionWeights {
		if !(share >= 0 && share <= 1) {
			return fmt.Errorf("%w: RoutingConfig: weight %v: want 0-1", api.ErrInvalid, share)
		}
		if a.OtherPermille = int(math.Round(share * api.MaxPermille)); a.OtherPermille > 0 {
			a.Other, err = aliasVersion(version)
		}
	}
	return err
}
