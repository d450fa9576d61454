package pack

import (
	"archive/zip"
	"cmp"
	_ "embed"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// azureAdapter does the work of Azure's host for handlers that do not take plain HTTP requests. It ships in the
// package, so that nodes of any release can run it.
//
//go:embed rubato_azure.py
var azureAdapter []byte

const azureHandler = "rubato_azure.application"

// azureHost has the fields of host.json that matter here.
type azureHost struct {
	Version              string
	ConfigurationProfile string
	CustomHandler        *struct {
		Description struct {
			DefaultExecutablePath, WorkingDirectory string
			Arguments                               []string
		}
		EnableForwardingHTTPRequest, EnableProxyingHTTPRequest bool
		HTTP                                                   struct{ DefaultAuthorizationLevel string }
	}
	Functions       []string
	FunctionTimeout any
	Extensions      struct {
		HTTP struct {
			RoutePrefix   *string
			CustomHeaders map[string]any
			HSTS          struct{ IsEnabled any }
		}
	}
}

// isMCP reports whether the profile implies request forwarding, and a function for all paths.
func (h *azureHost) isMCP() bool { return h.ConfigurationProfile == "mcp-custom-handler" }

// azureFunction is a function with an HTTP trigger, as the adapter reads it.
type azureFunction struct {
	Name    string   `json:"name"`
	Pattern string   `json:"pattern"` // of its paths
	Methods []string `json:"methods"` // none: all
	Request string   `json:"request"` // the name of its trigger
	Output  string   `json:"output"`  // the name of its HTTP output, if it has one
	// Defaults are the values of route parameters that a path leaves out.
	Defaults map[string]string `json:"defaults"`

	order    string // see setRoute
	template string // of its route, with the prefix
	needsKey bool
	disabled bool
}

func (h *azureHost) prefix() string { return *cmp.Or(h.Extensions.HTTP.RoutePrefix, new("api")) }

// forAdapter adds to an adapter's settings what both adapters apply.
func (h *azureHost) forAdapter(settings map[string]any) map[string]any {
	if len(h.Functions) > 0 {
		settings["listed"] = h.Functions
	}
	if headers := h.Extensions.HTTP.CustomHeaders; len(headers) > 0 {
		settings["headers"] = headers
	}
	return settings
}

// azureFunctionFiles returns each function's function.json, in order of name.
func azureFunctionFiles(names map[string]*zip.File) (files []*zip.File) {
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if ok, _ := path.Match("*/function.json", name); ok { // the pattern is valid
			files = append(files, names[name])
		}
	}
	return files
}

// azure reads a custom handler of Azure Functions: host.json, and a function.json in the directory of each function.
func (a *Artifact) azure(names map[string]*zip.File) error {
	text, err := source(names["host.json"])
	if err != nil {
		return err
	}
	var host azureHost
	err = decodeJSON(text, &host)
	if err != nil && strings.Contains(string(text), `"customHandler"`) {
		return fmt.Errorf("%w: host.json: %w", ErrUnclear, err)
	}
	if host.CustomHandler == nil {
		return nil
	}
	command, err := a.azureCommand(names, &host)
	if err != nil {
		return err
	}
	functions, err := a.azureFunctions(names, &host)
	if err != nil {
		return err
	}
	a.omitLocalSettings(names)
	a.Guessed = "an Azure Functions custom handler: " + host.CustomHandler.Description.DefaultExecutablePath
	if len(functions) == 0 && !host.isMCP() {
		return fmt.Errorf("%w: this Azure Functions custom handler has no function with an HTTP trigger "+
			"(NAME/function.json), and Rubato supports no other triggers", ErrUnclear)
	}
	if host.isMCP() || host.CustomHandler.EnableForwardingHTTPRequest || host.CustomHandler.EnableProxyingHTTPRequest {
		a.Command = command
		return nil
	}
	settings, err := json.Marshal(host.forAdapter(map[string]any{"command": command, "functions": functions}))
	a.replace("rubato_azure.json", settings)
	a.replace("rubato_azure.py", azureAdapter)
	a.Interpreter, a.Handler = Python, azureHandler
	return err
}

func (a *Artifact) omitLocalSettings(names map[string]*zip.File) {
	if names["local.settings.json"] != nil {
		a.replace("local.settings.json", nil) // it has secrets
		a.warnConfidential()
		a.warn("local.settings.json is not deployed, as on Azure: set variables with --env or --env-file")
	}
}

// azureCommand returns the shell command that starts the handler on the port in PORT.
func (a *Artifact) azureCommand(names map[string]*zip.File, host *azureHost) (command string, err error) {
	d := host.CustomHandler.Description
	clean := func(file string) string { return path.Clean(strings.ReplaceAll(file, `\`, "/")) }
	program, dir := clean(d.DefaultExecutablePath), clean(d.WorkingDirectory)
	file := cmp.Or(names[program], names[path.Join(dir, program)])
	switch {
	case d.DefaultExecutablePath == "" || strings.HasSuffix(program, ".exe") && file == nil:
		return "", fmt.Errorf("%w: host.json: set customHandler.description.defaultExecutablePath to a Linux "+
			`executable, such as "handler"`, ErrUnclear)
	case file != nil && !file.Mode().IsDir():
		if a.Arch, err = machineOf(file); err != nil {
			return "", err
		}
		if a.Arch == "" && strings.HasSuffix(program, ".exe") {
			return "", fmt.Errorf("%w: %s is not a Linux executable: build it for Linux (GOOS=linux), and reference "+
				"it in host.json", ErrUnclear, program)
		}
		if program, err = filepath.Rel(dir, NameOf(file)); err != nil {
			return "", fmt.Errorf("%w: host.json: workingDirectory: %w", ErrUnclear, err)
		}
		program = "./" + filepath.ToSlash(program)
	case interpreterOf(program) != "":
		a.Interpreter = interpreterOf(program)
		if program == "python" {
			program = Python
		}
	default:
		a.warn("%s, which host.json starts, is not in the package. Unless the nodes have it, build it first", program)
	}
	command = "export FUNCTIONS_CUSTOMHANDLER_PORT=$PORT; "
	if dir != "." {
		command += "cd " + shellWord("./"+dir) + " && "
	}
	command += "exec " + shellWord(program)
	for _, argument := range d.Arguments {
		command += " " + azureArgument(argument)
	}
	return command, nil
}

// azureVariable is a variable in an argument, like %DATABASE%.
var azureVariable = regexp.MustCompile(`%([A-Za-z_]\w*)%`)

// azureArgument quotes an argument for the shell, which expands its variables. Those that are not set stay as they are.
func azureArgument(argument string) string {
	if !azureVariable.MatchString(argument) {
		return shellWord(argument)
	}
	return azureVariable.ReplaceAllString(quoted(argument), `'"$${$1-%$1%}"'`)
}

// azureFunctions returns the functions with an HTTP trigger, in the order in which their routes are tried.
func (a *Artifact) azureFunctions(names map[string]*zip.File, host *azureHost) (all []azureFunction, err error) {
	isIgnored := funcIgnored(names)
	for _, file := range azureFunctionFiles(names) {
		if isIgnored(NameOf(file)) {
			a.warn("%s is in .funcignore, so its function does not run", NameOf(file))
			continue
		}
		f, err := a.azureFunction(file, host.prefix(), false)
		if err != nil {
			return nil, fmt.Errorf("%w: %s: %w", ErrUnclear, NameOf(file), err)
		}
		if f != nil {
			all = append(all, *f)
		}
	}
	slices.SortStableFunc(all, func(a, b azureFunction) int { return cmp.Compare(a.order, b.order) })
	return all, nil
}

// azureFunction reads a function.json. It returns nil for a function without an HTTP trigger, and unless evenDisabled
// is set, for a disabled one.
func (a *Artifact) azureFunction(file *zip.File, prefix string, evenDisabled bool) (*azureFunction, error) {
	var doc struct {
		Disabled any // a boolean, or the name of a setting
		Bindings []struct {
			Type, Name, AuthLevel, Route string
			Methods                      []string
		}
	}
	text, err := source(file)
	if err == nil {
		err = decodeJSON(text, &doc)
	}
	if err != nil || (doc.Disabled == true && !evenDisabled) {
		return nil, err
	}
	f := &azureFunction{Name: path.Dir(NameOf(file)), disabled: doc.Disabled == true}
	route, unsupported := f.Name, ""
	for _, b := range doc.Bindings {
		switch kind := strings.ToLower(b.Type); {
		case kind == "httptrigger":
			f.Request, f.Methods = b.Name, b.Methods
			route = cmp.Or(b.Route, route)
			f.needsKey = !strings.EqualFold(b.AuthLevel, "anonymous")
		case kind == "http":
			f.Output = b.Name
		case strings.HasSuffix(kind, "trigger"):
			a.warn("%s is never triggered: Rubato does not support %s, only HTTP triggers", f.Name, b.Type)
			return nil, nil
		default:
			unsupported = b.Type
		}
	}
	if f.Request == "" {
		return nil, nil
	}
	if unsupported != "" && !evenDisabled { // its data would be lost without notice
		return nil, fmt.Errorf("%s bindings are not supported: remove the binding, and call the service from "+
			"the handler", unsupported)
	}
	return f, f.setRoute(prefix + "/" + route)
}
