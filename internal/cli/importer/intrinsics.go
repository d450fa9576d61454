package importer

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// unknown replaces a value that only AWS can compute, or that must not be written.
type unknown struct {
	why      string // completes "it depends on"
	resource string // the logical ID, if the value refers to a resource and is nothing else
	// confidential: it contains a secret. parameter is that secret's name, if the value is nothing else.
	confidential bool
	parameter    string
}

func isUnknown(v any) bool {
	_, ok := v.(unknown)
	return ok
}

// reason says why a value is not text.
func reason(v any) string {
	if u, ok := v.(unknown); ok {
		return "it depends on " + u.why
	}
	return "it is missing or invalid"
}

// maxEvaluated limits the bytes that an evaluator reads and produces. Globals count again for each function.
const maxEvaluated = 8 * maxExpanded

// evaluator computes the intrinsic functions of a CloudFormation template.
type evaluator struct {
	doc        object
	refs       object // by name: parameters, pseudo parameters and functions
	conditions object // those that were evaluated: a bool, or unknown
	budget     int    // negative if the template is too large
	depth      int
}

// spend reports whether the limits allow further bytes.
func (e *evaluator) spend(bytes int) bool {
	if e.budget -= bytes; e.depth > 2*maxDepth { // conditions refer to each other
		e.budget = -1
	}
	return e.budget >= 0
}

// eval returns a copy of v in which intrinsic functions are replaced by their results, or by unknown.
func (e *evaluator) eval(v any) any {
	e.depth++
	defer func() { e.depth-- }()
	if !e.spend(nodeBytes + len(asText(v))) {
		return unknown{why: "too much"}
	}
	switch v := v.(type) {
	case string:
		return literal(v)
	case []any:
		list := []any{}
		for _, item := range v {
			if item = e.eval(item); item != nil { // AWS::NoValue removes it
				list = append(list, item)
			}
		}
		return list
	case object:
		o := object{}
		for _, key := range keys(v) {
			if len(v) == 1 && (key == "Ref" || strings.HasPrefix(key, "Fn::")) {
				result := e.call(key, v[key])
				e.spend(len(asText(result)))
				return result
			}
			e.spend(len(key))
			o[key] = e.eval(v[key])
		}
		return o
	}
	return v
}

// literal returns text, unless it has a dynamic reference.
func literal(text string) any {
	switch {
	case strings.Contains(text, "{{resolve:secretsmanager:"), strings.Contains(text, "{{resolve:ssm-secure:"):
		return unknown{why: "a secret in AWS", confidential: true}
	case strings.Contains(text, "{{resolve:"):
		return unknown{why: "a value in AWS Systems Manager"}
	}
	return text
}

func (e *evaluator) call(name string, argument any) any {
	args := asList(argument)
	switch {
	case name == "Ref":
		return e.ref(asText(argument))
	case name == "Fn::GetAtt":
		var parts []string
		for _, part := range args {
			parts = append(parts, asText(part))
		}
		return e.ref(strings.Join(parts, "."))
	case name == "Fn::Sub" && len(args) > 0 && asText(args[0]) != "":
		return e.sub(asText(args[0]), asObject(args[len(args)-1]))
	case name == "Fn::If" && len(args) == 3:
		switch holds := e.condition(asText(args[0])); holds {
		case true:
			return e.eval(args[1])
		case false:
			return e.eval(args[2])
		default:
			return holds
		}
	}
	args = asList(e.eval(argument))
	if i := slices.IndexFunc(args, isUnknown); i >= 0 && name != "Fn::ImportValue" {
		return part(args[i])
	}
	if result := e.compute(name, args); result != nil {
		return result
	}
	return unknown{why: fmt.Sprintf("%.80s", name)}
}

// compute returns the result of a function whose arguments are evaluated, or nil.
func (e *evaluator) compute(name string, args []any) any {
	switch {
	case name == "Fn::Join" && len(args) == 2:
		return e.join(asText(args[0]), asList(args[1]))
	case name == "Fn::Split" && len(args) == 2:
		return e.eval(split(asText(args[1]), asText(args[0])))
	case name == "Fn::Select" && len(args) == 2:
		if i, err := strconv.Atoi(asText(args[0])); err == nil && i >= 0 && i < len(asList(args[1])) {
			return asList(args[1])[i]
		}
	case name == "Fn::FindInMap" && len(args) >= 3:
		if found := at(e.doc, "Mappings", asText(args[0]), asText(args[1]), asText(args[2])); found != nil {
			return e.eval(found)
		}
		return at(args[len(args)-1], "DefaultValue")
	}
	return nil
}

func split(text, separator string) (list []any) {
	for item := range strings.SplitSeq(text, separator) {
		list = append(list, item)
	}
	return list
}

// part returns an unknown value as the reason why one that contains it is unknown.
func part(v any) unknown {
	u, ok := v.(unknown)
	if !ok {
		return unknown{why: "a value that is not text"}
	}
	u.parameter, u.resource = "", ""
	return u
}

func (e *evaluator) ref(name string) any {
	if v, ok := e.refs[name]; ok {
		return e.eval(v)
	}
	resource, _, _ := strings.Cut(name, ".")
	if kind := asText(at(e.doc, "Resources", resource, "Type")); kind != "" {
		return unknown{why: fmt.Sprintf("%.80s (%.80s)", name, kind), resource: resource}
	}
	return unknown{why: fmt.Sprintf("%.80s", name)}
}

var placeholderRE = regexp.MustCompile(`\$\{[^}]*\}`)

func (e *evaluator) sub(text string, variables object) any {
	if !e.spend(len(text)) {
		return unknown{why: "too much"}
	}
	var parts []any
	end := 0
	for _, found := range placeholderRE.FindAllStringIndex(text, -1) {
		name := text[found[0]+2 : found[1]-1]
		parts, end = append(parts, text[end:found[0]]), found[1]
		if v, ok := variables[name]; ok {
			parts = append(parts, e.eval(v))
		} else if escaped, ok := strings.CutPrefix(name, "!"); ok {
			parts = append(parts, "${"+escaped+"}")
		} else {
			parts = append(parts, e.ref(strings.TrimSpace(name)))
		}
	}
	if parts = append(parts, text[end:]); len(parts) == 3 && parts[0] == "" && parts[2] == "" {
		return parts[1]
	}
	return e.join("", parts)
}

func (e *evaluator) join(separator string, parts []any) any {
	if !e.spend(len(separator) * len(parts)) {
		return unknown{why: "too much"}
	}
	var texts []string
	var missing *unknown
	for _, v := range parts {
		if text, ok := v.(string); ok {
			texts = append(texts, text)
		} else if u := part(v); missing == nil || u.confidential {
			missing = &u
		}
	}
	joined := literal(strings.Join(texts, separator))
	if missing != nil && !part(joined).confidential {
		return *missing
	}
	return joined
}

// condition returns a bool, or unknown.
func (e *evaluator) condition(name string) any {
	if e.conditions[name] == nil {
		e.conditions[name] = unknown{why: fmt.Sprintf("the condition %.80s", name)} // if it refers to itself
		if holds := e.test(at(e.doc, "Conditions", name)); holds != nil {
			e.conditions[name] = holds
		}
	}
	return e.conditions[name]
}

// test returns a bool, unknown, or nil if the expression is invalid.
func (e *evaluator) test(v any) any {
	e.depth++
	defer func() { e.depth-- }()
	if len(asObject(v)) != 1 || !e.spend(nodeBytes) {
		return nil
	}
	name := keys(asObject(v))[0]
	switch args := asList(at(v, name)); {
	case name == "Condition":
		return e.condition(asText(at(v, name)))
	case name == "Fn::Equals" && len(args) == 2:
		var texts [2]string
		for i, ok := 0, false; i < len(texts); i++ {
			side := e.eval(args[i])
			if texts[i], ok = side.(string); !ok {
				return unknown{why: part(side).why}
			}
		}
		return texts[0] == texts[1]
	case name == "Fn::Not" && len(args) == 1:
		inner := e.test(args[0])
		if holds, ok := inner.(bool); ok {
			return !holds
		}
		return inner
	case name == "Fn::And", name == "Fn::Or":
		decisive := name == "Fn::Or"
		var result any = !decisive
		for _, arg := range args {
			if holds := e.test(arg); holds == decisive {
				return decisive
			} else if holds != !decisive {
				result = holds
			}
		}
		return result
	}
	return nil
}
