package httpstatus

import (
	"encoding/json"
	"strings"
	"testing"
)

var results = map[string]int{
	`{"statusCode":500}`:                                                500,
	"\n{ \"statusCode\" :\t\"503\" }":                                   503,
	`{"body":"` + strings.Repeat("x", 1000) + `","statusCode":502}`:     502,
	`{"upstream":{"statusCode":503},"statusCode":201}`:                  201,
	`{"upstream":{"statusCode":503}}`:                                   OK,
	`{"body":"{\"statusCode\":500}"}`:                                   OK,
	`{"kind":"statusCode","code":500}`:                                  OK,
	`[{"statusCode":500}]`:                                              OK,
	`{"statusCode":5001}`:                                               OK,
	`{"statusCode":null}`:                                               OK,
	`{"statusCode":`:                                                    OK,
	`{"headers":{},"statusCode":404}` + "\x00\x00\x00\x00streamed body": 404,
	"{\"body\":\"\xff\",\"statusCode\":500}":                            500,
	"":                                                                  OK,
}

func TestOfResult(t *testing.T) {
	for result, want := range results {
		if got := OfResult([]byte(result)); got != want {
			t.Errorf("%.60q has the status %d, want %d", result, got, want)
		}
	}
}

// Whatever a handler returns as its body and headers, only its own status counts.
func FuzzOfResult(f *testing.F) {
	for result := range results {
		f.Add(result)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if status := OfResult([]byte(text)); status < OK || status > last {
			t.Errorf("the status is %d", status)
		}
		headers := map[string]any{text: text, "statusCode": 404}
		result, err := json.Marshal(map[string]any{"body": text, "headers": headers, "statusCode": 500})
		if status := OfResult(result); err != nil || status != 500 {
			t.Errorf("%s has the status %d, %v", result, status, err)
		}
	})
}
