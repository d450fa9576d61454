package attached

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/rubato-faas/rubato/api"
)

// observed is what an observer makes of a body.
type observed struct {
	tokens
	cutOff bool
}

// observe reads body at once and byte by byte. Both must give the same result.
func observe(t *testing.T, body string, events, dropUsage bool) (_ observed, out string) {
	var results [2]observed
	var texts [2]string
	for i, r := range []io.Reader{strings.NewReader(body), iotest.OneByteReader(strings.NewReader(body))} {
		o := &observer{
			ReadCloser: io.NopCloser(r), events: events, dropUsage: dropUsage,
			done: func(n tokens, _ bool) { results[i].tokens = n },
		}
		text, err := io.ReadAll(o)
		if results[i].cutOff = errors.Is(err, errUnfinished); err != nil && !results[i].cutOff || o.Close() != nil {
			t.Fatal(err)
		}
		texts[i] = string(text)
	}
	if results[0] != results[1] || texts[0] != texts[1] || !dropUsage && texts[0] != body {
		t.Fatalf("got %+v, %.300q", results, texts)
	}
	return results[0], texts[0]
}

const (
	chunk      = "data: {\"choices\":[{\"delta\":{\"content\":\"a\"},\"finish_reason\":null}]}\r\n\r\n"
	lastChunk  = "data: {\"choices\":[{\"delta\":{},\"finish_reason\":\"stop\"}]}\n\n"
	usageChunk = `data: {"choices":[],"usage":{"prompt_tokens":2,"completion_tokens":5}}` + "\n\n"
	doneChunk  = "data: [DONE]\n\n"
	start      = `data: {"type":"message_start","message":{"usage":{"input_tokens":1,"cache_read_input_tokens":9}}}` + "\n"
)

var bodies = map[string]observed{
	`{"text":"\"usage\":{\"input_tokens\":9}",` + "\n" + `"usage": {"completion_tokens":7}}`: {tokens: tokens{0, 7}},

	`{"usage":{"total_tokens":4},"data":"` + strings.Repeat("a", 3*edgeBytes) + `"}`: {tokens: tokens{4, 0}},

	`{"choices":[{}]}`: {},
	chunk + ": ping\n\n" + chunk + lastChunk + doneChunk: {tokens: tokens{0, 2}},
	chunk + lastChunk + usageChunk:                       {tokens: tokens{2, 5}},
	chunk + chunk:                                        {tokens{0, 2}, true},
	chunk + `data: {"error":{"message":"failed"}}`:       {tokens: tokens{0, 1}},
	start + `data: {"type":"content_block_delta"}`:       {tokens{10, 1}, true},

	lastChunk + `data:{"usage":null,"timings":{"cache_n":1,"prompt_n":1,"predicted_n":3}}`: {tokens: tokens{2, 3}},
	`data: {"type":"response.incomplete","response":{"usage":{"output_tokens":3}}}`:        {tokens: tokens{0, 3}},
}

func TestResponsesAreObserved(t *testing.T) {
	for body, want := range bodies {
		if got, _ := observe(t, body, strings.HasPrefix(body, "data:"), false); got != want {
			t.Errorf("%.200q: got %+v, want %+v", body, got, want)
		}
	}
	if got, out := observe(t, chunk+lastChunk+usageChunk+doneChunk, true, true); out != chunk+lastChunk+doneChunk ||
		got.input != 2 {
		t.Errorf("with added usage: %+v, %q", got, out)
	}
}

func FuzzObserver(f *testing.F) {
	for body := range bodies {
		f.Add(body, true, false)
	}
	f.Fuzz(func(t *testing.T, body string, events, dropUsage bool) { observe(t, body, events, dropUsage) })
}

var allEdits = edits{model: `Own"Name`, noStore: true, usage: true}

var edited = map[string]string{
	`{ "model" : "a", "x": {"model": 1.0} }`: `{ "model" : "Own\"Name", "x": {"model": 1.0},"store":false }`,
	`{"store":true,"STORE":1,"stream":true}`: `{"store":false,"STORE":false,"stream":true,` +
		`"stream_options":{"include_usage":true}}`,
	`{"stream":true,"stream_options":null}`: `{"stream":true,"stream_options":null,"store":false}`,
	`{"model":"a",`:                         `{"model":"a",`,
}

func TestRequestsAreEdited(t *testing.T) {
	for body, want := range edited {
		if got, added := allEdits.apply([]byte(body)); string(got) != want || added != strings.Contains(want, "usage") {
			t.Errorf("%s: got %s, %v; want %s", body, got, added, want)
		}
	}
}

// Edits change nothing but their keys.
func FuzzEdits(f *testing.F) {
	for body := range edited {
		f.Add([]byte(body))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		out, _ := allEdits.apply(body)
		var before, after map[string]json.RawMessage
		if json.Unmarshal(body, &before) != nil || len(before) == 0 {
			return
		}
		if err := json.Unmarshal(out, &after); err != nil || string(after["store"]) != "false" {
			t.Fatalf("%s: %v", out, err)
		}
		isEdited := func(key string, _ json.RawMessage) bool {
			return key == "model" || key == "stream_options" || strings.EqualFold(key, "store")
		}
		maps.DeleteFunc(before, isEdited)
		if maps.DeleteFunc(after, isEdited); !reflect.DeepEqual(before, after) {
			t.Errorf("got %s", out)
		}
	})
}

func TestUsageIsBounded(t *testing.T) {
	var all []api.ModelUsage
	for i := range maxUsage + 10 {
		all = addUsage(addUsage(all, fmt.Sprint("t", i), "m", tokens{1, 2}), "t0", "m", tokens{-5, 1})
	}
	want := []api.ModelUsage{
		{Tenant: otherUsage, Model: otherUsage, InputTokens: 10, OutputTokens: 20},
		{Tenant: "t0", Model: "m", InputTokens: 1, OutputTokens: 2 + maxUsage + 10},
	}
	if len(all) != maxUsage+1 || !reflect.DeepEqual(all[:2], want) {
		t.Errorf("%d entries: %+v", len(all), all[:2])
	}
}
