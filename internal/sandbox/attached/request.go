package attached

import (
	"bytes"
	"encoding/json"
	"strings"

	"encoding/json/jsontext"
)

// edits are the changes to the body of a request. All other bytes stay as they are.
type edits struct {
	model   string // the server's name of the model; empty keeps the caller's
	noStore bool   // tenants share the server, so it must not store the response
	usage   bool   // a stream asks for token counts, unless the caller has its own stream_options
}

// apply returns the new body, and whether it has asked for token counts that the caller does not expect. A body that is
// no JSON object stays as it is, for the server to reject.
func (e edits) apply(body []byte) (_ []byte, addedUsage bool) {
	dec := jsontext.NewDecoder(bytes.NewBuffer(body), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	if t, err := dec.ReadToken(); e == (edits{}) || err != nil || t.Kind() != '{' || dec.PeekKind() == '}' {
		return body, false
	}
	out, copied := make([]byte, 0, len(body)+len(e.model)+64), 0
	// replace copies the body up to the decoder's position, with text instead of the last n bytes.
	replace := func(n int, text string) {
		end := int(dec.InputOffset())
		out, copied = append(append(out, body[copied:end-n]...), text...), end
	}
	streams, hasStore := false, false
	for dec.PeekKind() != '}' {
		token, err := dec.ReadToken()
		if err != nil {
			return body, false
		}
		name := token.String()
		value, err := dec.ReadValue()
		switch { // servers written in Go ignore the case of keys
		case err != nil:
			return body, false
		case name == "model" && e.model != "":
			quoted, _ := json.Marshal(e.model) // a string cannot fail
			replace(len(value), string(quoted))
		case strings.EqualFold(name, "store") && e.noStore:
			hasStore = hasStore || name == "store"
			replace(len(value), "false")
		case name == "stream":
			streams = value.Kind() == 't'
		case strings.EqualFold(name, "stream_options"):
			e.usage = false
		}
	}
	if e.noStore && !hasStore {
		replace(0, `,"store":false`)
	}
	if addedUsage = e.usage && streams; addedUsage {
		replace(0, `,"stream_options":{"include_usage":true}`)
	}
	return append(out, body[copied:]...), addedUsage
}
