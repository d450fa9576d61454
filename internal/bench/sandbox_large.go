package bench

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/stats"
	"github.com/rubato-faas/rubato/internal/sandbox"
)

// The shape of the large package, which resembles an application with a vendored SDK or web framework.
const (
	largeFiles         = 3000
	filesPerDirectory  = 10
	functionsPerModule = 20 // about 3 KB
	importOneIn        = 10 // the handler imports one of this many modules
)

// language has the formats of the large package's source code.
type language struct{ extension, function, load, separator, handler string }

var languages = map[string]language{
	"python3": {
		".py", "def f%x(items, limit=%d):\n    found = [x for x in items if x.get('k%x', 0) < limit]\n" +
			"    return {'count': len(found), 'first': found[:1]}\n\n",
		"import %s\n", ".", "def handler(event, context):\n    return %d\n",
	},
	"nodejs": {
		".js", "exports.f%x = (items, limit = %d) => {\n  const found = items.filter((x) => x.k%x < limit);\n" +
			"  return { count: found.length, first: found[0] };\n};\n",
		"require('./%s');\n", "/", "exports.handler = async () => %d;\n",
	},
}

// zip returns a package with this many modules. Versions differ in one line: the handler returns the version.
func (l language) zip(modules int, version uint64) ([]byte, error) {
	var out bytes.Buffer
	z := zip.NewWriter(&out)
	add := func(name, text string) error {
		w, err := z.Create(name + l.extension)
		if err == nil {
			_, err = io.WriteString(w, text)
		}
		return err
	}
	random := rand.New(rand.NewPCG(1, 1))
	var app strings.Builder
	for i := range modules {
		dir := i / filesPerDirectory
		name := fmt.Sprintf("vendor/lib%d/src/part%d/module%d", dir/filesPerDirectory, dir, i)
		var text strings.Builder
		for range functionsPerModule {
			fmt.Fprintf(&text, l.function, random.Uint64(), random.IntN(1000), random.Uint32())
		}
		if err := add(name, text.String()); err != nil {
			return nil, err
		}
		if i%importOneIn == 0 {
			fmt.Fprintf(&app, l.load, strings.ReplaceAll(name, "/", l.separator))
		}
	}
	fmt.Fprintf(&app, l.handler, version)
	err := errors.Join(add("app", app.String()), z.Close())
	return out.Bytes(), err
}

// largeFunction returns a version of the function with the large package. Its artifact is in dir, named by its digest.
func (o *SandboxOptions) largeFunction(dir, interpreter string, version uint64) (*api.Function, error) {
	content, err := languages[interpreter].zip(o.largeFiles, version)
	if err != nil {
		return nil, err
	}
	fn := &api.Function{
		Tenant: "default", Name: interpreter + "-large", Version: version, Runtime: api.RuntimeProcess, MemoryMB: 128,
		Timeout: time.Minute, Env: map[string]string{"STAGE": "bench"},
		Artifact: api.SHA256(content), ArtifactBytes: int64(len(content)),
		Package: api.PackageZip, Interpreter: interpreter, Handler: "app.handler", Isolated: true,
	}
	return fn, errors.Join(fn.Validate(), os.WriteFile(filepath.Join(dir, fn.Artifact), content, 0o444))
}

// measureLarge adds the medians of the large package's starts to r. They take long, so there are a quarter as many.
func (o *SandboxOptions) measureLarge(ctx context.Context, r *Report, rt sandbox.Runtime, dir, interpreter string) error {
	first, err1 := o.largeFunction(dir, interpreter, 1)
	changed, err2 := o.largeFunction(dir, interpreter, 2)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	forget := func() {
		rt.Forget(first.Artifact)
		rt.Forget(changed.Artifact)
	}
	defer forget()
	starts := []struct {
		name string
		fn   *api.Function
		ms   []float64
	}{{name: "cold_ms", fn: first}, {name: "prepared_ms", fn: first}, {name: "changed_ms", fn: changed}}
	for round := range max(1, o.Starts/4) {
		if round > 0 {
			forget()
			if err := Pause(ctx, time.Second); err != nil { // the files are removed in the background
				return err
			}
		}
		for i, s := range starts {
			took, err := timeStart(ctx, rt, s.fn, filepath.Join(dir, s.fn.Artifact))
			if err != nil {
				return fmt.Errorf("bench sandbox: %s: %w", s.fn.Name, err)
			}
			starts[i].ms = append(starts[i].ms, took)
		}
	}
	for _, s := range starts {
		r.Add(interpreter+".large."+s.name, stats.Quantile(s.ms, .5), "ms")
	}
	return nil
}

// timeStart returns how long a version of the large package takes to start, and checks that this version runs.
func timeStart(ctx context.Context, rt sandbox.Runtime, fn *api.Function, file string) (ms float64, err error) {
	s, ms, err := startSandbox(ctx, rt, fn, file)
	if err != nil {
		return 0, err
	}
	res, err := s.Invoke(ctx, &sandbox.Call{ID: "bench", Payload: []byte("{}"), Deadline: time.Now().Add(time.Minute)})
	if err == nil && string(res.Payload) != fmt.Sprint(fn.Version) {
		err = fmt.Errorf("version %d returned %s%s", fn.Version, res.Payload, res.FunctionError)
	}
	return ms, errors.Join(err, s.Close())
}
