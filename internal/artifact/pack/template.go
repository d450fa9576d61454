package pack

import (
	"archive/zip"
	"cmp"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxListedHandlers limits how many handlers a message lists.
const maxListedHandlers = 3

// named lists the handlers that the files of AWS SAM and of the Serverless Framework name, or returns "". syntaxErr is
// the syntax error in such a file.
func (a *Artifact) named(names map[string]*zip.File) (advice string, syntaxErr error) {
	for _, file := range []string{"template.yaml", "template.yml", "serverless.yml", "serverless.yaml"} {
		var doc yaml.Node
		text, err := source(names[file])
		if err := yaml.Unmarshal(text, &doc); err != nil {
			syntaxErr = fmt.Errorf("%s: %w", file, err)
		}
		if err != nil || len(doc.Content) == 0 {
			continue // the caller falls back to a general message
		}
		top := doc.Content[0]
		var all []string
		add := func(handler, dir string) {
			if dir = path.Clean(dir); handler != "" && len(all) < maxListedHandlers {
				all = append(all, a.advice(names, handler, dir))
			}
		}
		of, common := at(top, "Resources"), at(top, "Globals", "Function")
		for i := 1; i < len(of.Content); i += 2 {
			if kind := at(of.Content[i], "Type").Value; strings.HasSuffix(kind, "::Function") {
				props := at(of.Content[i], "Properties")
				add(cmp.Or(at(props, "Handler").Value, at(common, "Handler").Value),
					cmp.Or(at(props, "CodeUri").Value, at(common, "CodeUri").Value))
			}
		}
		of = at(top, "functions")
		for i := 1; i < len(of.Content); i += 2 {
			add(at(of.Content[i], "handler").Value, "")
		}
		if len(all) > 0 {
			if strings.HasPrefix(file, "template") {
				all[len(all)-1] += "\nto deploy all its functions, run rubato import " + file + ", and then rubato apply"
			}
			return file + " names " + strings.Join(all, "; "), nil
		}
	}
	return "", syntaxErr
}

// advice says how to deploy a handler. Its file can be missing, as that of a program in TypeScript before its build.
func (a *Artifact) advice(names map[string]*zip.File, handler, dir string) string {
	probe := Artifact{Interpreter: a.Interpreter, Handler: path.Join(dir, handler)}
	missing := probe.check(names) != nil
	switch {
	case dir == "." && missing:
		return fmt.Sprintf("the handler %s, whose file is missing: build it first, or for TypeScript deploy it with "+
			"--build --handler %[1]s", handler)
	case missing:
		return fmt.Sprintf("the handler %s in the directory %s, whose file is missing: build it first", handler, dir)
	case dir == ".":
		return fmt.Sprintf("the handler %s: deploy it with --handler %[1]s", handler)
	}
	return fmt.Sprintf("the handler %s in the directory %s: deploy that directory with --handler "+
		"%[1]s", handler, dir)
}

// Limits of the search for a template. Others are not found.
const (
	maxTemplateLevels = 3 // directories above the code
	maxTemplateBytes  = 1 << 20
)

// TemplateExpects returns what an AWS SAM template in or above a directory asks for the function whose code that is.
// handler is empty for a program.
func TemplateExpects(dir, handler string) []Expectation {
	code, err := filepath.Abs(dir)
	if info, statErr := os.Stat(dir); err != nil || statErr != nil || !info.IsDir() {
		return nil
	}
	for level := range maxTemplateLevels + 1 {
		for _, name := range []string{"template.yaml", "template.yml"} {
			up := strings.Repeat("../", level)
			file := filepath.Join(code, up, name)
			if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
				continue
			}
			if found := expectedBy(filepath.Join(dir, up, name), propertiesOf(file, code, handler)); len(found) > 0 {
				return found
			}
		}
	}
	return nil
}

// harmlessProperties of a function do not change what it does with a call.
var harmlessProperties = []string{
	"FunctionName", "CodeUri", "Handler", "Runtime", "Description", "Tags", "Architectures", "Tracing", "LoggingConfig",
}

// Protections are the properties of a function in a template whose owner relies on an effect that they lack here.
var Protections = []string{"TenancyConfig", "KmsKeyArn", "CodeSigningConfigArn"}

// NoAuthorizer continues a message about a public function whose project has one.
const NoAuthorizer = "which nothing replaces: deploy without --public, or check callers in the code, and say " +
	"public: true in app.yaml"

func expectedBy(file string, properties []*yaml.Node) (all []Expectation) {
	var ignored []string
	isREST, hasAuth := false, false
	for _, p := range properties {
		for i := 0; i < len(p.Content); i += 2 {
			key := p.Content[i].Value
			if plainWord.MatchString(key) && !slices.Contains(harmlessProperties, key) &&
				!slices.Contains(ignored, key) {
				ignored = append(ignored, key)
			}
		}
		for _, event := range at(p, "Events").Content {
			isREST = isREST || at(event, "Type").Value == "Api"
			hasAuth = hasAuth || !at(event, "Properties", "Auth").IsZero() &&
				at(event, "Properties", "Auth", "Authorizer").Value != "NONE"
		}
		hasAuth = hasAuth || at(p, "FunctionUrlConfig", "AuthType").Value == "AWS_IAM"
	}
	for _, key := range Protections {
		if slices.Contains(ignored, key) {
			all = append(all, Expectation{Stops: Always, Warning: fmt.Sprintf("Rubato cannot apply %s in %s: to deploy "+
				"without it, remove it there", key, file)})
		}
	}
	if hasAuth {
		all = append(all, Expectation{Key: "path", Stops: IfPublic, Warning: file + " has an authorizer, " + NoAuthorizer})
	}
	if isREST {
		all = append(all, Expectation{Key: "event-format", Warning: fmt.Sprintf("%s has an Api event, so the handler expects "+
			"events in format 1.0, and 2.0 is the default: set --event-format 1.0, or use rubato import %[1]s, "+
			"which also translates the routes", file)})
	}
	if len(ignored) > 0 { // only an app.yaml has the key path, and its import has listed them
		all = append(all, Expectation{Key: "path", Warning: fmt.Sprintf(
			"ignored in %s: %s. To translate them, run rubato import %[1]s", file, strings.Join(ignored, ", "))})
	}
	return all
}

// propertiesOf returns those of a template's functions with this code and handler, and their Globals.
func propertiesOf(file, code, handler string) (all []*yaml.Node) {
	var doc yaml.Node
	text, err := ReadFile(file, maxTemplateBytes)
	if err != nil || yaml.Unmarshal(text, &doc) != nil || len(doc.Content) == 0 {
		return nil // the deployment does not need it
	}
	resources, common := at(doc.Content[0], "Resources"), at(doc.Content[0], "Globals", "Function")
	for i := 1; i < len(resources.Content); i += 2 {
		props := at(resources.Content[i], "Properties")
		get := func(key string) string { return cmp.Or(at(props, key).Value, at(common, key).Value) }
		kind := cmp.Or(at(resources.Content[i], "Type").Value, "::Function")
		if strings.HasSuffix(kind, "::Function") && filepath.Join(filepath.Dir(file), get("CodeUri")) == code &&
			(handler == "" || path.Base(handler) == path.Base(get("Handler"))) {
			all = append(all, props, common)
		}
	}
	return all
}

// at returns the node under these keys, or an empty one.
func at(n *yaml.Node, keys ...string) *yaml.Node {
	for _, key := range keys {
		next := &yaml.Node{}
		for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
			if n.Content[i].Value == key {
				next = n.Content[i+1]
			}
		}
		n = next
	}
	return n
}
