package gateway

import (
	"context"
	"net/http"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func TestAnswersThatGoOn(t *testing.T) {
	for _, c := range []struct {
		name string
		rest []wire.Chunk
		want string
		cut  bool
	}{
		{"to the end", []wire.Chunk{{Data: []byte("b")}, {}, {Data: []byte("c")}, {End: true}}, "abc", false},
		{"the function fails", []wire.Chunk{{Data: []byte("b")}, {End: true, Err: "no"}}, "ab", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newFixture(t, "off")
			d.z.Chunks = c.rest
			d.z.Respond = func(_ context.Context, inv *api.Invocation) *wire.Response {
				result := `{"statusCode":200,"headers":{"content-type":"text/plain"}}` + api.StreamSeparator + "a"
				return &wire.Response{ID: inv.ID, Result: []byte(result), Streams: inv.Streams}
			}
			defer func() {
				if p := recover(); (p == http.ErrAbortHandler) != c.cut { // it closes the connection
					t.Errorf("ended with %v", p)
				}
			}()
			d.want(d.do("GET", "/function/f/", "", ""), 200, c.want)
		})
	}
}
