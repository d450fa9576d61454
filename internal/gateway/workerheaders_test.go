package gateway

import (
	"encoding/json"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestVisitorsCannotWriteWhatWorkersTrust(t *testing.T) {
	const peer, claim = "192.0.2.1", "203.0.113.9"
	module := api.Extras{Web: &api.Web{}, Interpreter: "nodejs", Handler: "worker.js"}
	workerd := api.Extras{Web: &api.Web{Command: "./workerd serve config.capnp"}}
	express := api.Extras{Web: &api.Web{Command: "node server.js"}, Interpreter: "nodejs"}
	claims := []string{
		"CF-Connecting-IP: " + claim, "X-Real-IP: " + claim, "True-Client-IP: " + claim, "CF-IPCountry: CH",
		"Cf-Access-Authenticated-User-Email: boss", "Cf-Access-Jwt-Assertion: signed",
	}
	type headers = map[string]string
	kept := headers{"cf-connecting-ip": claim, "x-real-ip": claim, "true-client-ip": claim, "cf-ipcountry": "CH"}
	replaced := headers{
		"cf-connecting-ip": peer, "x-real-ip": peer, "true-client-ip": peer, "cf-ipcountry": "",
		"cf-access-authenticated-user-email": "", "cf-access-jwt-assertion": "signed",
	}
	public := &api.HTTP{Public: true}
	payloads := api.Extras{Web: &api.Web{}, Interpreter: "python3", Handler: "rubato_azure.application", HTTP: public}
	forwarding := api.Extras{Web: &api.Web{Command: "export FUNCTIONS_CUSTOMHANDLER_PORT=$PORT; exec ./h"}, HTTP: public}
	login := []string{
		"X-MS-CLIENT-PRINCIPAL: boss", "X_MS-Client_Principal_Name: boss", "X-MS-TOKEN-AAD-ID-TOKEN: boss",
		"X-MS-Client-Request-Id: 7",
	}
	loggedIn := headers{"x-ms-client-principal": "boss", "x-ms-token-aad-id-token": "boss"}
	anonymous := headers{
		"x-ms-client-principal": "", "x_ms-client_principal_name": "", "x-ms-token-aad-id-token": "",
		"x-ms-client-request-id": "7",
	}
	for _, c := range []struct {
		name    string
		fn      api.Extras
		proxies []string
		sent    []string
		want    headers
	}{
		{"visitor", module, nil, claims, replaced},
		{"visitor who bypasses the proxy", module, []string{"10.0.0.9"}, claims, replaced},
		{"visitor of workerd", workerd, nil, claims, replaced},
		{"visitor without claims", module, nil, nil, headers{"cf-connecting-ip": peer}},
		{"hop-by-hop", module, nil, []string{"Connection: cf-connecting-ip"}, headers{"cf-connecting-ip": peer}},
		{"proxy", module, []string{peer}, claims, kept},
		{"other proxy", module, []string{peer}, []string{"X-Forwarded-For: " + claim}, headers{"cf-connecting-ip": claim}},
		{"other server", express, nil, claims, kept},
		{"visitor of Azure's payloads", payloads, nil, login, anonymous},
		{"visitor of a forwarding handler", forwarding, []string{"10.0.0.9"}, login, anonymous},
		{"login proxy", forwarding, []string{peer}, login, loggedIn},
		{"private Azure function", api.Extras{Web: forwarding.Web}, nil, login, loggedIn},
		{"other public server", api.Extras{Web: express.Web, HTTP: public}, nil, login, anonymous},
		{"handler", api.Extras{Interpreter: "nodejs"}, nil, nil, headers{"cf-connecting-ip": ""}},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newFixture(t, "off")
			d.cfg.TrustedProxies = c.proxies
			d.rewire(t)
			d.z.Put(api.Function{Tenant: "acme", Name: "shop", Version: 1, Extras: c.fn})
			// A queued call has its headers in an event, also for a web server.
			w := d.do("POST", "/async-function/shop.acme", "", "", c.sent...)
			inv := d.z.Accepted[w.Header().Get("X-Request-Id")]
			if inv == nil {
				t.Fatalf("status %d: %s", w.Code, w.Body)
			}
			var e event
			err := json.Unmarshal(inv.Payload, &e)
			if err != nil {
				t.Fatal(err)
			}
			for name, want := range c.want {
				if e.Headers[name] != want {
					t.Errorf("%s is %q, want %q", name, e.Headers[name], want)
				}
			}
		})
	}
}
