package doctor

import (
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/daemons/report"
)

func TestModelServersAreCompared(t *testing.T) {
	zone := func(stamp, weights string) *gatewayResponse {
		server := &api.ModelServer{Stamp: stamp, Models: []api.ServedModel{{Name: "embed", Weights: weights}}}
		return &gatewayResponse{Report: &report.Report{Nodes: []report.Node{
			{Name: "cpu", Live: true}, {Name: "gpu", Live: true, Server: server},
		}}}
	}
	for want, other := range map[string]*gatewayResponse{
		"":                                      zone("", ""),
		"different weights: 1 on a/gpu; 2 on b": zone("", "2"),
		"the same model server as node a/gpu":   zone("stamp", "1"),
	} {
		var c checker
		c.modelServers(map[string]*gatewayResponse{"a": zone("stamp", "1"), "b": other, "c": zone("", "")})
		if len(c.Findings) != min(len(want), 1) || !strings.Contains(c.Text(1000), want) {
			t.Errorf("want %q:\n%s", want, c.Text(1000))
		}
	}
}
