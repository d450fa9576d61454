package daemons_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/daemons"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/testkit/openapitest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// Calls at the leader's gateway are still listed after its failure, and only for their tenant and for operators.
func TestFailedCallsOutliveTheLeader(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	const stranger = "stranger-token-0123456789"
	o := daemons.DefaultOptions(t.TempDir(), slog.New(slog.DiscardHandler))
	o.Zones, o.Nodes, o.Coordinators = o.Zones[:1], 1, 1
	o.Zone.Gateway.Tokens = []gateway.Token{
		{Token: tenantToken, Tenant: "acme"}, {Token: operatorToken, Tenant: "ops", Operator: true},
		{Token: stranger, Tenant: "stranger"},
	}
	cl := startCluster(ctx, t, o)
	leader := cl.Leader("edge")
	c := &specClient{
		t: t, ctx: ctx, url: "http://" + leader.Addr, ops: openapitest.Load(t, openAPIFile).Operations(),
		succeeded: map[string]bool{},
	}
	c.deployments()
	c.do(200, "invoke", "sleep", `{"ms": 1}`)
	c.do(502, "invoke", "sleep", `{"ms": "long"}`)
	c.do(404, "invoke", "private-name", "")
	standby := slices.IndexFunc(cl.GatewayURLs(), func(url string) bool { return url != c.url })
	c.await("searchCalls", "?status=rejected", "private-name")
	c.url = cl.GatewayURLs()[standby]
	c.await("getActivity", "", `"rejected":1`)
	leader.Daemon.Kill()

	list := func(token string) (rows []string) {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.url+"/v1/activity/calls", nil)
		must(t, err)
		req.Header.Set("Authorization", "Bearer "+token)
		var got admin.CallList
		polltest.Until(t, "a new leader lists the calls", func() bool {
			resp, err := http.DefaultClient.Do(req)
			must(t, err)
			must(t, json.NewDecoder(resp.Body).Decode(&got))
			must(t, resp.Body.Close())
			return resp.StatusCode == http.StatusOK
		})
		for _, call := range got.Calls.Calls {
			rows = append(rows, fmt.Sprint(call.Status, " ", call.Function, " ",
				call.Error != "" || strings.Contains(call.Message, "private-name")))
		}
		slices.Sort(rows)
		return rows
	}
	for token, want := range map[string]string{
		tenantToken: "[failed acme/sleep true rejected  true]", operatorToken: "[failed acme/sleep false rejected  false]",
		stranger: "[]",
	} {
		if got := fmt.Sprint(list(token)); got != want {
			t.Errorf("%s sees %s, want %s", token, got, want)
		}
	}
}
