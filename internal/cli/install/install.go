package install

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

const (
	// installTimeout limits an installation. The package manager is then terminated.
	installTimeout = 30 * time.Minute
	// killDelay is how long a package manager has to exit after SIGTERM.
	killDelay = 5 * time.Second
	// maxErrorLines is how much of a failed command's output an error has.
	maxErrorLines = 20
)

// Layer is the result of an installation.
type Layer struct {
	// Content is a zip in the layout of AWS Lambda's layers. It is empty if there are no dependencies.
	Content []byte `json:"-"`
	// Native and Stateful are as in pack.Dependencies.
	Native   bool
	Stateful string
	Warnings []string
	// Objections are as in pack.Artifact.
	Objections []string
}

// job is an installation, as far as the project's files determine it.
type job struct {
	from   string    // the file that messages name
	inputs hash.Hash // of all files that determine the result
	files  []string  // their paths
	empty  bool      // there are no dependencies
	// located has the direct dependencies by name. It is true for those with a path or URL.
	located map[string]bool
	// needsScripts is a dependency that package managers build, even if they are told to run no scripts.
	needsScripts string
	// programs are the layer's links to programs: their targets by their names.
	programs map[string]string
	// sources are the siblings whose files go into the layer, by directory.
	sources map[string]*source
	// warnings are those that need no installation. unbuilt is one that does not apply after a build.
	warnings   []string
	objections []string
	unbuilt    string
	// hasPostinstall: the project has a script for Target.OwnScripts.
	hasPostinstall bool
	// own is a Python project with a src layout, and protocol that of its application.
	own      *pythonPackage
	protocol protocol
	// run installs into the directory layer, which is in the temporary directory work.
	run func(ctx context.Context, t Target, work, layer string) (warnings []string, err error)
}

func newJob(from string) *job {
	return &job{
		from: from, inputs: sha256.New(),
		located: map[string]bool{}, programs: map[string]string{}, sources: map[string]*source{},
	}
}

func (p *Project) job(interpreter string) (*job, error) {
	j := newJob(p.files[interpreter])
	if interpreter == pack.Node {
		_, err := p.planNode(j, false)
		return j, err
	}
	return j, p.planPython(j)
}

func (j *job) warnf(format string, args ...any) {
	j.warnings = append(j.warnings, fmt.Sprintf(format, args...))
}

// variableRE matches the start of ${NAME}, which package managers expand.
var variableRE = regexp.MustCompile(`\$\{(\w+)`)

// read returns the text of a file. It adds that to the inputs, with the environment variables that it refers to.
func (j *job) read(file string) (string, error) {
	j.files = append(j.files, file)
	text, err := readText(file)
	fmt.Fprintf(j.inputs, "%q\n", text)
	for _, found := range variableRE.FindAllStringSubmatch(text, -1) {
		fmt.Fprintf(j.inputs, "%q\n", os.Getenv(found[1]))
	}
	return text, err
}

// addArchives adds the wheels and source distributions in a directory to the inputs.
func (j *job) addArchives(dir string) (err error) {
	entries, _ := os.ReadDir(dir) // --find-links also takes a URL or an HTML file
	for _, e := range entries {
		if archiveRE.MatchString(e.Name()) {
			err = errors.Join(err, j.addArchive(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

// addArchive adds a local wheel or tarball to the inputs.
func (j *job) addArchive(file string) error {
	j.files = append(j.files, file)
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	fmt.Fprintln(j.inputs, filepath.Base(file))
	_, err = io.Copy(j.inputs, f)
	return err
}

// Install returns the project's dependencies for a resolved target. Unless the cache has them, it reports to progress
// that it installs them.
func (p *Project) Install(ctx context.Context, t Target, cache Cache, progress io.Writer) (*Layer, error) {
	j, err := p.job(t.Interpreter)
	if err != nil {
		return nil, err
	}
	if t.Interpreter == pack.Python {
		j.protocol = p.protocol(t.Application)
	}
	if j.empty && j.own == nil && j.protocol != asgi {
		return &Layer{Warnings: j.warnings}, nil
	}
	if err := cmp.Or(j.checkScripts(t.Scripts), j.packSources()); err != nil {
		return nil, err
	}
	p.addSettings(j, t.Interpreter)
	postinstall := t.OwnScripts && j.hasPostinstall
	fmt.Fprintln(j.inputs, cacheFormat, j.from, t, t.Scripts, postinstall, j.protocol)
	key := hex.EncodeToString(j.inputs.Sum(nil))
	l := cache.get(key)
	if l == nil || postinstall { // which can read anything
		fmt.Fprintf(progress, "installing %s for %v ...\n", filepath.Join(filepath.Base(p.dir), j.from), t)
		if l, err = cache.fill(key, func(work string) (*Layer, error) { return j.build(ctx, t, work) }); err != nil {
			return nil, err
		}
	}
	l.Objections = j.objections
	if l.Warnings = append(l.Warnings, j.warnings...); j.unbuilt != "" && !t.OwnScripts {
		l.Warnings = append(l.Warnings, j.unbuilt)
	}
	if t.Interpreter == pack.Python && p.installed(pack.Python) {
		l.Warnings = append(l.Warnings, `the directory has packages from "pip install -t", which take precedence over `+
			"the installed ones: remove them")
	}
	return l, nil
}

// checkScripts fails if a dependency needs scripts, and they are not allowed.
func (j *job) checkScripts(allowed bool) error {
	if j.needsScripts == "" || allowed {
		return nil
	}
	return fmt.Errorf("%s: %s is built from source, which runs its code on this machine: allow that with "+
		"--install-scripts", j.from, j.needsScripts)
}

func withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, installTimeout, fmt.Errorf("timeout after %v", installTimeout))
}

func (j *job) build(ctx context.Context, t Target, work string) (*Layer, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	dir := filepath.Join(work, "layer")
	warnings, err := j.run(ctx, t, work, dir)
	if err != nil {
		return nil, err
	}
	d, err := pack.OpenDependencies(dir, j.programs)
	if err != nil {
		return nil, fmt.Errorf("pack the installed dependencies: %w", err)
	}
	return &Layer{Content: d.Content, Native: d.Native, Stateful: d.Stateful, Warnings: warnings}, nil
}

// npmUsageRE matches the help text that follows the error about an outdated lock file.
var npmUsageRE = regexp.MustCompile(`(?s)\n[^\n]*\nnpm \S+ Clean install a project\n.*`)

// run runs a package manager in dir, and returns its output, also if it fails. It gets the user's environment and env,
// but not Rubato's variables, which can have a token.
func run(ctx context.Context, dir string, env []string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.WaitDelay = dir, killDelay
	cmd.Env = slices.DeleteFunc(append(cmd.Environ(), env...), func(v string) bool {
		return strings.HasPrefix(strings.ToUpper(v), "RUBATO_")
	})
	if runtime.GOOS != windows { // which can only kill
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	}
	out, err := cmd.CombinedOutput()
	text := strings.TrimSpace(strings.ReplaceAll(string(out), "\r\n", "\n"))
	switch {
	case ctx.Err() != nil:
		return "", fmt.Errorf("%s: %w", args[0], context.Cause(ctx))
	case errors.Is(err, exec.ErrNotFound):
		return "", fmt.Errorf("--install needs %s, which is not in PATH", args[0])
	case err != nil:
		lines := strings.Split(npmUsageRE.ReplaceAllString(text, ""), "\n")
		if len(lines) > maxErrorLines { // npm names the cause first, and pip last
			lines = slices.Replace(lines, maxErrorLines/2, len(lines)-maxErrorLines/2, "...")
		}
		return text, fmt.Errorf("%s: %w:\n  %s", args[0], err, strings.Join(lines, "\n  "))
	}
	return text, nil
}

// errDirectory rejects a dependency on a local directory. Package managers would build it in place, or link to it.
func errDirectory(file, dependency, instead string) error {
	return fmt.Errorf("%s: %s is a local directory, which --install does not support: %s", filepath.Base(file),
		dependency, instead)
}
