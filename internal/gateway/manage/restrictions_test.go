package manage

import "testing"

func TestDeployKnowsRestrictions(t *testing.T) {
	d := newFixture(t, "off")
	digest := d.put(string(packed(t, nil)))
	nodes := map[string]string{"test": `[{"mem_mb":1000}]`, "far": `[{"mem_mb":1000,"restrictions":{"tenants":["x"]}}]`}
	d.spread(nodes)
	deploy := func(more string, status int, want string) {
		t.Helper()
		d.want(d.do("PUT", "/v1/functions/g", "", `{"runtime":"process","artifact":"`+digest+`"`+more+`}`), status, want)
	}
	deploy(`,"network":"host"`, 200, `"version":1`)

	nodes["test"] = `[{"zone":"test","mem_mb":1000,"restrictions":{"no_host_network":true}}]`
	deploy(`,"network":"host"`, 400, "no node of any zone allows function g, so it was not deployed: tenant default is "+
		"not admitted (node setting tenants); the host network is not allowed (node setting host_network)")
	deploy(`,"isolation":"process"`, 400, "the isolation process is not allowed")
	deploy(`,"memory_mb":2000`, 400, "the largest node has 1000 MB")

	nodes["far"] = `[{"mem_mb":1000}]`
	deploy(`,"network":"host"`, 200, `"version":2`)
	deploy(`,"network":"host","sites":["test"]`, 400, "no node of zone test allows")
}
