package gateway

import (
	"errors"
	"fmt"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/testkit/logtest"
)

// Programs that repeat their requests for some seconds give up at once if the site has no link to the hub.
func TestNoLinkIsNotWorthAWait(t *testing.T) {
	wait := func(err error) int {
		w := httptest.NewRecorder()
		writeError(w, "id", err)
		s, aerr := strconv.Atoi(w.Header().Get("Retry-After"))
		if w.Code != 503 || aerr != nil {
			t.Errorf("%v: status %d, %v", err, w.Code, aerr)
		}
		return s
	}
	if short, long := wait(api.ErrUnavailable), wait(fmt.Errorf("deploy: %w", api.ErrCutOff)); short > 2 || long < 20 {
		t.Errorf("try again after %d s, without a link after %d s", short, long)
	}
}

func TestCausesGoToTheLogOnly(t *testing.T) {
	d := newFixture(t, "on")
	deps := d.deps()
	log, lines := logtest.New()
	deps.Log = log
	d.serve(t, deps)
	cause := errors.New("nats: slow consumer")
	for _, c := range []struct {
		err    error
		status int
		want   string
	}{
		{api.Hide(errors.Join(api.ErrOverloaded, cause), "the store is busy"), 429, "the store is busy"},
		{cause, 500, internalError},
	} {
		d.z.AsyncErr = c.err
		w := d.do("POST", "/v1/functions/f/invoke", acmeToken, "", "Prefer: respond-async")
		if d.want(w, c.status, c.want); strings.Contains(w.Body.String(), "nats") || len(lines) != 1 {
			t.Fatalf("response %s, and %d lines in the log", w.Body, len(lines))
		}
		line := <-lines
		if !strings.Contains(line, cause.Error()) || !strings.Contains(line, w.Header().Get("X-Request-Id")) {
			t.Errorf("the log has %s, want the cause and the request's ID", line)
		}
	}
}
