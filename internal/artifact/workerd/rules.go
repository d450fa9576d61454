package workerd

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// These files at the top of the assets have rules. An invalid line causes a warning, as it does with Wrangler.
const (
	redirectsFile = "_redirects"
	headersFile   = "_headers"
)

// redirect is a line of _redirects. The status 200 serves another asset in place of the requested one.
type redirect struct {
	Pattern string `json:"pattern"`
	To      string `json:"to"`
	Status  int    `json:"status"`
}

// headerRule is a block of _headers.
type headerRule struct {
	Pattern string      `json:"pattern"`
	Set     [][2]string `json:"set,omitempty"`
	Unset   []string    `json:"unset,omitempty"`
}

var (
	commentRE = regexp.MustCompile(`(?:^|\s)#.*`)
	// indexRE matches a destination that html_handling redirects to its directory.
	indexRE = regexp.MustCompile(`^/(?:.*/)?index(?:\.html)?$`)
)

func (s *site) addRedirects(text string) {
	for i, line := range strings.Split(text, "\n") {
		fields := strings.Fields(commentRE.ReplaceAllString(line, ""))
		if len(fields) == 0 {
			continue
		}
		r, err := s.parseRedirect(fields)
		if err != nil {
			s.warnf("ignored line %d of %s: %v", i+1, redirectsFile, err)
			continue
		}
		s.Redirects = append(s.Redirects, r)
	}
}

func (s *site) parseRedirect(fields []string) (r redirect, err error) {
	if len(fields) == 2 {
		fields = append(fields, "302")
	}
	if len(fields) != 3 {
		return r, errors.New("want a source, a destination and an optional status")
	}
	from := fields[0]
	r.To = fields[1]
	r.Status, _ = strconv.Atoi(fields[2]) // 0 is rejected below
	isExternal := strings.Contains(r.To, "://") || strings.HasPrefix(r.To, "//")
	matchesDirectory := strings.HasSuffix(from, "/") || strings.HasSuffix(from, "/*")
	switch {
	case !slices.Contains([]int{200, 301, 302, 303, 307, 308}, r.Status):
		return r, errors.New("want the status 200, 301, 302, 303, 307 or 308")
	case strings.Contains(from, "://"):
		return r, errors.New("want a path as the source, without a host")
	case r.Status == 200 && isExternal:
		return r, errors.New("with the status 200, want a path as the destination")
	case matchesDirectory && indexRE.MatchString(r.To) && s.HTMLHandling != "none":
		return r, errors.New("it would redirect forever; for a single-page application, set assets.not_found_handling")
	}
	if !isExternal {
		r.To = "/" + strings.TrimPrefix(r.To, "/")
	}
	r.Pattern, err = rulePattern("/" + strings.TrimPrefix(from, "/"))
	return r, err
}

func (s *site) addHeaders(text string) {
	var rule *headerRule // nil before the first pattern, and after an invalid one
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		var err error
		switch {
		case line == "" || strings.HasPrefix(line, "#"):
		case strings.HasPrefix(line, "/") || strings.HasPrefix(line, "https://"):
			rule, err = s.addHeaderRule(line)
		case rule == nil:
			err = errors.New("want a valid path or https:// URL before it")
		default:
			err = rule.add(line)
		}
		if err != nil {
			s.warnf("ignored line %d of %s: %v", i+1, headersFile, err)
		}
	}
}

func (s *site) addHeaderRule(source string) (*headerRule, error) {
	pattern, err := rulePattern(source)
	if err != nil {
		return nil, err
	}
	rule := &headerRule{Pattern: pattern}
	s.Headers = append(s.Headers, rule)
	return rule, nil
}

// add parses "Name: value" or "! Name".
func (r *headerRule) add(line string) error {
	removed, isRemoval := strings.CutPrefix(line, "! ")
	name, value, _ := strings.Cut(line, ":")
	name = strings.TrimSpace(name)
	value = strings.TrimSpace(value)
	switch {
	case isRemoval && httpguts.ValidHeaderFieldName(strings.TrimSpace(removed)):
		r.Unset = append(r.Unset, strings.TrimSpace(removed))
	case value != "" && httpguts.ValidHeaderFieldName(name) && httpguts.ValidHeaderFieldValue(value):
		r.Set = append(r.Set, [2]string{name, value})
	default:
		return errors.New(`want "Name: value" or "! Name"`)
	}
	return nil
}

// tokenRE matches the next part of a rule's source: a splat, a placeholder or one character.
var tokenRE = regexp.MustCompile(`(?s)\*|:[A-Za-z]\w*|.`)

// rulePattern translates a rule's source into a regular expression of JavaScript. That is for https://HOST/PATH, with
// the path percent-encoded. It captures the splat and each placeholder by name.
func rulePattern(source string) (string, error) {
	source, _, _ = strings.Cut(source, "?") // rules do not match queries
	source, inHost := strings.CutPrefix(source, "https://")
	var pattern strings.Builder
	pattern.WriteString("^https://")
	if !inHost {
		pattern.WriteString("[^/]*")
	}
	seen := map[string]bool{}
	for _, token := range tokenRE.FindAllString(source, -1) {
		name, value := "", ""
		switch {
		case token == "*":
			name, value = "splat", ".*"
		case token[0] == ':' && len(token) > 1 && inHost:
			name, value = token[1:], "[^/.]+"
		case token[0] == ':' && len(token) > 1:
			name, value = token[1:], "[^/]+"
		default:
			inHost = inHost && token != "/"
			pattern.WriteString(regexp.QuoteMeta(percentEncode(token)))
			continue
		}
		if seen[name] {
			return "", fmt.Errorf("%s occurs twice", token)
		}
		seen[name] = true
		fmt.Fprintf(&pattern, "(?<%s>%s)", name, value)
	}
	if inHost {
		pattern.WriteString("/")
	}
	return pattern.String() + "$", nil
}

// percentEncode encodes what the parser of URLs encodes in a path.
func percentEncode(text string) string {
	var out strings.Builder
	for _, c := range []byte(text) {
		if c <= ' ' || c > '~' || strings.IndexByte("\"<>`{}", c) >= 0 {
			fmt.Fprintf(&out, "%%%02X", c)
		} else {
			out.WriteByte(c)
		}
	}
	return out.String()
}
