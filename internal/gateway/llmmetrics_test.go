package gateway

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/zoneview"
)

func TestOperatorsSeeTheServersOfAllZones(t *testing.T) {
	d := newFixture(t, "on")
	d.want(d.do("GET", "/v1/llm", acmeToken, ""), 403, "only operators")
	d.spread(map[string]string{"far": `{"servers":[{"node":"f"}],"more":1}`, "test": `{"more":2}`})
	d.want(d.do("GET", "/v1/llm", opToken, ""), 200, `"more":3,"queues":[],"missing":[]`)
	d.spread(map[string]string{"test": `{"servers":[{"node":"t"}]}`})
	d.want(d.do("GET", "/v1/llm", opToken, ""), 200, `"missing":["far"]`)
}

func TestMetricsOfModelServers(t *testing.T) {
	up := zoneview.Server{Node: "up", State: zoneview.ServerUp, TokensPerS: 80}
	for i := range maxTracked + 1 {
		up.Models = append(up.Models, zoneview.ModelOnServer{Name: fmt.Sprintf("m%03d", i)})
	}
	up.Models[0] = zoneview.ModelOnServer{Name: `a"b`, State: zoneview.ModelLoaded, EjectedForMs: 1}
	up.Usage = []api.ModelUsage{{Tenant: "t", Model: "m", InputTokens: 3, OutputTokens: 4}}
	m := newFunctionMetrics("z")
	servers := func(context.Context) (zoneview.ModelServers, error) {
		return zoneview.ModelServers{
			Servers: []zoneview.Server{
				up, {Node: "down", State: zoneview.ServerDown, Down: "timeout"},
				{Node: "drained", State: zoneview.NodeDrained, Down: "timeout"},
			},
			Queues: []zoneview.ModelQueue{{Model: `a"b`, Waiting: 2}, {Model: "unlisted", Waiting: 3}},
		}, nil
	}
	m.registry.MustRegister(leaderMetrics[zoneview.ModelServers]{"z", servers, reportServers})
	w := httptest.NewRecorder()
	m.handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
	got := w.Body.String()
	for _, want := range []string{
		`rubato_llm_server_up{server="up",zone="z"} 1`, `rubato_llm_server_up{server="down",zone="z"} 0`,
		`rubato_llm_server_loaded_models{server="up",zone="z"} 1`,
		`rubato_llm_server_ejected_models{server="up",zone="z"} 1`,
		`rubato_llm_input_tokens_total{model="m",server="up",tenant="t",zone="z"} 3`,
		`rubato_llm_output_tokens_total{model="m",server="up",tenant="t",zone="z"} 4`,
		`rubato_llm_server_tokens_per_second{server="up",zone="z"} 80`,
		`rubato_llm_model_waiting{function="` + api.ModelFunction(`a"b`) + `",model="a\"b",zone="z"} 2`,
		`rubato_llm_model_waiting{function="(other)",model="(other)",zone="z"} 3`,
	} {
		if !strings.Contains(got, want+"\n") {
			t.Errorf("no line %s", want)
		}
	}
	if n := strings.Count(got, "rubato_llm_model_waiting{"); n != maxTracked+1 || strings.Contains(got, "drained") {
		t.Errorf("%d models, or a drained server, in\n%.2000s", n, got)
	}
}
