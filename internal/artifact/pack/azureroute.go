package pack

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// routeParameter is a parameter in a route template of ASP.NET: {name}, {*name}, {name:int}, {name?} or {name=default}.
var routeParameter = regexp.MustCompile(`\{(\*{0,2})([A-Za-z_]\w*)(?::([^{}=?]+))?(\?|=[^{}]*)?\}`)

// routeConstraints are the patterns of the constraints that a parameter can have.
var routeConstraints = map[string]string{
	"": `[^/]+`, "required": `[^/]+`, "alpha": `[a-z]+`, "bool": `true|false`, "int": `-?[0-9]+`, "long": `-?[0-9]+`,
	"decimal": routeNumber, "double": routeNumber, "float": routeNumber,
	"guid": `[0-9a-f]{8}(?:-?[0-9a-f]{4}){3}-?[0-9a-f]{12}`,
}

const routeNumber = `-?[0-9]+(?:\.[0-9]+)?`

// setRoute translates a route template into a regular expression that Go and Python read alike. It is for paths without
// a slash at the end, and ignores case. As in ASP.NET, the order puts literal segments first, then parameters with a
// constraint, then others, and catch-all parameters last.
func (f *azureFunction) setRoute(template string) error {
	f.template = template
	f.Defaults = map[string]string{}
	seen := map[string]bool{}
	for segment := range strings.FieldsFuncSeq(template, func(r rune) bool { return r == '/' }) {
		pattern, rank, optional, literals := "", "0", false, routeParameter.Split(segment, -1)
		if strings.ContainsAny(strings.Join(literals, ""), "{}") {
			return fmt.Errorf("route %s: cannot parse %s: want parameters such as {id}, {id:int?} or "+
				"{*rest}", template, segment)
		}
		for i, p := range routeParameter.FindAllStringSubmatch(segment, -1) {
			catchAll, name, constraint, suffix := p[1] != "", p[2], p[3], p[4]
			value, ok := routeConstraints[strings.ToLower(constraint)]
			switch {
			case !ok:
				return fmt.Errorf("route %s: the constraint %s is not supported: check the value in the handler", template,
					constraint)
			case seen[name]:
				return fmt.Errorf("route %s: duplicate parameter %s", template, name)
			case catchAll:
				value, rank = ".*", "3"
			case constraint == "":
				rank = "2"
			default:
				rank = "1"
			}
			if preset, ok := strings.CutPrefix(suffix, "="); ok {
				f.Defaults[name] = preset
			}
			seen[name], optional = true, p[0] == segment && (catchAll || suffix != "")
			pattern += regexp.QuoteMeta(literals[i]) + "(?P<" + name + ">" + value + ")"
		}
		if pattern = "/" + pattern + regexp.QuoteMeta(literals[len(literals)-1]); optional {
			pattern = "(?:" + pattern + ")?"
		}
		f.Pattern, f.order = f.Pattern+pattern, f.order+rank
	}
	return nil
}

// routes translates the template and the methods into values of api.Extras.Routes. Those know no constraints, and
// their case matters. So each path is also listed in lower case.
func (f *azureFunction) routes() (routes []string) {
	methods := f.Methods
	if len(methods) == 0 {
		methods = []string{api.AnyMethod}
	}
	for _, path := range routePaths(f.template) {
		for _, method := range methods {
			method = strings.ToUpper(method)
			routes = append(routes, method+" "+path, method+" "+strings.ToLower(path))
		}
	}
	slices.Sort(routes)
	return slices.DeleteFunc(slices.Compact(routes), func(route string) bool { return api.CheckRoute(route) != nil })
}

// routePaths returns the path of a template, and those without its optional segments.
func routePaths(template string) (paths []string) {
	path := ""
	for i, segment := range strings.FieldsFunc(template, func(r rune) bool { return r == '/' }) {
		p := routeParameter.FindStringSubmatch(segment)
		isWhole := p != nil && p[0] == segment
		if isWhole && p[1]+p[4] != "" {
			paths = append(paths, cmp.Or(path, "/"))
		} else {
			paths = nil // only the last segments can be left out
		}
		switch {
		case isWhole && p[1] != "":
			segment = fmt.Sprintf("{p%d+}", i)
		case p != nil, api.CheckRoute("GET /"+segment) != nil:
			segment = fmt.Sprintf("{p%d}", i)
		}
		path += "/" + segment
	}
	return append(paths, cmp.Or(path, "/"))
}
