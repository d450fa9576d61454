// Package prompt reads what scheduling needs from a request to a model, in one pass and without changing it. It checks
// only what decides which model runs, and what would share state between tenants; the model server validates the rest.
// The gateway calls it, from any goroutine. Lengths are bytes of JSON.
package prompt

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"

	"encoding/json/jsontext"

	"github.com/rubato-faas/rubato/api"
)

// prefixBytes is how much of a plain prompt identifies its conversation.
const prefixBytes = 256

// Request is the summary of a body.
type Request struct {
	Model string
	// TextBytes is the length of the strings in the prompt: messages, tools and input, without attachments.
	TextBytes int
	// MaxTokens limits the output; 0 if the request does not.
	MaxTokens float64
	// Conversation is equal in requests that can share a prompt cache: a hash of the caller's prompt_cache_key, of the
	// text of the messages up to the user's first one, or of the start of a plain prompt. It is empty for embeddings.
	Conversation string
	// Stream says that the caller expects server-sent events.
	Stream bool
}

// Parse reads the body of a request to one of api.ModelPaths. Its errors wrap api.ErrInvalid.
func Parse(path string, body []byte) (Request, error) {
	// A bytes.Buffer is read in place. Servers decide about other duplicates, and about broken text.
	p := parser{responses: path == api.PathResponses, dec: jsontext.NewDecoder(bytes.NewBuffer(body),
		jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))}
	if p.dec.PeekKind() != '{' {
		return Request{}, fmt.Errorf(`%w: body: want a JSON object, like {"model": "llama3.2", ...}`, api.ErrInvalid)
	}
	err := p.object(p.field)
	if err == nil {
		if _, end := p.dec.ReadToken(); !errors.Is(end, io.EOF) {
			err = errors.New("data after the JSON object")
		}
	}
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok { // its text has a path of any length
		err = fmt.Errorf("not JSON at byte %d: %w", syntax.ByteOffset, syntax.Err)
	}
	if err == nil && p.Model == "" {
		err = errors.New(`no "model" (GET /v1/models lists them)`)
	}
	if err != nil {
		return Request{}, fmt.Errorf("%w: body: %w", api.ErrInvalid, err)
	}
	if p.cacheKey != nil {
		p.opening = p.cacheKey
	}
	if len(p.opening) > 0 {
		p.Conversation = strconv.FormatUint(api.Hash(string(p.opening)), 16)
	}
	return p.Request, api.CheckModel(p.Model)
}

type parser struct {
	Request
	dec       *jsontext.Decoder
	responses bool // the path is api.PathResponses
	hasModel  bool
	// opening is the start of the conversation. text adds to it, until it has openingLimit bytes.
	opening, cacheKey []byte
	openingLimit      int
}

// object calls field for each member of the next value, which is an object. field reads the member's value.
func (p *parser) object(field func(name string) error) error {
	_, err := p.dec.ReadToken()
	for err == nil {
		var name jsontext.Token
		if name, err = p.dec.ReadToken(); err != nil || name.Kind() == '}' {
			break
		}
		err = field(name.String())
	}
	return err
}

// array is the same for an array.
func (p *parser) array(element func() error) error {
	_, err := p.dec.ReadToken()
	for err == nil && p.dec.PeekKind() != ']' {
		err = element()
	}
	if err == nil {
		_, err = p.dec.ReadToken()
	}
	return err
}

var (
	// textKeys are the parts of a prompt that do not identify its conversation. Agents vary their system prompts.
	textKeys = []string{"input", "suffix", "tools", "system", "instructions", "query", "documents", "texts"}
	// statefulKeys need a server that stores responses.
	statefulKeys = []string{"previous_response_id", "conversation", "background"}
)

// field reads a member of the request.
func (p *parser) field(name string) error {
	switch {
	case strings.EqualFold(name, "model"):
		return p.model(name)
	case p.responses && slices.ContainsFunc(statefulKeys, func(k string) bool { return strings.EqualFold(name, k) }):
		return p.stateful(name)
	case (name == "messages" || name == "input" && p.responses) && p.dec.PeekKind() == '[':
		return p.messages()
	case name == "prompt", name == "input" && p.responses:
		p.openingLimit = prefixBytes
		defer func() { p.openingLimit = 0 }()
		return p.text()
	case slices.Contains(textKeys, name):
		return p.text()
	case name == "prompt_cache_key" && p.dec.PeekKind() == '"':
		v, err := p.dec.ReadValue()
		p.cacheKey = bytes.Clone(v)
		return err
	case name == "stream":
		p.Stream = p.dec.PeekKind() == 't'
	case name == "max_completion_tokens" || name == "max_output_tokens" || name == "max_tokens" && p.MaxTokens == 0:
		v, err := p.dec.ReadValue()
		if n, wrong := strconv.ParseFloat(string(v), 64); wrong == nil && n > 0 {
			p.MaxTokens = n
		}
		return err
	}
	return p.dec.SkipValue()
}

// model reads the model's name. Servers written in Go ignore the case of keys, others do not, and not all take the last
// of two. So only one spelling, once, is sure to be the model that runs.
func (p *parser) model(name string) error {
	if p.hasModel || name != "model" {
		return fmt.Errorf(`key %q: want "model" once, in lower case`, name)
	}
	p.hasModel = true
	t, err := p.dec.ReadToken()
	if err != nil {
		return err
	}
	if t.Kind() != '"' {
		return errors.New(`"model": want a string`)
	}
	p.Model = t.String()
	return nil
}

// stateful rejects one of statefulKeys, unless it is unset.
func (p *parser) stateful(name string) error {
	v, err := p.dec.ReadValue()
	if err != nil || slices.Contains([]string{"null", "false", `""`}, string(v)) {
		return err
	}
	return fmt.Errorf(`%q is not supported, since responses are not stored: send the whole conversation in "input"`, name)
}

func (p *parser) messages() error {
	hasUser := false
	defer func() { p.openingLimit = 0 }()
	return p.array(func() error {
		if p.openingLimit = math.MaxInt; hasUser {
			p.openingLimit = 0
		}
		if hasUser || p.dec.PeekKind() != '{' {
			return p.text()
		}
		return p.object(func(name string) error {
			if name != "role" || p.dec.PeekKind() != '"' {
				return p.member(name)
			}
			role, err := p.dec.ReadToken()
			hasUser = err == nil && role.String() == "user"
			return err
		})
	})
}

// text adds the next value to TextBytes. The decoder limits the depth.
func (p *parser) text() error {
	switch p.dec.PeekKind() {
	case '{':
		return p.object(p.member)
	case '[':
		return p.array(p.text)
	}
	v, err := p.dec.ReadValue()
	p.TextBytes += len(v) // a number is a token's id, about as long as its text
	p.opening = append(p.opening, v[:min(len(v), max(p.openingLimit-len(p.opening), 0))]...)
	return err
}

// member skips what is not text of the prompt. The size of an attachment says little about the work for it.
// Agents move cache_control from turn to turn, and turn a string into a list of typed blocks for it.
func (p *parser) member(name string) error {
	switch name {
	case "role", "type", "cache_control", "image_url", "input_audio", "video_url", "file", "file_data", "source",
		"signature", "encrypted_content":
		return p.dec.SkipValue()
	}
	return p.text()
}
