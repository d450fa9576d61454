package process

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/process/runtimes"
)

// environment returns all environment variables of the process.
func (b *box) environment() ([]string, error) {
	if err := api.CheckEnv(b.fn.Env); err != nil {
		return nil, err
	}
	// If a name appears twice, the later entry wins. So images replace the defaults, and functions replace both.
	var image []string
	if b.prog.Image != nil {
		image = b.prog.Image.Env
	}
	env := append(b.defaultEnv(image), image...)
	if region := cmp.Or(b.fn.Env["AWS_REGION"], b.fn.Env["AWS_DEFAULT_REGION"]); region != "" {
		env = append(env, "AWS_REGION="+region, "AWS_DEFAULT_REGION="+region)
	}
	for _, k := range slices.Sorted(maps.Keys(b.fn.Env)) {
		env = append(env, k+"="+b.fn.Env[k])
	}
	env = append(env, b.trustEnv()...)
	if b.callsURL != "" {
		env = append(env, api.CallsURLVariable+"="+b.callsURL)
	}
	if b.mounts != nil && b.fn.Interpreter != "" {
		env = append(env, "RUBATO_CACHE="+cacheDir, "NODE_COMPILE_CACHE="+cacheDir)
		if b.fn.Web != nil && b.fn.Web.Command != "" {
			env = append(env, "PYTHONPYCACHEPREFIX="+cacheDir)
		}
	}
	env = extend(env, b.paths())
	if b.prog.Opt != "" {
		env = append(env, "RUBATO_OPT="+b.sandboxPath(b.prog.Opt))
	}
	if b.fn.Interpreter != "" && slices.ContainsFunc(b.fn.Layers, api.Layer.Installed) {
		env = append(env, "RUBATO_INSTALLED=1") // the runtime then warns of imports from the node
	}
	if b.fn.Web != nil {
		if b.fn.PathPrefix {
			env = append(env, "RUBATO_PATH_PREFIX=1")
		}
		if b.unassigned() {
			env = append(env, "RUBATO_RUNTIME_API="+b.listener.Addr().String())
		}
		revision := b.fn.Name + "-" + strconv.FormatUint(b.fn.Version, 10)
		return append(env, "PORT="+strconv.Itoa(b.port), "_HANDLER="+cmp.Or(b.fn.Handler, lookup(image, "_HANDLER")),
			"K_SERVICE="+b.fn.Name, "K_CONFIGURATION="+b.fn.Name, "K_REVISION="+revision,
			"RUBATO_MEMORY_MB="+strconv.Itoa(b.fn.MemoryMB),
			"RUBATO_INPUTS="+b.sandboxPath(b.inputs.Dir())), nil // killLeftovers finds processes by it
	}
	if calls := b.fn.CallsPerSandbox(); calls > 1 {
		env = append(env, "AWS_LAMBDA_MAX_CONCURRENCY="+strconv.Itoa(calls))
		if b.fn.Forks() { // a function may set Lambda's variable itself
			env = append(env, "RUBATO_WORKERS="+strconv.Itoa(calls))
		}
	}
	// Functions cannot replace these (api.CheckReservedEnv).
	return append(env,
		"LAMBDA_TASK_ROOT="+cmp.Or(lookup(image, "LAMBDA_TASK_ROOT"), b.sandboxPath(b.root())),
		"_HANDLER="+cmp.Or(b.fn.Handler, lookup(image, "_HANDLER"), b.prog.imageHandler(), b.fn.Name),
		"AWS_LAMBDA_RUNTIME_API="+b.listener.Addr().String(),
		"AWS_LAMBDA_FUNCTION_NAME="+b.fn.Name,
		"AWS_LAMBDA_FUNCTION_VERSION="+strconv.FormatUint(b.fn.Version, 10),
		"AWS_LAMBDA_FUNCTION_MEMORY_SIZE="+strconv.Itoa(b.fn.MemoryMB),
		"RUBATO_INPUTS="+b.sandboxPath(b.inputs.Dir())), nil
}

// defaultEnv returns the variables that the function, and an image with these variables, can replace.
func (b *box) defaultEnv(image []string) []string {
	// AWS SDKs need a region, some in one variable and some in the other. The default is that of sandbox.ARN.
	region := cmp.Or(lookup(image, "AWS_REGION"), lookup(image, "AWS_DEFAULT_REGION"), "us-east-1")
	env := []string{
		"AWS_REGION=" + region, "AWS_DEFAULT_REGION=" + region,
		"AWS_LAMBDA_LOG_GROUP_NAME=/aws/lambda/" + b.fn.Name,
		fmt.Sprintf("AWS_LAMBDA_LOG_STREAM_NAME=[%d]%s", b.fn.Version, filepath.Base(b.dir)),
		"PYTHONUNBUFFERED=1", // otherwise Python buffers its output until it exits
	}
	env = append(env, b.rt.cfg.Env...)
	if b.fn.Web == nil { // a framework could take it for a sign that it gets events
		env = append(env, "AWS_LAMBDA_INITIALIZATION_TYPE=on-demand")
	}
	if b.s3.endpoint != "" {
		env = append(env, "AWS_ENDPOINT_URL_S3="+b.s3.endpoint)
	}
	if b.fn.HoldMemory {
		// Go's garbage collector works harder before the function reaches its limit.
		env = append(env, fmt.Sprintf("GOMEMLIMIT=%dMiB", b.fn.MemoryMB*9/10))
	}
	if b.prog.Image != nil { // package prepare finds HOME in the image's files
		// With a prefix, Python ignores the image's own bytecode. That pays off only if it may write new bytecode.
		if lookup(image, "PYTHONDONTWRITEBYTECODE") == "" {
			env = append(env, "PYTHONPYCACHEPREFIX="+imageCache)
		}
		return append(env, "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
	}
	if b.prog.Root != "" {
		env = append(env, "TZ=UTC")
	}
	if b.fn.Web != nil && b.fn.Handler == "" && !b.unassigned() && (b.mounts != nil || b.rt.isolation.restricts(b.fn)) {
		// The sandbox hides the node's php.ini, and PHP without any shows stack traces to visitors. PHP looks at
		// -c first, and the function can replace the variable.
		ini := filepath.Join(b.root(), "php.ini")
		if _, err := os.Lstat(ini); err != nil {
			ini = filepath.Join(b.rt.runtimesDir(), "php.ini")
		}
		env = append(env, "PHPRC="+b.sandboxPath(ini))
	}
	if b.mounts == nil && b.rt.isolation.restricts(b.fn) { // Java ignores TMPDIR
		env = append(env, "JAVA_TOOL_OPTIONS=-Djava.io.tmpdir="+b.tmp())
	}
	return append(env, "PATH="+b.defaultPath(), "LANG=C.UTF-8", "HOME="+b.sandboxPath(b.home()),
		"TMPDIR="+b.sandboxPath(b.tmp()))
}

// lookup returns the last value of a variable in env, or "".
func lookup(env []string, name string) string {
	for _, kv := range slices.Backward(env) {
		if v, ok := strings.CutPrefix(kv, name+"="); ok {
			return v
		}
	}
	return ""
}

// systemPath has the directories of the machine's programs.
var systemPath = []string{"/usr/local/bin", "/usr/bin", "/bin"}

// defaultPath returns the value of PATH. The command of a web server gets the interpreters that handlers get, for which
// native libraries were installed.
func (b *box) defaultPath() string {
	if b.fn.Web == nil {
		return strings.Join(systemPath, ":")
	}
	elsewhere := slices.DeleteFunc(interpreterDirs(), func(dir string) bool { return slices.Contains(systemPath, dir) })
	return strings.Join(append(elsewhere, systemPath...), ":")
}

// interpreterDirs returns the directories of the node's interpreters. A version manager can install them anywhere.
func interpreterDirs() (dirs []string) {
	for _, file := range slices.Sorted(maps.Values(runtimes.Found())) {
		dirs = append(dirs, filepath.Dir(file))
	}
	return dirs
}

// paths returns what packages and layers add to variables that are lists of directories, as on AWS Lambda.
func (b *box) paths() map[string][]string {
	out := map[string][]string{}
	add := func(name string, dirs ...string) {
		for _, dir := range dirs {
			out[name] = append(out[name], b.sandboxPath(dir))
		}
	}
	if root := b.prog.Root; root != "" {
		add("LD_LIBRARY_PATH", root, filepath.Join(root, "lib"))
		if b.fn.Web != nil {
			add("PATH", filepath.Join(root, "node_modules/.bin"), filepath.Join(root, "bin"))
			add("PATH", interpreterDirs()...) // also if the function has set PATH
			if _, err := os.Stat(filepath.Join(root, "bin")); err == nil && b.fn.Web.Command != "" {
				add("PYTHONPATH", root) // "pip install -t ." puts programs into bin, and their modules here
			}
		}
	}
	if opt := b.prog.Opt; opt != "" {
		add("PATH", filepath.Join(opt, "bin"))
		add("LD_LIBRARY_PATH", filepath.Join(opt, "lib"))
		add("NODE_PATH", filepath.Join(opt, "nodejs/node_modules"))
		if version := runtimes.Versions()["nodejs"]; version != "" && b.fn.Interpreter == "nodejs" {
			add("NODE_PATH", filepath.Join(opt, "nodejs/node"+version, "node_modules"))
		}
		add("PYTHONPATH", filepath.Join(opt, "python"))
		// The pattern is valid, so there is no error.
		versions, _ := filepath.Glob(filepath.Join(opt, "python/lib/python3*/site-packages"))
		add("PYTHONPATH", versions...)
	}
	if b.prog.Root != "" && b.fn.Interpreter == "nodejs" && b.fn.Web == nil {
		add("NODE_PATH", b.prog.Root) // last, so that a file of the package hides no module of a layer
	}
	return out
}

// extend adds the directories of paths to the last value of each variable in env.
func extend(env []string, paths map[string][]string) []string {
	for _, name := range slices.Sorted(maps.Keys(paths)) {
		list := paths[name]
		if v := lookup(env, name); v != "" {
			list = append([]string{v}, list...)
		}
		env = append(env, name+"="+strings.Join(list, ":"))
	}
	return env
}
