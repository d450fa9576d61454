package gateway

import (
	"net/url"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestOnlyPublicFunctionsGetCertificates(t *testing.T) {
	for _, auth := range []string{"on", "off"} {
		d := withHostNames(t, auth)
		d.cfg.CustomDomains["v1.example.org"] = "open:1.acme"
		d.rewire(t)
		open := d.z.Deployed["acme/open"]
		private := api.Function{Tenant: "acme", Name: "open", Version: 2}
		d.z.Versions[open.ID()] = api.Published{Versions: []api.Function{open, private}, Aliases: []api.Alias{
			{Name: "live", Version: 1}, {Name: "next", Version: 2}, {Name: "split", Version: 1, Other: 2, OtherPermille: 1},
		}}
		ask := func(name string) string { return "http://localhost/v1/public-host?domain=" + url.QueryEscape(name) }
		for _, name := range []string{
			"open--acme.fn.example.com", "open--live--acme.fn.example.com", "www.example.org", "v1.example.org",
		} {
			d.want(d.do("GET", ask(name), "", ""), 204, "")
		}
		for _, name := range []string{
			// private
			"f--acme.fn.example.com", "b.example.net", "open--next--acme.fn.example.com", "open--split--acme.fn.example.com",
			// unknown
			"missing--acme.fn.example.com", "open.fn.example.com", "open--none--acme.fn.example.com", "fn.example.com",
			"other.example.org", "open--acme", "127.0.0.1",
			// further names of a public function
			"open--1--acme.fn.example.com", "open--001--acme.fn.example.com", "open.acme.fn.example.com",
			"a.open--acme.fn.example.com", "*.fn.example.com", "WWW.example.org", "www.example.org.", "www.example.org:1",
		} {
			d.want(d.do("GET", ask(name), acmeToken, ""), 404, `"message":"`+errNoPublicHost.Error()+`"`)
		}
		d.want(d.do("GET", ask(""), "", ""), 400, "?domain=")
		d.z.ReadyErr = api.ErrUnavailable
		d.want(d.do("GET", ask("www.example.org"), "", ""), 503, "")
		if len(d.z.Seen)+len(d.z.Queries) > 0 {
			t.Errorf("the route has caused calls %v and queries %v", d.z.Seen, d.z.Queries)
		}
	}
}
