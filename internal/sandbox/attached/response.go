package attached

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
)

const (
	// maxLineBytes limits a line of an event stream that is inspected. A stream with a longer one counts as complete.
	maxLineBytes = 4 << 20
	// edgeBytes is how much of each end of a JSON response is searched for its token counts.
	edgeBytes = 16 << 10
)

// errUnfinished replaces io.EOF. Ollama closes a stream in good order when the model's process dies.
var errUnfinished = errors.New("the stream has ended without its final event")

// finalEvents are the types of events that end a stream of /v1/responses or /v1/messages.
var finalEvents = []string{"response.completed", "response.incomplete", "response.failed", "message_stop", "error"}

// observer is the body of a successful response. It counts the tokens, and fails a stream that is cut off.
type observer struct {
	io.ReadCloser
	events    bool // the body is an event stream, and not one document
	dropUsage bool // the caller does not expect a chunk that has only token counts
	// done is called once, at the end or by Close. whole says that the response was complete.
	done func(t tokens, whole bool)

	// Only Read uses these.
	out bytes.Buffer // for the next Read
	err error        // after out

	mu       sync.Mutex
	held     []byte // an incomplete line, or the beginning and the end of a document
	dropped  bool   // the last line was dropped, so its empty line is too
	finished bool   // the stream has had its final event
	reported tokens // by the server
	chunks   int    // with output; servers send about one for each token
}

func (o *observer) Read(p []byte) (int, error) {
	for o.out.Len() == 0 && o.err == nil {
		n, err := o.ReadCloser.Read(p)
		o.err = o.add(p[:n], err)
	}
	if o.out.Len() > 0 {
		return o.out.Read(p)
	}
	return 0, o.err
}

func (o *observer) Close() error {
	o.mu.Lock()
	o.reportLocked(false)
	o.mu.Unlock()
	return o.ReadCloser.Close()
}

// add takes the result of a read, and returns the error for the reader.
func (o *observer) add(data []byte, err error) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.events {
		o.addLinesLocked(data, err != nil)
	} else {
		o.out.Write(data)
		if o.held = append(o.held, data...); len(o.held) > 2*edgeBytes {
			o.held = slices.Delete(o.held, edgeBytes, len(o.held)-edgeBytes)
		}
	}
	switch {
	case !errors.Is(err, io.EOF):
		return err
	case !o.events:
		o.reported = usageIn(o.held)
	case !o.finished:
		return errUnfinished
	}
	o.reportLocked(true)
	return err
}

func (o *observer) reportLocked(whole bool) {
	if o.done != nil {
		o.done(tokens{o.reported.input, cmp.Or(o.reported.output, o.chunks)}, whole)
		o.done = nil
	}
}

func (o *observer) addLinesLocked(data []byte, last bool) {
	end := bytes.LastIndexByte(data, '\n') + 1
	if end > 0 {
		end += len(o.held)
	}
	o.held = append(o.held, data...)
	if tooLong := len(o.held)-end > maxLineBytes; tooLong || last {
		end, o.finished = len(o.held), o.finished || tooLong
	}
	for line := range bytes.Lines(o.held[:end]) {
		blank := len(bytes.TrimSpace(line)) == 0
		if drop := o.inspectLocked(line); drop || blank && o.dropped {
			o.dropped = drop
		} else {
			o.dropped = false
			o.out.Write(line)
		}
	}
	o.held = slices.Delete(o.held, 0, end)
}

// inspectLocked reads a line of an event stream, in any of the protocols.
func (o *observer) inspectLocked(line []byte) (drop bool) {
	data, ok := bytes.CutPrefix(line, []byte("data:"))
	if !ok {
		return false
	}
	var event struct {
		Type              string
		Error             any
		Usage             usage
		Message, Response struct{ Usage usage }
		Timings           struct { // llama.cpp
			Cached int `json:"cache_n"`
			Input  int `json:"prompt_n"`
			Output int `json:"predicted_n"`
		}
		Choices []struct {
			FinishReason string `json:"finish_reason"`
		}
	}
	_ = json.Unmarshal(data, &event) // it skips fields of other types, and the caller gets the line in any case
	timings := usage{Input: event.Timings.Input, CacheRead: event.Timings.Cached, Output: event.Timings.Output}
	for _, u := range []usage{timings, event.Message.Usage, event.Response.Usage, event.Usage} {
		t := u.tokens()
		o.reported = tokens{cmp.Or(t.input, o.reported.input), cmp.Or(t.output, o.reported.output)}
	}
	switch hasChoice := len(event.Choices) > 0; {
	case hasChoice && event.Choices[0].FinishReason != "", string(bytes.TrimSpace(data)) == "[DONE]",
		event.Error != nil, slices.Contains(finalEvents, event.Type):
		o.finished = true
	case hasChoice, event.Type == "content_block_delta", strings.HasSuffix(event.Type, ".delta"):
		o.chunks++
	default:
		return o.dropUsage && event.Usage != usage{}
	}
	return false
}

// usage has the token counts of all protocols.
type usage struct {
	Prompt     int `json:"prompt_tokens"`
	Completion int `json:"completion_tokens"`
	Input      int `json:"input_tokens"`
	Output     int `json:"output_tokens"`
	Total      int `json:"total_tokens"`
	// Anthropic's Input lacks these.
	CacheRead  int `json:"cache_read_input_tokens"`
	CacheWrite int `json:"cache_creation_input_tokens"`
}

func (u usage) tokens() tokens {
	output := cmp.Or(u.Completion, u.Output)
	return tokens{cmp.Or(u.Prompt, u.Input+u.CacheRead+u.CacheWrite, max(u.Total-output, 0)), output}
}

// usageIn finds the token counts in parts of a JSON document. Their key cannot be inside a string, whose quotes are
// escaped.
func usageIn(text []byte) tokens {
	const key = `"usage":`
	var u usage
	if i := bytes.LastIndex(text, []byte(key)); i >= 0 {
		_ = json.NewDecoder(bytes.NewReader(text[i+len(key):])).Decode(&u) // otherwise the call does not count
	}
	return u.tokens()
}
