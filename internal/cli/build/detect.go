package build

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/cli/input"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
	"github.com/rubato-faas/rubato/internal/setting"
)

func isScript(head []byte) bool { return bytes.HasPrefix(head, []byte("#!")) }
func isELF(head []byte) bool    { return bytes.HasPrefix(head, []byte("\x7fELF")) }
func isWasm(head []byte) bool   { return bytes.HasPrefix(head, []byte("\x00asm")) }

// kind returns the form that the artifact will have. known is false for examples, and for files that cannot be read.
func (b *Build) kind() (kind api.Package, known bool) {
	p := b.given
	if p.Example != "" || p.Image != "" {
		return api.PackageImage, p.Example == ""
	}
	if info, err := os.Stat(p.Path); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return api.PackageZip, err == nil && info.IsDir()
	}
	file, err := os.Open(p.Path)
	if err != nil {
		return "", false
	}
	defer func() { _ = file.Close() }()
	head, err := io.ReadAll(io.LimitReader(file, 4))
	if isScript(head) || isELF(head) || isWasm(head) {
		return api.PackageFile, err == nil
	}
	return api.PackageZip, err == nil
}

// detect reads or packs the code, and finds the settings that the patch does not name.
func (b *Build) detect(ctx context.Context) (err error) {
	f := api.Function{Name: b.name, Runtime: api.RuntimeProcess, Needs: api.Labels{Arch: b.patch.Arch}}
	switch {
	case b.patch.Example != "":
		b.content, err = b.detectExample(&f)
	case b.patch.Image != "":
		b.content, err = b.detectImage(ctx, &f)
	default:
		b.content, err = b.detectPath(&f)
	}
	f.Artifact, f.ArtifactBytes = api.SHA256(b.content), int64(len(b.content))
	b.code = setting.Code{
		Function: f, Portable: isScript(b.content) || f.Runtime == api.RuntimeWasm,
		Lacks: func(command string) bool { return pack.NamesIn(b.content).Lack(command) },
	}
	return err
}

func (b *Build) detectPath(f *api.Function) ([]byte, error) {
	p := b.source()
	interpreter, ok := pack.ParseRuntime(p.Runtime)
	if !ok && p.Runtime != "" && p.Runtime != string(api.RuntimeProcess) {
		if f.Runtime = api.RuntimeWasm; p.Runtime != string(f.Runtime) {
			return nil, usage("runtime", "--runtime %s: want process, wasm, python3, nodejs or workerd", p.Runtime)
		}
	}
	art, err := open(f, p, interpreter, b.omit)
	switch {
	case errors.Is(err, pack.ErrUnclear):
		return nil, b.errUnclear(err)
	case errors.Is(err, os.ErrNotExist) && strings.Contains(p.Path, ":"): // like nginx:latest
		return nil, fmt.Errorf("%w (for a container image, use rubato deploy %s --image %s)", err, b.name, p.Path)
	case err != nil:
		return nil, err
	case art.Zip:
		b.usePackage(f, art)
	case p.Runtime != "":
	case isWasm(art.Content):
		f.Runtime = api.RuntimeWasm
	case !isELF(art.Content) && !isScript(art.Content):
		return nil, input.Usage("%s: want a directory, a zip, a Linux executable (ELF), a script that starts with #!, a "+
			"WASM module, or Python or JavaScript source (--runtime process accepts any file)", p.Path)
	}
	if b.built != nil && f.Web == nil && len(art.Expects) == 0 { // the template is beside the source
		b.warnUnset(pack.TemplateExpects(b.patch.Path, b.patch.Handler))
	}
	return art.Content, nil
}

// open reads a function or a web server. A directory without a handler can say how its web server starts.
func open(f *api.Function, p *setting.Patch, interpreter string, omit []fs.FileInfo) (*pack.Artifact, error) {
	if p.Web || p.Has("command") || p.Has("port") || pack.IsFactory(p.Handler) && !p.Has("web") {
		f.Web = &api.Web{Port: p.Port}
		if p.Handler != "" && p.Command == "" {
			return pack.OpenApplication(p.Path, p.Handler, omit...)
		}
		return pack.OpenServer(p.Path, p.Command, omit...)
	}
	isChosen := interpreter != "" || p.Handler != "" || p.Has("web")
	art, err := pack.Open(p.Path, interpreter, p.Handler, omit...)
	if err == nil && art.AzureApplication && !isChosen { // it may export a handler for its tests
		err = pack.ErrUnclear
	}
	if !errors.Is(err, pack.ErrUnclear) || isChosen {
		return art, err
	}
	server, no := pack.OpenServer(p.Path, "", omit...)
	if no != nil && !errors.Is(no, pack.ErrNoServer) { // a known kind of project that cannot run as it is
		return nil, no
	}
	if no == nil && (server.Command != "" || server.Handler != "") {
		f.Web = &api.Web{}
		return server, nil
	}
	return nil, err
}

// usePackage sets what a zip says about itself, and reports it.
func (b *Build) usePackage(f *api.Function, art *pack.Artifact) {
	f.Package, f.Interpreter, f.Handler = api.PackageZip, art.Interpreter, art.Handler
	f.Needs.Arch, f.MemoryMB, f.Concurrency = cmp.Or(f.Needs.Arch, art.Arch), art.MemoryMB, art.Concurrency
	b.stateful = art.Stateful
	b.forwarded = art.Forwarded
	b.timers = art.Timers
	b.keyed = art.Keyed
	if b.azure = art.Azure; b.azure != nil {
		f.Timeout = min(b.azure.Timeout, api.MaxTimeout)
	}
	b.packed = art.Objections
	b.ifPublic = nil
	flags := "--runtime and --handler"
	if f.Web != nil {
		f.Web.Command, f.Env, flags = art.Command, art.Env, "--command"
	}
	if art.Guessed != "" {
		b.notef(Detected, b.patch.Path, "%s (override with %s)", art.Guessed, flags)
	}
	for _, w := range art.Warnings {
		b.warnf("%s", w)
	}
	b.warnUnset(art.Expects)
	if art.Missing != "" && !b.dependencies.on {
		b.warnf("%s is not in the package. Unless a layer or the nodes have it, list it in requirements.txt, and deploy "+
			"with --install", art.Missing)
	}
}

// warnUnset reports the settings that the code expects, and that the patch does not name.
func (b *Build) warnUnset(expected []pack.Expectation) {
	for _, e := range expected {
		switch {
		case e.Key != "" && b.patch.Has(e.Key):
		case e.Stops == pack.Always:
			b.packed = append(b.packed, e.Warning)
		case e.Stops == pack.IfPublic:
			b.ifPublic = append(b.ifPublic, e.Warning)
		default:
			b.warnf("%s", e.Warning)
		}
	}
}

func (b *Build) detectExample(f *api.Function) ([]byte, error) {
	if runtime := b.patch.Runtime; runtime != "" && runtime != string(api.RuntimeProcess) {
		return nil, usage("runtime", "--runtime %s: example functions run as processes", runtime)
	}
	e := &b.example
	b.notef(Info, e.Name, "%s", e.Usage(f.Name))
	f.MemoryMB, f.Timeout, f.Objective = e.MemoryMB, e.Timeout, e.Objective
	return e.Script, nil
}

// ProgramArch returns the architecture that the gateway will find in the artifact, or "".
func (b *Build) ProgramArch() string {
	if b.code.Runtime != api.RuntimeProcess {
		return ""
	}
	return manage.ELFArch(b.content)
}

// inapplicable returns the keys of those settings that the code contradicts.
func (b *Build) inapplicable() (keys []string) {
	if b.image != nil {
		return b.inapplicableToImage()
	}
	if arch := pack.ArchIn(b.content); arch != "" && arch != b.code.Needs.Arch {
		keys = []string{"arch"}
	}
	if repeated := b.patch.Repeated(); pack.LacksHandler(b.content, repeated["handler"]) ||
		b.code.Lacks(repeated["command"]) {
		keys = append(keys, setting.StartKeys...)
	}
	return keys
}
