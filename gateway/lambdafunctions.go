package gateway

import (
	"archive/zip"
	"bytes"
	"cmp"
	"context"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/rubato-faas/rubato/api"
)

func (g *Gateway) lambdaCreate(r *http.Request, c caller, body []byte) (int, any, error) {
	s := lambdaSettings{}
	if err := readDocument(body, &s); err != nil {
		return 0, nil, err
	}
	r.SetPathValue("name", s.FunctionName)
	name, _, err := lambdaName(r)
	if err != nil {
		return 0, nil, err
	}
	if _, err := g.function(c, name); err == nil {
		return 0, nil, fmt.Errorf("%w: function %s", api.ErrExists, name)
	} else if !errors.Is(err, api.ErrNotFound) {
		return 0, nil, err
	}
	f := api.Function{
		Tenant: c.tenant, Name: name, MemoryMB: defaultMemoryMB, Timeout: 3 * time.Second, // as on AWS
	}
	if s.Runtime == nil {
		return 0, nil, fmt.Errorf("%w: no Runtime: want for example provided.al2023", api.ErrInvalid)
	}
	if err := s.apply(&f); err != nil {
		return 0, nil, err
	}
	if err := g.lambdaCode(r.Context(), &f, &s.Code, len(s.Architectures) > 0); err != nil {
		return 0, nil, err
	}
	if err := g.setLayers(r.Context(), &f, s.Layers); err != nil {
		return 0, nil, err
	}
	return g.lambdaDeploy(r.Context(), c, &f, http.StatusCreated, s.Publish)
}

func (g *Gateway) lambdaUpdateCode(r *http.Request, c caller, body []byte) (int, any, error) {
	f, err := g.lambdaLatest(r, c)
	if err != nil {
		return 0, nil, err
	}
	s := struct {
		lambdaCode
		Architectures   []string
		Publish, DryRun bool
		RevisionId      string
	}{}
	if err := errors.Join(readDocument(body, &s), sameRevision(&f, s.RevisionId)); err != nil {
		return 0, nil, err
	}
	if err := setArchitecture(&f, s.Architectures); err != nil {
		return 0, nil, err
	}
	if f.Package != api.PackageZip { // was deployed as one file
		f.RuntimeName = "provided.al2023"
	}
	if err := g.lambdaCode(r.Context(), &f, &s.lambdaCode, len(s.Architectures) > 0); err != nil {
		return 0, nil, err
	}
	if s.DryRun {
		return http.StatusOK, configuration(&f, false), nil
	}
	return g.lambdaDeploy(r.Context(), c, &f, http.StatusOK, s.Publish)
}

func (g *Gateway) lambdaUpdateConfiguration(r *http.Request, c caller, body []byte) (int, any, error) {
	f, err := g.lambdaLatest(r, c)
	if err != nil {
		return 0, nil, err
	}
	s := lambdaSettings{}
	if err := readDocument(body, &s); err != nil {
		return 0, nil, err
	}
	if err := errors.Join(sameRevision(&f, s.RevisionId), s.apply(&f)); err != nil {
		return 0, nil, err
	}
	if err := g.setLayers(r.Context(), &f, s.Layers); err != nil {
		return 0, nil, err
	}
	return g.lambdaDeploy(r.Context(), c, &f, http.StatusOK, false)
}

// lambdaLatest finds the function in the path, to change it. Published versions cannot be changed.
func (g *Gateway) lambdaLatest(r *http.Request, c caller) (api.Function, error) {
	name, qualifier, err := lambdaName(r)
	if err != nil {
		return api.Function{}, err
	}
	if qualifier != "" {
		return api.Function{}, fmt.Errorf("%w: qualifier %.80q: only %s can be changed", api.ErrInvalid, qualifier, latest)
	}
	f, err := g.function(c, name)
	return f, err
}

func sameRevision(f *api.Function, want string) error {
	if want == "" || want == revision(f) {
		return nil
	}
	return awsError{http.StatusPreconditionFailed, "PreconditionFailedException", fmt.Errorf(
		"%w: RevisionId %.80q: function %s has revision %s now", api.ErrInvalid, want, f.Name, revision(f),
	)}
}

// lambdaDeploy makes f the newest version of its function, and answers with its configuration.
func (g *Gateway) lambdaDeploy(
	ctx context.Context, c caller, f *api.Function, status int, publish bool,
) (int, any, error) {
	f.Version, f.ModifiedMs = 0, time.Now().UnixMilli() // the coordinator numbers versions
	if err := errors.Join(f.Validate(), api.CheckEnv(f.Env), api.CheckReservedEnv(f.Runtime, f.Env)); err != nil {
		return 0, nil, err
	}
	if err := g.placeable(ctx, f); err != nil {
		return 0, nil, err
	}
	var err error
	if f.Version, err = g.deployKept(ctx, f, c.id); err != nil {
		return 0, nil, err
	}
	if publish {
		if err := g.publishLatest(ctx, c, f); err != nil {
			return 0, nil, err
		}
	}
	return status, configuration(f, publish), nil
}

// lambdaCode stores the code of a function. If the caller names no architecture, it is that of the program. A script or
// source code does not say, and then the function keeps the one that it has.
func (g *Gateway) lambdaCode(ctx context.Context, f *api.Function, code *lambdaCode, archNamed bool) error {
	if err := code.validate(); err != nil {
		return err
	}
	arch, err := checkZip(code.ZipFile, f.Interpreter)
	if err != nil {
		return err
	}
	switch {
	case arch == "":
	case !archNamed:
		f.Needs.Arch = arch
	case arch != f.Needs.Arch:
		return fmt.Errorf("%w: Architectures: bootstrap is a program for %s", api.ErrInvalid, arch)
	}
	f.Runtime, f.Package, f.ArtifactBytes = api.RuntimeProcess, api.PackageZip, int64(len(code.ZipFile))
	keep(f, keptCodeKey, code.SourceKMSKeyArn, "")
	f.Artifact, err = g.storeZip(ctx, f.Tenant, code.ZipFile)
	return err
}

// readZip fails with the type of error that clients know for this.
func readZip(b []byte) (*zip.Reader, error) {
	z, err := zip.NewReader(bytes.NewReader(b), int64(len(b)))
	if err != nil {
		return nil, badZip("%w", err)
	}
	return z, nil
}

func badZip(format string, args ...any) error {
	return awsError{http.StatusBadRequest, "InvalidZipFileException",
		fmt.Errorf("%w: ZipFile: "+format, append([]any{api.ErrInvalid}, args...)...)}
}

// checkZip refuses a package that cannot work, and returns the architecture of its program, if it has one.
func checkZip(b []byte, interpreter string) (arch string, err error) {
	z, err := readZip(b)
	if err != nil || interpreter != "" {
		return "", err
	}
	program, err := z.Open("bootstrap")
	if err != nil {
		return "", badZip("want a program or script with the name bootstrap at its root")
	}
	defer func() { _ = program.Close() }()
	h := make([]byte, elfHeader)
	if _, err := io.ReadFull(program, h); err != nil && !errors.Is(err, io.ErrUnexpectedEOF) && err != io.EOF {
		return "", badZip("bootstrap: %w", err)
	}
	if string(h[:4]) != elf.ELFMAG {
		return "", nil // a script
	}
	return archOf[elf.Machine(binary.LittleEndian.Uint16(h[18:]))], nil
}

func (g *Gateway) lambdaGet(r *http.Request, c caller, _ []byte) (int, any, error) {
	f, published, err := g.lambdaVersion(r, c)
	if err != nil {
		return 0, nil, err
	}
	code := map[string]string{"RepositoryType": "S3"} // what AWS says; there is no Location
	if f.Kept[keptCodeKey] != "" {
		var key string
		kept(&f, keptCodeKey, "", &key)
		code[keptCodeKey] = key
	}
	return http.StatusOK, map[string]any{
		"Configuration": configuration(&f, published),
		"Code":          code,
		"Tags":          f.Tags,
	}, nil
}

func (g *Gateway) lambdaGetConfiguration(r *http.Request, c caller, _ []byte) (int, any, error) {
	f, published, err := g.lambdaVersion(r, c)
	if err != nil {
		return 0, nil, err
	}
	return http.StatusOK, configuration(&f, published), nil
}

// lambdaList serves GET /2015-03-31/functions. With FunctionVersion=ALL, the published versions of each function follow
// its latest one.
func (g *Gateway) lambdaList(r *http.Request, c caller, _ []byte) (int, any, error) {
	if err := g.deps.Zone.Catalogued(); err != nil {
		return 0, nil, err
	}
	type item struct {
		f         api.Function
		published bool
		place     string
	}
	var all []item
	for _, f := range g.deps.Zone.Functions(c.tenant) {
		all = append(all, item{f, false, f.Name})
		if r.URL.Query().Get("FunctionVersion") != "ALL" {
			continue
		}
		known := g.deps.Zone.Published(f.ID())
		for _, v := range known.Versions { // a comma is before all that names can have, so functions stay together
			all = append(all, item{v, true, fmt.Sprintf("%s,%020d", f.Name, v.Version)})
		}
	}
	slices.SortFunc(all, func(a, b item) int { return cmp.Compare(a.place, b.place) })
	page, next, err := pageOf(r, all, func(i *item) string { return i.place })
	if err != nil {
		return 0, nil, err
	}
	out := []lambdaConfiguration{}
	for i := range page {
		out = append(out, configuration(&page[i].f, page[i].published))
	}
	return http.StatusOK, withMarker(map[string]any{"Functions": out}, next), nil
}

// Items of a page: by default, and at most.
const (
	lambdaPage    = 50
	maxLambdaPage = 10_000
)

// pageOf returns the items after the query's Marker, and the Marker of the next page. The items are in order of name.
func pageOf[T any](r *http.Request, items []T, name func(*T) string) (page []T, next string, err error) {
	q, most := r.URL.Query(), lambdaPage
	if v := q.Get("MaxItems"); v != "" {
		if most, err = strconv.Atoi(v); err != nil || most < 1 || most > maxLambdaPage {
			return nil, "", fmt.Errorf("%w: MaxItems %.40q: want 1-%d", api.ErrInvalid, v, maxLambdaPage)
		}
	}
	if after := q.Get("Marker"); after != "" {
		for len(items) > 0 && name(&items[0]) <= after {
			items = items[1:]
		}
	}
	if len(items) <= most {
		return items, "", nil
	}
	return items[:most], name(&items[most-1]), nil
}

func withMarker(doc map[string]any, next string) map[string]any {
	if next != "" {
		doc["NextMarker"] = next
	}
	return doc
}
