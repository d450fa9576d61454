// Package s3hint finds the S3 objects that a request names, so that its call can be placed where they are cached. It
// guesses, and never fails: a wrong or missing hint only costs time. The gateway calls it, from any goroutine.
package s3hint

import (
	"bytes"
	"net/url"
	"slices"
	"strings"

	"encoding/json/jsontext"

	"github.com/rubato-faas/rubato/api"
)

// Limits of the search. What lies beyond them is ignored.
const (
	maxBodyBytes = 64 << 10
	maxDepth     = 32
	// maxWrappers is how often JSON may be wrapped in a string: an S3 event in an SNS message in an SQS message. So
	// a byte is read at most three times.
	maxWrappers = 2
	// The longest names that S3 allows.
	maxBucketBytes = 255
	maxKeyBytes    = 1024
)

// Object is an object as a request to the store names it: decoded, and not normalized.
type Object struct {
	Bucket, Key string
	Bytes       int64 // 0 if it is not known
}

// List has up to api.MaxInputs different objects, in the order in which they were added.
type List []Object

// Add adds an object, unless the list has it or is full, or its name is impossible.
func (l *List) Add(o Object) {
	if o.Bucket == "" || len(o.Bucket) > maxBucketBytes || o.Key == "" || len(o.Key) > maxKeyBytes {
		return
	}
	if i := slices.IndexFunc(*l, func(x Object) bool { return x.Bucket == o.Bucket && x.Key == o.Key }); i >= 0 {
		(*l)[i].Bytes = max((*l)[i].Bytes, o.Bytes)
	} else if len(*l) < api.MaxInputs {
		*l = append(*l, o)
	}
}

// ParseURL reads s3://BUCKET/KEY. As in AWS' tools, the key is literal. ok is false if s has another scheme.
func ParseURL(s string) (o Object, ok bool) {
	scheme, rest, ok := strings.Cut(s[:min(len(s), maxBucketBytes+maxKeyBytes+8)], "://")
	if !ok || !strings.EqualFold(scheme, "s3") && !strings.EqualFold(scheme, "s3a") {
		return Object{}, false
	}
	o.Bucket, o.Key, _ = strings.Cut(rest, "/")
	return o, true
}

// AddBody adds the objects that the beginning of a body names. The body is JSON, or one URL.
func (l *List) AddBody(body []byte) {
	body = bytes.TrimSpace(bytes.TrimPrefix(body[:min(len(body), maxBodyBytes)], []byte("\uFEFF")))
	if len(body) > 0 && body[0]|0x20 == 's' {
		l.addURL(string(body))
	} else {
		l.addJSON(body, 0)
	}
}

// AddQuery adds the objects that a URL's query names, like the members of a JSON object.
func (l *List) AddQuery(query string) {
	var s siblings
	for pair := range strings.SplitSeq(query[:min(len(query), maxBodyBytes)], "&") {
		name, encoded, _ := strings.Cut(pair, "=")
		if text, err := url.QueryUnescape(encoded); err == nil {
			if r := roleOf(name); r != roleOutput && !l.addURL(text) {
				s.note(r, text)
			}
		}
	}
	l.addSiblings(&s)
}

// addURL reports whether text is an S3 URL.
func (l *List) addURL(text string) bool {
	o, ok := ParseURL(text)
	if ok && !strings.HasSuffix(o.Key, "/") { // a prefix, not an object
		l.Add(o)
	}
	return ok
}

// siblings is what the members of one JSON object say about S3 objects.
type siblings struct {
	bucket string
	keys   []string
	// name and bytes are its own "name" and "size". They count only if it is the bucket or the object of an event.
	name  string
	bytes int64
	// event has the encoded key and the size of an event's object.
	event Object
	// removal: it is the event of a deletion, so there is nothing to read.
	removal bool
}

// note takes the text of a member.
func (s *siblings) note(r role, text string) {
	switch {
	case r == roleBucket:
		s.bucket = text
	case r == roleKey && len(s.keys) < api.MaxInputs:
		s.keys = append(s.keys, text)
	case r == roleName:
		s.name = text
	case r == roleEventName:
		s.removal = strings.Contains(text, "ObjectRemoved") || text == "Object Deleted"
	}
}

func (l *List) addSiblings(s *siblings) {
	if key, err := url.QueryUnescape(s.event.Key); err == nil {
		l.Add(Object{s.bucket, key, s.event.Bytes})
	}
	for _, key := range s.keys {
		l.Add(Object{Bucket: s.bucket, Key: key})
	}
}

// scanner walks a JSON document. It stops at the first error, such as the end of a truncated body.
type scanner struct {
	*List
	dec      *jsontext.Decoder
	wrappers int // strings around the document
	stopped  bool
}

func (l *List) addJSON(doc []byte, wrappers int) {
	// A bytes.Buffer is read in place.
	dec := jsontext.NewDecoder(bytes.NewBuffer(doc),
		jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	(&scanner{List: l, dec: dec, wrappers: wrappers}).value(roleNone, &siblings{})
}

// next returns the next token, or an invalid one after an error.
func (s *scanner) next() (t jsontext.Token) {
	if !s.stopped {
		var err error
		t, err = s.dec.ReadToken()
		s.stopped = err != nil
	}
	return t
}

// more reports whether the current array or object has another element. If not, it moves past the end.
func (s *scanner) more() bool {
	if k := s.dec.PeekKind(); k == ']' || k == '}' {
		s.next()
		return false
	}
	return !s.stopped
}

// value reads the value of a member with role r, or an element of it, and notes it in the object that has the member.
func (s *scanner) value(r role, in *siblings) {
	if r == roleOutput || s.dec.StackDepth() > maxDepth {
		s.stopped = s.stopped || s.dec.SkipValue() != nil
		return
	}
	switch t := s.next(); t.Kind() {
	case '[':
		for s.more() {
			s.value(r, in)
		}
	case '{':
		switch child := s.object(); {
		case r == roleBucket:
			in.bucket = child.name
		case r == roleKey && len(child.keys) > 0:
			in.event = Object{Key: child.keys[0], Bytes: child.bytes}
		}
	case '0':
		if r == roleSize {
			size, _ := t.Int() // a fraction is truncated and an overflow saturates, which is enough for a hint
			in.bytes = max(size, 0)
		}
	case '"':
		switch text := t.String(); {
		case s.addURL(text):
		case r == roleNone && strings.HasPrefix(text, "{") && s.wrappers < maxWrappers:
			s.addJSON([]byte(text), s.wrappers+1)
		default:
			in.note(r, text)
		}
	}
}

// object reads the members of an object, after its opening brace.
func (s *scanner) object() (members siblings) {
	before := len(*s.List)
	for s.more() {
		if name := s.next(); !s.stopped {
			s.value(roleOf(name.String()), &members)
		}
	}
	if s.addSiblings(&members); members.removal {
		*s.List = (*s.List)[:before]
	}
	return members
}
