package orders

import (
	"strings"
	"testing"
)

func TestRoutes(t *testing.T) {
	for path, want := range map[string]Response{
		"/orders/7": {200, `{"id":7,"cents":`}, "/report": {200, `{"orders":200000,"median_cents":`},
		"/orders/200000": {404, `{"error"`}, "7": {404, `{"error"`},
	} {
		got, err := Handle(t.Context(), Request{path})
		if err != nil || got.StatusCode != want.StatusCode || !strings.HasPrefix(got.Body, want.Body) {
			t.Errorf("%s: %+v, %v", path, got, err)
		}
	}
}
