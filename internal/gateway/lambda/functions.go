package lambda

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
)

// functions serves the operations on functions, their versions and their aliases.
type functions struct {
	catalog     manage.Deployer
	finder      gateway.Finder
	deployer    *manage.Functions
	artifacts   *gateway.Objects
	layers      *layers
	concurrency int64 // limit of a tenant's requests in progress
}

// findLatest finds the function in the path, to change it. Published versions cannot be changed.
func (fs *functions) findLatest(r *request) (api.Function, error) {
	name, qualifier, err := functionName(r.Request)
	if err != nil {
		return api.Function{}, err
	}
	if qualifier != "" {
		return api.Function{}, fmt.Errorf("%w: qualifier %.80q: only %s can be changed", api.ErrInvalid, qualifier, latest)
	}
	return fs.finder.Find(r.Tenant, name)
}

// onLatest gives an operation the result of findLatest.
func (fs *functions) onLatest(op func(r *request, f *api.Function) (any, error)) operation {
	return func(r *request) (any, error) {
		f, err := fs.findLatest(r)
		if err != nil {
			return nil, err
		}
		return op(r, &f)
	}
}

// findVersion finds the version that the request names, as gateway.Finder.Resolve does.
func (fs *functions) findVersion(r *request) (f api.Function, published bool, err error) {
	name, qualifier, err := functionName(r.Request)
	if err != nil {
		return f, false, err
	}
	return fs.finder.Resolve(r.Tenant, name, qualifier)
}

// deploy makes f the newest version of its function, and returns its configuration.
func (fs *functions) deploy(r *request, f *api.Function, publish bool) (any, error) {
	before, _ := fs.finder.Function(f.ID()) // empty for a new function
	if err := checkProtections(&before, f); err != nil {
		return nil, err
	}
	f.ModifiedMs = time.Now().UnixMilli()
	err := fs.deployer.Deploy(r.Context(), f, r.RequestID)
	if err == nil && publish {
		err = fs.publish(r, f)
	}
	return r.describe(f, publish), err
}

func (fs *functions) create(r *request) (any, error) {
	s := settings{}
	if err := r.decode(&s); err != nil {
		return nil, err
	}
	r.SetPathValue("name", s.FunctionName)
	name, _, err := functionName(r.Request)
	if err != nil {
		return nil, err
	}
	if _, err := fs.finder.Find(r.Tenant, name); err == nil {
		return nil, fmt.Errorf("%w: function %s", api.ErrExists, name)
	} else if !errors.Is(err, api.ErrNotFound) {
		return nil, err
	}
	f := api.Function{
		Tenant: r.Tenant, Name: name, MemoryMB: manage.DefaultMemoryMB, Timeout: 3 * time.Second, // as on AWS
	}
	if s.Runtime == nil {
		return nil, fmt.Errorf("%w: no Runtime: want for example provided.al2023", api.ErrInvalid)
	}
	if err := s.apply(&f); err != nil {
		return nil, err
	}
	if err := fs.setCode(r.Context(), &f, &s.Code, len(s.Architectures) > 0); err != nil {
		return nil, err
	}
	if err := fs.layers.set(r.Context(), &f, s.Layers); err != nil {
		return nil, err
	}
	return fs.deploy(r, &f, s.Publish)
}

func (fs *functions) updateCode(r *request, f *api.Function) (any, error) {
	s := struct {
		codeSource
		Architectures   []string
		Publish, DryRun bool
		RevisionId      string
	}{}
	if err := errors.Join(r.decode(&s), checkRevision(s.RevisionId, "function", f.Name, revision(f))); err != nil {
		return nil, err
	}
	if err := setArchitecture(f, s.Architectures); err != nil {
		return nil, err
	}
	if f.Package != api.PackageZip { // was deployed as one file
		f.RuntimeName = "provided.al2023"
	}
	if err := fs.setCode(r.Context(), f, &s.codeSource, len(s.Architectures) > 0); err != nil {
		return nil, err
	}
	if s.DryRun {
		return r.describe(f, false), nil
	}
	return fs.deploy(r, f, s.Publish)
}

func (fs *functions) updateConfiguration(r *request, f *api.Function) (any, error) {
	s := settings{}
	if err := r.decode(&s); err != nil {
		return nil, err
	}
	if err := errors.Join(checkRevision(s.RevisionId, "function", f.Name, revision(f)), s.apply(f)); err != nil {
		return nil, err
	}
	if err := fs.layers.set(r.Context(), f, s.Layers); err != nil {
		return nil, err
	}
	return fs.deploy(r, f, false)
}

func (fs *functions) get(r *request) (any, error) {
	f, published, err := fs.findVersion(r)
	if err != nil {
		return nil, err
	}
	code := map[string]string{"RepositoryType": "S3"} // what AWS says; there is no Location
	if f.Kept[keptCodeKey] != "" {
		var key string
		kept(&f, keptCodeKey, "", &key)
		code[keptCodeKey] = key
	}
	out := map[string]any{"Configuration": r.describe(&f, published), "Code": code, "Tags": f.Tags}
	if c := fs.concurrencyOf(&f); c.ReservedConcurrentExecutions != nil {
		out["Concurrency"] = c
	}
	return out, nil
}

func (fs *functions) getConfiguration(r *request) (any, error) {
	f, published, err := fs.findVersion(r)
	return r.describe(&f, published), err
}

// list serves GET /2015-03-31/functions. With FunctionVersion=ALL, the published versions of each function follow its
// latest one.
func (fs *functions) list(r *request) (any, error) {
	if err := fs.finder.Ready(); err != nil {
		return nil, err
	}
	var all []item
	for _, f := range fs.own(r) {
		all = append(all, r.versionItem(f.Name, &f, false))
		if r.URL.Query().Get("FunctionVersion") != "ALL" {
			continue
		}
		// a comma sorts before all that names can have, so functions stay together
		for _, v := range fs.finder.Published(f.ID()).Versions {
			all = append(all, r.versionItem(fmt.Sprintf("%s,%020d", f.Name, v.Version), &v, true))
		}
	}
	slices.SortFunc(all, func(a, b item) int { return cmp.Compare(a.marker, b.marker) })
	return r.page("Functions", all)
}

// own returns the caller's functions. Models are not part of this API.
func (fs *functions) own(r *request) []api.Function {
	return slices.DeleteFunc(fs.finder.Functions(r.Tenant), func(f api.Function) bool { return f.IsModel() })
}

func (r *request) versionItem(marker string, f *api.Function, published bool) item {
	return item{marker, func() any { return r.describe(f, published) }}
}

// delete removes a function, or one published version of it. A qualifier that names no such version removes
// nothing: scripts that clean up pass on what ListVersionsByFunction says, and its list begins with $LATEST.
func (fs *functions) delete(r *request) (any, error) {
	name, qualifier, qualified, err := target(r.Request)
	if err != nil {
		return nil, err
	}
	if _, err := fs.finder.Find(r.Tenant, name); errors.Is(err, api.ErrInvalid) { // a model
		return nil, err
	}
	if !qualified {
		return nil, fs.catalog.DeleteIf(r.Context(), r.Tenant, name, nil, r.RequestID)
	}
	if qualifier == latest {
		return nil, fmt.Errorf("%w: qualifier %s: cannot be deleted alone: omit the qualifier to delete "+
			"function %s with all versions and aliases", api.ErrInvalid, latest, name)
	}
	version, ok := api.ParseVersion(qualifier)
	if !ok {
		return nil, fmt.Errorf("%w: qualifier %.80q: want the number of a version", api.ErrInvalid, qualifier)
	}
	err = fs.catalog.Unpublish(r.Context(), r.Tenant, name, version, r.RequestID)
	if api.CodeOf(err) == api.CodeNotFound { // as on AWS, only the function must exist
		_, err = fs.finder.Find(r.Tenant, name)
	}
	return nil, err
}

func listTags(_ *request, f *api.Function) (any, error) {
	if f.Tags == nil {
		f.Tags = map[string]string{}
	}
	return map[string]any{"Tags": f.Tags}, nil
}

// tag adds tags to a function, and untag removes some. Tags are a part of the function's settings, so this
// makes a new version.
func (fs *functions) tag(r *request) (any, error) {
	var s struct{ Tags map[string]string }
	if err := r.decode(&s); err != nil {
		return nil, err
	}
	return fs.changeTags(r, func(tags map[string]string) { maps.Copy(tags, s.Tags) })
}

func (fs *functions) untag(r *request) (any, error) {
	return fs.changeTags(r, func(tags map[string]string) {
		for _, k := range r.URL.Query()["tagKeys"] {
			delete(tags, k)
		}
	})
}

func (fs *functions) changeTags(r *request, change func(map[string]string)) (any, error) {
	f, err := fs.findLatest(r)
	if err != nil {
		return nil, err
	}
	before := f.Tags
	f.Tags = map[string]string{} // a new map, because the scheduler shares the old one
	maps.Copy(f.Tags, before)
	change(f.Tags)
	if maps.Equal(before, f.Tags) {
		return nil, nil
	}
	return fs.deploy(r, &f, false)
}

// noCodeLimit is the limit for the code of all functions. There is none, but clients want a number. This is the largest
// one that all of them read exactly.
const noCodeLimit = 1<<53 - 1

// account serves GET /2016-08-19/account-settings: the limits for the caller's tenant, and what it uses.
func (fs *functions) account(r *request) (any, error) {
	if err := fs.finder.Ready(); err != nil {
		return nil, err
	}
	functions, stored := fs.own(r), map[string]int64{} // each artifact is stored once
	for i := range functions {
		known := fs.finder.Published(functions[i].ID())
		for _, f := range append([]api.Function{functions[i]}, known.Versions...) {
			stored[f.Artifact] = f.ArtifactBytes
			for _, l := range f.Layers {
				stored[l.Artifact] = l.Bytes
			}
		}
	}
	used := int64(0)
	for _, n := range stored {
		used += n
	}
	calls := min(fs.concurrency, math.MaxInt32) // clients read 32 bits
	return map[string]any{
		"AccountLimit": map[string]int64{
			"CodeSizeZipped": maxZip, "CodeSizeUnzipped": pack.MaxBytes, "TotalCodeSize": noCodeLimit,
			"ConcurrentExecutions": calls, "UnreservedConcurrentExecutions": calls,
		},
		"AccountUsage": map[string]int64{"FunctionCount": int64(len(functions)), "TotalCodeSize": used},
	}, nil
}
