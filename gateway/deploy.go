package gateway

import (
	"bytes"
	"context"
	"debug/elf"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/objectstore"
)

// deployment is the body of PUT /v1/functions/{name}.
type deployment struct {
	Runtime             api.Runtime       `json:"runtime"`
	Artifact            string            `json:"artifact"`
	MemoryMB            int               `json:"memory_mb"`
	TimeoutMs           int64             `json:"timeout_ms"`
	ObjectiveDeadlineMs int64             `json:"objective_deadline_ms"`
	ObjectiveShare      float64           `json:"objective_share"`
	PriceWeight         float64           `json:"price_weight"`
	MissWeight          float64           `json:"miss_weight"`
	DelayOff            bool              `json:"delay_off"`
	Idempotent          bool              `json:"idempotent"`
	Env                 map[string]string `json:"env"`
	Arch                string            `json:"arch,omitempty"`
	Accelerator         string            `json:"accelerator,omitempty"`
	Tags                []string          `json:"tags,omitempty"`
	MinWarm             int               `json:"min_warm,omitempty"`
	// Extras have the JSON names of package api, except for their tags: that name means labels of nodes here.
	api.Extras
	OwnerTags map[string]string `json:"owner_tags,omitempty"`
}

// functionView is a function as callers see it.
type functionView struct {
	Name    string `json:"name"`
	Tenant  string `json:"tenant"`
	Version uint64 `json:"version"`
	deployment
	ArtifactBytes int64 `json:"artifact_bytes"`
	// Mode is the function's own policy mode, if an operator has set one.
	Mode string `json:"mode,omitempty"`
	// Published is set in lists of versions only.
	Published bool `json:"published,omitempty"`
}

func view(f *api.Function) functionView {
	return functionView{
		Name: f.Name, Tenant: f.Tenant, Version: f.Version, ArtifactBytes: f.ArtifactBytes,
		deployment: deployment{
			Runtime: f.Runtime, Artifact: f.Artifact, MemoryMB: f.MemoryMB, TimeoutMs: f.Timeout.Milliseconds(),
			ObjectiveDeadlineMs: f.Objective.Deadline.Milliseconds(), ObjectiveShare: f.Objective.Share,
			PriceWeight: f.Objective.PriceWeight, MissWeight: f.Objective.MissWeight,
			DelayOff: f.DelayOff, Idempotent: f.Idempotent, Env: f.Env,
			Arch: f.Needs.Arch, Accelerator: f.Needs.Accelerator, Tags: f.Needs.Tags, MinWarm: f.MinWarm,
			Extras: f.Extras, OwnerTags: f.Tags,
		},
	}
}

// Defaults for fields that a deployment omits.
const (
	defaultMemoryMB  = 128
	defaultTimeoutMs = 30_000
)

// deploy serves PUT /v1/functions/{name}. The body describes the whole function. With ?keep=true it has only the
// fields to change, and its env is added to the function's environment.
func (g *Gateway) deploy(w http.ResponseWriter, r *http.Request, c caller) error {
	d := deployment{MemoryMB: defaultMemoryMB, TimeoutMs: defaultTimeoutMs}
	before, exists := g.deps.Zone.Function(c.tenant + "/" + r.PathValue("name"))
	keep, err := yes(r, "keep")
	if err != nil {
		return err
	}
	if keep = keep && exists; keep {
		own := before.Clone() // the scheduler shares before, and readJSON writes to maps and lists
		d = view(&own).deployment
		d.Arch = "" // the new artifact may be for another one
	}
	if err := readJSON(w, r, &d); err != nil {
		return err
	}
	if !isDigest(d.Artifact) {
		return fmt.Errorf("%w: artifact %q: want the SHA-256, in lower-case hex, of an artifact put under /v1/artifacts/",
			api.ErrInvalid, d.Artifact)
	}
	info, head, err := g.artifact(r.Context(), c.tenant, d.Artifact)
	if errors.Is(err, api.ErrNotFound) {
		return fmt.Errorf("%w: artifact %s: put it under /v1/artifacts/%s first", api.ErrInvalid, d.Artifact, d.Artifact)
	}
	if err != nil {
		return err
	}
	if why, err := g.unfit(r.Context(), c.tenant, &d, head); err != nil {
		return err
	} else if why != "" {
		return fmt.Errorf("%w: artifact %s: %s", api.ErrInvalid, d.Artifact, why)
	}
	if err := errors.Join(d.setArch(archOfProgram(head)), g.findLayers(r.Context(), c.tenant, d.Layers)); err != nil {
		return err
	}
	if d.Arch == "" && keep && d.Runtime == before.Runtime { // the artifact does not say, for example a script
		d.Arch = before.Needs.Arch
	}
	const maxMs = int64(api.MaxTimeout / time.Millisecond)
	if d.TimeoutMs > maxMs || d.ObjectiveDeadlineMs > maxMs {
		return fmt.Errorf("%w: timeout_ms and objective_deadline_ms: want at most %d", api.ErrInvalid, maxMs)
	}
	f := d.function(c.tenant, r.PathValue("name"), info.Bytes)
	if err := errors.Join(
		f.Validate(), api.CheckEnv(d.Env), api.CheckReservedEnv(d.Runtime, d.Env), unsupported(&f),
	); err != nil {
		return err
	}
	needs, had := f.Requires(), before.Requires()
	if !exists || !needs.Equal(&had) || f.MemoryMB > before.MemoryMB || !slices.Equal(f.Sites, before.Sites) {
		if err := g.placeable(r.Context(), &f); err != nil {
			return err
		}
	}
	id, err := requestID(r, c)
	if err != nil {
		return err
	}
	version, err := g.deployKept(r.Context(), &f, id)
	if err != nil {
		return err
	}
	out := map[string]any{"name": f.Name, "version": version}
	if warnings := g.unknownZones(r.Context(), f.Sites); warnings != nil {
		out["warnings"] = warnings
	}
	return g.writeJSON(w, http.StatusOK, out)
}

// setArch sets the architecture of a process function to that of its artifact ("" if the artifact does not say). It
// fails if the deployment names another one.
func (d *deployment) setArch(artifact string) error {
	switch {
	case d.Runtime != api.RuntimeProcess || artifact == "":
	case d.Arch == "":
		d.Arch = artifact
	case d.Arch != artifact && slices.Contains(slices.Collect(maps.Values(archOf)), d.Arch):
		return fmt.Errorf("%w: arch %s: the artifact is a program for %s. Build it for %s, or leave arch out",
			api.ErrInvalid, d.Arch, artifact, d.Arch)
	}
	return nil
}

func (d *deployment) function(tenant, name string, artifactBytes int64) api.Function {
	extras := d.Extras
	extras.Tags, extras.ModifiedMs = d.OwnerTags, 0 // not that of the version before
	return api.Function{
		Tenant: tenant, Name: name, Runtime: d.Runtime, Artifact: d.Artifact, ArtifactBytes: artifactBytes,
		MemoryMB: d.MemoryMB, Timeout: time.Duration(d.TimeoutMs) * time.Millisecond,
		DelayOff: d.DelayOff, Idempotent: d.Idempotent, Env: d.Env, MinWarm: d.MinWarm,
		Needs: api.Labels{Arch: d.Arch, Accelerator: d.Accelerator, Tags: d.Tags},
		Objective: api.Objective{
			Deadline: time.Duration(d.ObjectiveDeadlineMs) * time.Millisecond, Share: d.ObjectiveShare,
			PriceWeight: d.PriceWeight, MissWeight: d.MissWeight,
		},
		Extras: extras,
	}
}

// yes reads a query parameter that is true or false. Without the parameter it is false.
func yes(r *http.Request, name string) (bool, error) {
	v := r.URL.Query().Get(name)
	if v == "" {
		return false, nil
	}
	b, err := strconv.ParseBool(v)
	if err != nil {
		return false, fmt.Errorf("%w: %s=%.40q: want true or false", api.ErrInvalid, name, v)
	}
	return b, nil
}

// archOf has the names that nodes use for architectures. 32-bit programs are missing: most 64-bit nodes run them, too.
var archOf = map[elf.Machine]string{elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64", elf.EM_RISCV: "riscv64",
	elf.EM_LOONGARCH: "loong64"}

// elfHeader is how many bytes of a program say for which machine it is.
const elfHeader = 20

// artifact finds an artifact, and its first bytes: elfHeader of them, or all if it has fewer.
func (g *Gateway) artifact(ctx context.Context, tenant, digest string) (info objectstore.Info, head []byte, err error) {
	ctx, cancel := context.WithCancel(ctx) // do not transfer the rest of the artifact
	defer cancel()
	body, info, err := g.deps.Objects.Get(ctx, objectstore.ArtifactKey(tenant, digest))
	if err != nil {
		return info, nil, err
	}
	defer body.Close()
	head = make([]byte, elfHeader)
	n, err := io.ReadFull(body, head)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return info, nil, fmt.Errorf("read artifact: %w", err)
	}
	return info, head[:n], nil
}

// archOfProgram returns the architecture that an artifact was built for. It is empty if the artifact is not a native
// program, or is for an architecture that archOf does not have.
func archOfProgram(head []byte) string {
	if len(head) < elfHeader || string(head[:4]) != elf.ELFMAG || elf.Class(head[elf.EI_CLASS]) != elf.ELFCLASS64 ||
		elf.Data(head[elf.EI_DATA]) != elf.ELFDATA2LSB {
		return ""
	}
	return archOf[elf.Machine(binary.LittleEndian.Uint16(head[18:]))]
}

// A WebAssembly module begins with wasmMagic and the version 1. Components have another version.
const (
	wasmMagic  = "\x00asm"
	wasmModule = wasmMagic + "\x01\x00\x00\x00"
)

// A zip begins with its first file. An empty one has only the end record. Other bytes may come first, but then the
// record must still be near the end, before a comment of up to 64 KiB.
const (
	zipFile = "PK\x03\x04"
	zipEnd  = "PK\x05\x06"
	zipTail = 22 + 1<<16
)

// unfit says why no node could load an artifact, as far as its first bytes tell. Each call would fail.
func (g *Gateway) unfit(ctx context.Context, tenant string, d *deployment, head []byte) (why string, err error) {
	begins := func(with string) bool { return bytes.HasPrefix(head, []byte(with)) }
	switch {
	case d.Runtime == api.RuntimeWasm && begins(wasmModule):
	case d.Runtime == api.RuntimeWasm && begins(wasmMagic):
		return "it is a WebAssembly component, or of a version that nodes do not run: want a module for WASI preview 1, " +
			"for example built for wasm32-wasip1", nil
	case d.Runtime == api.RuntimeWasm:
		return "it is not a WebAssembly module: the runtime wasm takes only these. Programs and scripts have the runtime " +
			"process", nil
	case d.Package == api.PackageZip && !begins(zipFile) && !begins(zipEnd):
		ends, err := g.endsAsZip(ctx, objectstore.ArtifactKey(tenant, d.Artifact))
		if err != nil || ends {
			return "", err
		}
		return "it is not a zip: want one, or an empty package for a program or script", nil
	}
	return "", nil
}

// endsAsZip reads a whole object, which is only necessary for zips that unpack themselves.
func (g *Gateway) endsAsZip(ctx context.Context, key string) (bool, error) {
	body, info, err := g.deps.Objects.Get(ctx, key)
	if err != nil {
		return false, err
	}
	defer body.Close()
	if _, err := io.CopyN(io.Discard, body, max(info.Bytes-zipTail, 0)); err != nil {
		return false, fmt.Errorf("read artifact: %w", err)
	}
	tail, err := io.ReadAll(body)
	if err != nil {
		return false, fmt.Errorf("read artifact: %w", err)
	}
	return bytes.Contains(tail, []byte(zipEnd)), nil
}

// placeTimeout limits how long a deployment waits for the zones' lists of nodes.
const placeTimeout = 2 * time.Second

// placeable refuses a function that no node of its zones can run. Lost and drained nodes count, too, because they
// may come back. If a zone does not answer, or if there are no nodes yet, nothing is refused: calls report what is
// missing.
func (g *Gateway) placeable(ctx context.Context, f *api.Function) error {
	ctx, cancel := context.WithTimeout(ctx, placeTimeout)
	defer cancel()
	nodes, largest, required := 0, 0, f.Requires()
	fits := func(zone string) bool {
		if len(f.Sites) > 0 && !slices.Contains(f.Sites, zone) {
			return false
		}
		var all []struct {
			Labels api.Labels `json:"labels"`
			MemMB  int        `json:"mem_mb"`
		}
		raw, err := g.deps.Zone.QueryZone(ctx, zone, "nodes", "largest")
		if err != nil || json.Unmarshal(raw, &all) != nil {
			return true // not known
		}
		nodes += len(all)
		for i := range all {
			if all[i].Labels.Meet(&required) {
				largest = max(largest, all[i].MemMB)
			}
		}
		return largest >= f.MemoryMB
	}
	if fits(g.deps.Zone.Zone()) { // the usual case: other zones need not be asked
		return nil
	}
	others, err := g.otherZones(ctx)
	if err != nil || slices.ContainsFunc(others, fits) {
		return nil
	}
	needs, where := required.String(), "any zone"
	if len(f.Sites) > 0 {
		where = "zone " + strings.Join(f.Sites, " or ")
	}
	switch {
	case nodes == 0:
		return nil
	case largest == 0:
		hint := ""
		if f.Web != nil && f.Network == "" {
			hint = " (with the network host, a web server shares that of its node, where others can reach it)"
		}
		return fmt.Errorf("%w: function %s needs %s: no node of %s offers that, so it was not deployed%s",
			api.ErrInvalid, f.Name, needs, where, hint)
	case needs != "":
		needs = " with " + needs
	}
	if len(f.Sites) > 0 {
		needs += " in " + where
	}
	return fmt.Errorf("%w: function %s needs %d MB: the largest node%s has %d MB, so it was not deployed",
		api.ErrInvalid, f.Name, f.MemoryMB, needs, largest)
}

// maxChangeKey limits the idempotency key of a deployment or removal, because the coordinators store it.
const maxChangeKey = 64

// requestID returns what makes a change safe to repeat: the caller's idempotency key, or else the request's own id.
func requestID(r *http.Request, c caller) (string, error) {
	k := r.Header.Get("Idempotency-Key")
	if !printable(k, maxChangeKey) {
		return "", fmt.Errorf("%w: header Idempotency-Key: want up to %d printable ASCII characters",
			api.ErrInvalid, maxChangeKey)
	}
	if k == "" {
		return c.id, nil
	}
	return "k:" + k, nil
}

// listFunctions serves GET /v1/functions, the list of the tenant's functions. With ?all=1 an operator gets those of
// all tenants, without their environments.
func (g *Gateway) listFunctions(w http.ResponseWriter, r *http.Request, c caller) error {
	all := r.URL.Query().Get("all") != ""
	if all && !c.operator {
		return fmt.Errorf("%w: only operators can list the functions of all tenants", errForbidden)
	}
	tenant := c.tenant
	if all {
		tenant = ""
	}
	out := []functionView{}
	modes := map[string]string{}
	if raw, err := g.deps.Zone.Query(r.Context(), "modes", ""); err == nil { // without a leader, the list has no modes
		if err := json.Unmarshal(raw, &modes); err != nil {
			return err
		}
	}
	if err := g.deps.Zone.Catalogued(); err != nil {
		return err
	}
	for _, f := range g.deps.Zone.Functions(tenant) {
		v := view(&f)
		v.Mode = modes[f.ID()]
		if all {
			v.Env = nil
		}
		out = append(out, v)
	}
	return g.writeJSON(w, http.StatusOK, out)
}

// function finds one of the caller's functions by name.
func (g *Gateway) function(c caller, name string) (api.Function, error) {
	if err := g.deps.Zone.Catalogued(); err != nil { // first, because the catalogue may arrive between the two calls
		return api.Function{}, err
	}
	f, ok := g.deps.Zone.Function(c.tenant + "/" + name)
	if !ok {
		return f, fmt.Errorf(
			"%w: no function %q of tenant %s (rubato functions lists them)", api.ErrNotFound, name, c.tenant,
		)
	}
	return f, nil
}

func (g *Gateway) getFunction(w http.ResponseWriter, r *http.Request, c caller) error {
	f, err := g.function(c, r.PathValue("name"))
	if err != nil {
		return err
	}
	return g.writeJSON(w, http.StatusOK, view(&f))
}

// versions serves GET /v1/functions/{name}/versions: the last versions and the published ones, oldest first. The last
// one is the current one.
func (g *Gateway) versions(w http.ResponseWriter, r *http.Request, c caller) error {
	known, err := g.deps.Zone.Versions(r.Context(), c.tenant+"/"+r.PathValue("name"))
	if err != nil {
		return err
	}
	if len(known) == 0 {
		return fmt.Errorf("%w: no function %q of tenant %s", api.ErrNotFound, r.PathValue("name"), c.tenant)
	}
	out := make([]functionView, 0, len(known))
	published := g.deps.Zone.Published(c.tenant + "/" + r.PathValue("name"))
	for i := range known {
		v := view(&known[i])
		v.Published = published.Has(v.Version)
		out = append(out, v)
	}
	return g.writeJSON(w, http.StatusOK, out)
}

func (g *Gateway) deleteFunction(w http.ResponseWriter, r *http.Request, c caller) error {
	id, err := requestID(r, c)
	if err != nil {
		return err
	}
	if err := g.deps.Zone.Delete(r.Context(), c.tenant, r.PathValue("name"), id); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// prewarm serves POST /v1/functions/{name}/prewarm {"count": 1}. It starts sandboxes in this zone before calls
// come, as many as there is room for.
func (g *Gateway) prewarm(w http.ResponseWriter, r *http.Request, c caller) error {
	p := struct {
		Count int `json:"count"`
	}{1}
	if r.ContentLength != 0 { // without a body, start one
		if err := readJSON(w, r, &p); err != nil {
			return err
		}
	}
	if p.Count < 1 || p.Count > api.MaxPrewarm {
		return fmt.Errorf("%w: count %d: want 1-%d", api.ErrInvalid, p.Count, api.MaxPrewarm)
	}
	f, err := g.function(c, r.PathValue("name"))
	if err != nil {
		return err
	}
	raw, err := g.deps.Zone.Query(r.Context(), "prewarm", f.ID()+","+strconv.Itoa(p.Count))
	if err != nil {
		return err
	}
	return g.writeJSON(w, http.StatusAccepted, raw)
}
