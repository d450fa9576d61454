package setting

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// Patch is what a user has said about a function, with flags, in app.yaml or through the Lambda API. The zero value
// says nothing.
type Patch struct {
	Options
	// Variables are those of Options.Env and Options.EnvFiles. Whoever reads the files sets them.
	Variables map[string]string

	function api.Function
	controls api.Controls
	// given has the keys that have a value: true if it is in function or controls, false if it is only in Options.
	given map[string]bool
	// repeated has what Repeat has added, and forgotten what Forget has removed again.
	repeated, forgotten Flags
}

// Flags are values as text, by key.
type Flags map[string]string

// String returns them as on a command line, sorted.
func (f Flags) String() string {
	var all []string
	for _, key := range slices.Sorted(maps.Keys(f)) {
		all = append(all, fmt.Sprintf("--%s=%q", key, f[key]))
	}
	return strings.Join(all, " ")
}

// input returns where a patch has the value of the row's flag.
func (s *Setting) input(p *Patch) reflect.Value {
	if s.Option != "" {
		return reflect.ValueOf(&p.Options).Elem().FieldByName(s.Option)
	}
	return s.write(s.stored(&p.function, &p.controls))
}

// Parse sets the flag with this key, or appends to it if it is repeatable. Its error says what it wants.
func (p *Patch) Parse(key, text string) error {
	s := row(key)
	value, err := s.syntax.parse(text)
	if err != nil {
		return err
	}
	switch to, v := s.input(p), reflect.ValueOf(value); {
	case s.Type() != List:
		to.Set(v.Convert(to.Type()))
	case text != "" || s.Option != "": // an empty value stands for an empty list
		to.Set(reflect.Append(to, v))
	}
	p.give(key, s.Option == "")
	return nil
}

// Set gives a setting the value to store, which has the type of its Field.
func (p *Patch) Set(key string, value any) {
	s := row(key)
	s.write(s.stored(&p.function, &p.controls)).Set(reflect.ValueOf(value))
	p.give(key, true)
}

func (p *Patch) give(key string, stored bool) {
	if p.given == nil {
		p.given = map[string]bool{}
	}
	p.given[key] = stored
}

// Has reports whether the patch has a value for a key, which may be an empty one.
func (p *Patch) Has(key string) bool {
	_, ok := p.given[row(key).Key]
	return ok
}

// HasAny reports whether the patch has a value for one of the rows.
func (p *Patch) HasAny(rows []*Setting) bool {
	return slices.ContainsFunc(rows, func(s *Setting) bool { return p.Has(s.Key) })
}

// Clone returns a patch that can be changed without changing p.
func (p *Patch) Clone() *Patch {
	c := *p
	c.function, c.given = p.function.Clone(), maps.Clone(p.given)
	c.repeated, c.forgotten = maps.Clone(p.repeated), maps.Clone(p.forgotten)
	return &c
}

// Apply returns f with the values that the patch stores as they are. That is all of Resolve if the code stays.
func (p *Patch) Apply(f api.Function) api.Function {
	for _, s := range Versioned {
		if p.given[s.Key] {
			s.copy(&f, &p.function)
		}
	}
	if f.HTTP != nil && reflect.ValueOf(*f.HTTP).IsZero() {
		f.HTTP = nil
	}
	return f
}

// Controls returns c with the patch's values.
func (p *Patch) Controls(c api.Controls) api.Controls {
	for _, s := range Controls {
		if p.given[s.Key] {
			s.copy(&c, &p.controls)
		}
	}
	return c
}
