package prompt

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

const (
	system = `{"role":"system","content":"12345678"}`
	user   = `{"content":"123","role":"user"}`
)

var accepted = map[string]Request{
	`{"model":"m"}`: {Model: "m"},
	` {"m\u006fdel": "a\/b", "x": {"model": "c", "x": 1, "x": 2}} `: {Model: "a/b"},
	`{"model":"m","messages":[` + system + `,` + user + `,{"role":"assistant","content":"1"},` + user + `]}`: {
		Model: "m", TextBytes: 10 + 5 + 3 + 5,
	},
	`{"model":"m","messages":[1,{"content":[{"text":"123"},{"image_url":{"url":"data:AAAA"}}]}]}`: {
		Model: "m", TextBytes: 1 + 5,
	},
	`{"model":"m","prompt":"` + strings.Repeat("a", 998) + `","max_tokens":7}`: {
		Model: "m", TextBytes: 1000, MaxTokens: 7,
	},
	`{"model":"m","instructions":"1","max_output_tokens":7,"stream":true,"background":false,"conversation":null}`: {
		Model: "m", TextBytes: 3, MaxTokens: 7, Stream: true,
	},
	`{"model":"m","input":["1","2"]}`:                           {Model: "m", TextBytes: 6},
	`{"model":"m","max_completion_tokens":9,"max_tokens":7}`:    {Model: "m", MaxTokens: 9},
	`{"model":"m","max_tokens":7,"max_completion_tokens":9}`:    {Model: "m", MaxTokens: 9},
	`{"model":"m","max_tokens":7,"max_completion_tokens":null}`: {Model: "m", MaxTokens: 7},
	`{"model":"m","max_tokens":-1,"messages":"hello"}`:          {Model: "m"},
}

var rejected = map[string]string{
	``:                                "want a JSON object",
	`["model"]`:                       "want a JSON object",
	`{}`:                              `no "model"`,
	`{"model":null}`:                  "want a string",
	`{"model":"a\nb"}`:                "bytes of text",
	`{"model":"a","model":"b"}`:       "once",
	`{"model":"a","MODEL":"b"}`:       "once",
	`{"model":"","\u004dodel":"b"}`:   "once",
	`{"Model":"a"}`:                   "lower case",
	`{"model":"a","background":true}`: "not stored",
	`{"Previous_Response_ID":"resp"}`: "not stored",
	`{"model":"a"}{"model":"b"}`:      "data after",
	`{"model":"a","messages":[{"a":`:  "not JSON at byte",
	`{"model":"a","input":[1,]}`:      "not JSON at byte",
	`{"model":"a","input":` + strings.Repeat("[", 20000): "max depth",
}

func TestParse(t *testing.T) {
	t.Parallel()
	for body, want := range accepted {
		got, err := Parse(api.PathResponses, []byte(body))
		if got.Conversation = ""; err != nil || got != want {
			t.Errorf("%.200s: got %+v, %v; want %+v", body, got, err, want)
		}
	}
	for body, want := range rejected {
		_, err := Parse(api.PathResponses, []byte(body))
		if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), want) || len(err.Error()) > 200 {
			t.Errorf("%.200s: got %.300v, want %q", body, err, want)
		}
	}
}

// Each row is one conversation.
func TestConversations(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("a", prefixBytes)
	seen := map[string]bool{"": true}
	for _, c := range []struct {
		path  string
		turns []string
	}{
		{api.PathChat, []string{`"messages":[` + system + `,` + user + `]`, `"messages":[` + system + `,` + user + `,1]`}},
		{api.PathChat, []string{`"messages":[` + user + `]`}},
		{api.PathCompletions, []string{`"prompt":"` + long + `b"`, `"prompt":"` + long + `c"`}},
		{api.PathMessages, []string{
			`"system":"1","messages":[{"role":"user","content":[{"type":"text","text":"x","cache_control":{"ttl":"1h"}}]}]`,
			`"messages":[{"role":"user","content":"x"},` + user + `],"system":"2"`,
		}},
		{api.PathResponses, []string{
			`"input":"y"`, `"input":[{"type":"message","role":"user","content":"y"},` + user + `]`,
		}},
		{api.PathResponses, []string{`"prompt_cache_key":"k","input":"y"`, `"input":"z","prompt_cache_key":"k"`}},
	} {
		var keys []string
		for _, turn := range c.turns {
			r, err := Parse(c.path, []byte(`{"model":"m",`+turn+`}`))
			if keys = append(keys, r.Conversation); err != nil || seen[r.Conversation] || r.Conversation != keys[0] {
				t.Errorf("%s: keys %q, %v", turn, keys, err)
			}
		}
		seen[keys[0]] = true
	}
}

// Servers that ignore the case of keys, and those that do not, read the model that Parse has.
func FuzzParse(f *testing.F) {
	for body := range accepted {
		f.Add([]byte(body))
	}
	for body := range rejected {
		f.Add([]byte(body))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		before := bytes.Clone(body)
		got, err := Parse(api.PathResponses, body)
		if !bytes.Equal(body, before) {
			t.Fatal("the body was changed")
		}
		if err != nil {
			return
		}
		var anyCase struct{ Model string }
		var exact map[string]json.RawMessage
		var model string
		err = errors.Join(json.Unmarshal(body, &anyCase), json.Unmarshal(body, &exact))
		if err = errors.Join(err, json.Unmarshal(exact["model"], &model)); err != nil || anyCase.Model != got.Model ||
			model != got.Model || got.TextBytes > len(body) {
			t.Errorf("got %+v; servers read %q and %q: %v", got, anyCase.Model, model, err)
		}
	})
}

func BenchmarkParse(b *testing.B) {
	message := `{"role":"user","content":"` + strings.Repeat("word ", 200) + `"}`
	body := []byte(`{"model":"m","messages":[` + strings.Repeat(message+",", 1000) + message + `]}`)
	b.SetBytes(int64(len(body)))
	b.ReportAllocs()
	for b.Loop() {
		if _, err := Parse(api.PathResponses, body); err != nil {
			b.Fatal(err)
		}
	}
}
