package importer

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/base/bom"
	"github.com/rubato-faas/rubato/internal/cli/input"
)

// maxResources is the limit of CloudFormation. A template with more is rejected.
const maxResources = 500

const (
	functionType = "AWS::Serverless::Function"
	layerType    = "AWS::Serverless::LayerVersion"
)

// template translates an AWS SAM template.
type template struct {
	*application
	evaluator
	secrets map[string]string // names, see function.secretName
	apis    map[[2]string]any // evaluated properties, by the type of event and logical ID
	hasREST bool              // see endpoints.isREST
}

func (a *application) fromSAM(doc object, parameters map[string]string) error {
	t := &template{application: a, secrets: map[string]string{}, apis: map[[2]string]any{},
		doc: doc, refs: object{"AWS::StackName": a.name, "AWS::NoValue": nil}, conditions: object{}, budget: maxEvaluated}
	resources := asObject(doc["Resources"])
	if len(resources) > maxResources {
		return fmt.Errorf("%d resources: want at most %d", len(resources), maxResources)
	}
	if err := t.setParameters(parameters); err != nil {
		return err
	}
	var functions []*function
	for _, id := range keys(resources) {
		if !t.isCreated(id) {
			continue
		}
		if at(resources[id], "Type") != functionType {
			t.noteResource(id)
		} else if f := t.addFunction(id); f != nil {
			functions = append(functions, f)
		}
	}
	for _, f := range functions { // now that all of them have names
		f.properties = t.properties(f.id)
		f.translate()
	}
	t.noteRest(parameters)
	if t.budget < 0 {
		return errTooLarge
	}
	return nil
}

// noteRest lists what concerns the whole template.
func (t *template) noteRest(given map[string]string) {
	if t.hasREST {
		t.note(ignored, "Api events", "header names arrive as in X-Github-Event: list other spellings in event-header")
	}
	for _, key := range otherKeys(t.doc, "AWSTemplateFormatVersion", "Transform", "Description", "Metadata",
		"Parameters", "Mappings", "Conditions", "Rules", "Globals", "Resources", "Outputs") {
		t.note(ignored, key, "ignored")
	}
	for _, kind := range []string{"Api", "HttpApi"} { // the events of functions report Auth and CORS
		if rest := otherKeys(at(t.doc, "Globals", kind), "Auth", "Cors", "CorsConfiguration", "Name", "Tags",
			"TracingEnabled", "OpenApiVersion"); len(rest) > 0 {
			t.note(ignored, "Globals."+kind, "ignored: %s", strings.Join(rest, ", "))
		}
	}
	for _, file := range []string{"samconfig.toml", "samconfig.yaml", "samconfig.yml"} {
		text, _ := pack.ReadFile(t.path(file), maxSourceBytes) // it is optional
		_, overrides, _ := strings.Cut(string(bom.Decode(text)), "parameter_overrides")
		missing := slices.DeleteFunc(otherKeys(t.doc["Parameters"], keys(given)...), func(name string) bool {
			return !strings.Contains(overrides, name)
		})
		if len(missing) > 0 {
			t.note(needed, file, "parameter_overrides are not used: pass %s with --parameter NAME=VALUE",
				strings.Join(missing, ", "))
		}
	}
}

// setParameters gives each parameter the user's value or its default. Those with NoEcho get neither.
func (t *template) setParameters(given map[string]string) error {
	declared := asObject(t.doc["Parameters"])
	for _, name := range keys(given) {
		if declared[name] == nil {
			return input.Usage("--parameter %.80q: the template has no such parameter", name)
		}
		if !utf8.ValidString(given[name]) {
			return input.Usage("--parameter %.80q: want UTF-8 text", name)
		}
	}
	for _, name := range keys(declared) {
		kind, value := asText(at(declared[name], "Type")), at(declared[name], "Default")
		if strings.HasPrefix(kind, "AWS::SSM::Parameter::Value") { // its default is where to find it
			value = nil
		}
		if text, ok := given[name]; ok {
			value = text
		}
		text, ok := value.(string)
		switch noEcho := at(declared[name], "NoEcho"); {
		case noEcho != nil && !isFalse(noEcho):
			value = unknown{why: "the NoEcho parameter " + name, confidential: true, parameter: name}
		case !ok:
			value = unknown{why: fmt.Sprintf("the parameter %s (set it with --parameter %[1]s=VALUE)", name)}
		case strings.Contains(kind, "List"):
			value = split(strings.ReplaceAll(text, ", ", ","), ",")
		}
		t.refs[name] = value
	}
	return nil
}

// isFalse and isTrue take the booleans of YAML 1.1, as CloudFormation does.
func isFalse(v any) bool {
	return slices.Contains([]string{"false", "no", "off"}, strings.ToLower(asText(v)))
}

func isTrue(v any) bool {
	return slices.Contains([]string{"true", "yes", "on"}, strings.ToLower(asText(v)))
}

// isCreated reports whether the condition of a resource holds. It lists a function that is left out.
func (t *template) isCreated(id string) bool {
	name := asText(at(t.doc, "Resources", id, "Condition"))
	if name == "" {
		return true
	}
	switch holds := t.condition(name); {
	case holds == true || at(t.doc, "Resources", id, "Type") != functionType:
		return holds != false
	case holds == false:
		t.note(omitted, id, "function left out: its condition %s is false", name)
	default:
		t.note(omitted, id, "function left out: %s", reason(holds))
	}
	return false
}

// properties returns those of a resource, with the Globals for its type.
func (t *template) properties(id string) any {
	return t.withGlobals(asText(at(t.doc, "Resources", id, "Type")), at(t.doc, "Resources", id, "Properties"))
}

func (t *template) withGlobals(kind string, own any) any {
	return merge(t.eval(at(t.doc, "Globals", strings.TrimPrefix(kind, "AWS::Serverless::"))), t.eval(own))
}

// merge follows SAM: it merges objects, appends lists, and replaces anything else.
func merge(global, own any) any {
	switch own := own.(type) {
	case nil:
		return global
	case []any:
		return slices.Concat(asList(global), own)
	case object:
		all := object{}
		maps.Copy(all, asObject(global))
		for key, v := range own {
			all[key] = merge(all[key], v)
		}
		return all
	}
	return own
}

// noteResource lists a resource that is not a function.
func (t *template) noteResource(id string) {
	switch kind := asText(at(t.doc, "Resources", id, "Type")); {
	case kind == layerType: // the functions that use it report it
	case kind == "AWS::Serverless::Api" || kind == "AWS::Serverless::HttpApi":
		p := t.properties(id)
		if at(p, "DefinitionBody") != nil || at(p, "DefinitionUri") != nil {
			t.note(access, id, "its OpenAPI definition is not read: check it for authorizers and routes")
		}
		// The events of functions report Auth and CORS.
		if rest := otherKeys(p, "DefinitionBody", "DefinitionUri", "Auth", "Cors", "CorsConfiguration", "Name",
			"Description", "Tags", "StageName"); len(rest) > 0 {
			t.note(ignored, id, "ignored: %s", strings.Join(rest, ", "))
		}
	case strings.HasSuffix(kind, "::Authorizer"), strings.HasSuffix(kind, "::ApiKey"), strings.HasPrefix(kind, "AWS::WAF"):
		t.note(access, id, "%s protects nothing in Rubato", kind)
	case kind == "AWS::Lambda::Function":
		t.note(omitted, id, "function left out: only %s is translated", functionType)
	default:
		t.note(ignored, id, "%s is not created", cmp.Or(kind, "a resource without a type"))
	}
}

// addFunction adds a function with its name and code. It returns nil if the code cannot run here.
func (t *template) addFunction(id string) *function {
	f := &function{template: t, entry: &entry{}, id: id, properties: t.properties(id)}
	for _, protection := range pack.Protections {
		if v := f.get(protection); v != nil && v != "" {
			t.note(access, id, "function left out: Rubato cannot apply its %s. To deploy it without, remove that", protection)
			return nil
		}
	}
	if err := f.setCode(); err != nil {
		t.note(omitted, id, "function left out: %v", err)
		return nil
	}
	name := t.unique("function", validName(cmp.Or(asText(f.get("FunctionName")), id), "function"))
	f.entry.name, t.refs[id], t.refs[id+".Arn"] = name, name, name // Rubato takes a name for an ARN
	t.functions = append(t.functions, f.entry)
	return f
}

// isFunction reports whether a value is the name of a translated function.
func (t *template) isFunction(v any) bool { return slices.Contains(names(t.functions), asText(v)) }
