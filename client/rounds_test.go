package client_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/client"
)

// slowThenHealthy is two gateways. The first takes longer to reject a call than the client would retry.
type slowThenHealthy struct{}

func (slowThenHealthy) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if r.URL.Host == "slow.test" {
		<-time.After(20 * time.Second)
		http.Error(w, `{"code":"unavailable","message":"no leader","not_started":true}`, http.StatusServiceUnavailable)
	}
	return w.Result(), nil
}

func TestEveryGatewayGetsOneAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := client.New([]string{"http://slow.test", "http://healthy.test"},
			client.WithHTTPClient(&http.Client{Transport: slowThenHealthy{}}))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Invoke(t.Context(), client.Invocation{Function: "f"}); err != nil {
			t.Error(err)
		}
	})
}
