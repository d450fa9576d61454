// Package sketch derives an api.Sketch and a route template from a request, for the gateway. It reads a bounded part of
// the request, validates nothing, and ignores what it does not understand. A Salt and a Routes are safe for concurrent
// use.
package sketch

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

const (
	// maxBytes is how much of a query and of a body is read, and maxArguments how many of their fields.
	maxBytes, maxArguments = 2048, 32
	// maxNumber is the largest number that counts. Larger ones are timestamps or ids.
	maxNumber = 1e9
)

// Of returns the sketch of a request, or nil if the request shows nothing. route is from Routes.Template, and query is
// still percent-encoded. Both are empty for a call that has only a payload.
func (s *Salt) Of(route, query string, body []byte) *api.Sketch {
	var a arguments
	a.query(query)
	a.json(body)
	if route == "" && a.words == 0 && a.numbers == 0 {
		return nil
	}
	return s.sketch(route, &a)
}

// Number is a quantity of a request.
type Number struct {
	Name  string
	Value float64
}

// OfNumbers returns the sketch of a request whose format is known.
func (s *Salt) OfNumbers(route string, numbers []Number) *api.Sketch {
	var a arguments
	for _, n := range numbers {
		a.addNumber(hash(0, n.Name), n.Value)
	}
	return s.sketch(route, &a)
}

func (s *Salt) sketch(route string, a *arguments) *api.Sketch {
	out := &struct { // one allocation for both
		sketch api.Sketch
		block  block
	}{}
	if route != "" {
		out.sketch.Route = max(uint32(s.keyed(&out.block, hash(0, route))>>32), 1)
	}
	for i, word := range a.word[:a.words] {
		out.sketch.Words[i] = max(uint32(s.keyed(&out.block, word)>>32), 1)
	}
	for i, name := range a.name[:a.numbers] {
		out.sketch.Names[i] = max(uint16(s.keyed(&out.block, name)>>48), 1)
	}
	out.sketch.Sizes = a.size
	return &out.sketch
}

// arguments are the words and numbers of a request. Their hashes are not salted yet.
type arguments struct {
	word           [api.MaxWords]uint64
	name           [api.MaxNumbers]uint64
	size           [api.MaxNumbers]uint16
	words, numbers int
}

func (a *arguments) query(query string) {
	query = query[:min(len(query), maxBytes)]
	for n := 0; query != "" && n < maxArguments; n++ {
		var pair string
		pair, query, _ = strings.Cut(query, "&")
		name, value, assigned := strings.Cut(pair, "=")
		if !assigned {
			name, value = "", name // a flag, like ?verbose
		}
		if !isPrivate(name) {
			addScalar(a, hash(0, name), value)
		}
	}
}

// json adds the fields of an object. Any other JSON value counts as one field without a name.
func (a *arguments) json(body []byte) {
	s := newScanner(body, maxBytes)
	if !s.enterObject() {
		if v := s.value(); v.kind != kindLiteral || s.skipSpace() == len(body) {
			a.addValue(hash(0, ""), v)
		}
		return
	}
	for range maxArguments {
		name, v, ok := s.field()
		if !ok {
			return
		}
		if v.kind == kindNested || !isPrivate(name) {
			a.addValue(hash(0, name), v)
		}
	}
}

func (a *arguments) addValue(name uint64, v value) {
	switch {
	case v.kind == kindNested || v.kind == kindLongString:
		a.addNumber(name, float64(v.size))
	case v.kind == kindString || v.kind == kindLiteral && isNumberOrBool(v.text):
		addScalar(a, name, v.text)
	}
}

func isNumberOrBool(literal []byte) bool {
	return isDigit(literal[0]) || bytes.Equal(literal, []byte("true")) || bytes.Equal(literal, []byte("false"))
}

// addScalar adds a number, a word or the length of a text. It ignores ids.
func addScalar[T text](a *arguments, name uint64, v T) {
	switch {
	case len(v) == 0:
	case isDecimal(v):
		if x, err := strconv.ParseFloat(string(v), 64); err == nil {
			a.addNumber(name, x)
		}
	case isWord(v):
		if a.words < api.MaxWords {
			a.word[a.words] = hash(name, v)
			a.words++
		}
	case isProse(v):
		a.addNumber(name, float64(len(v)))
	}
}

// addNumber keeps the first number of each name.
func (a *arguments) addNumber(name uint64, x float64) {
	if a.numbers == api.MaxNumbers || x > maxNumber {
		return
	}
	if slices.Contains(a.name[:a.numbers], name) {
		return
	}
	a.name[a.numbers], a.size[a.numbers] = name, uint16(math.Round(api.SizeSteps*math.Log2(1+x)))
	a.numbers++
}
