package manage

import (
	"testing"
)

func TestPublishAndAliases(t *testing.T) {
	d := newFixture(t, "off")
	d.want(d.do("PUT", "/v1/functions/g", "", `{"runtime":"process","artifact":"`+d.put("one")+`"}`), 200, `"version":1`)
	d.want(d.do("POST", "/v1/functions/none/versions", "", ""), 404, "no function")
	d.want(d.do("POST", "/v1/functions/g/versions", "", `{"version":7}`), 404, "version 7")
	d.want(d.do("POST", "/v1/functions/g/versions", "", ""), 200, `"version":1`)
	d.want(d.do("GET", "/v1/functions/g/versions", "", ""), 200, `"published":true`)
	d.want(d.do("GET", "/v1/functions/g/aliases", "", ""), 200, `[]`)
	d.want(d.do("PUT", "/v1/functions/g/aliases/live", "", `{"version":1,"other":1,"other_permille":5}`), 400,
		"two different")
	d.want(d.do("PUT", "/v1/functions/g/aliases/12", "", `{"version":1}`), 400, "not only digits")
	d.want(d.do("PUT", "/v1/functions/g/aliases/live", "", `{"version":1}`), 200, `"name":"live"`)
	d.want(d.do("GET", "/v1/functions/g/aliases", "", ""), 200, `"name":"live","version":1`)

	for name, want := range map[string]string{"g": "", "g:1": "1", "g:live": "live"} {
		d.want(d.do("POST", "/v1/functions/"+name+"/invoke", "", "x"), 200, "result")
		if inv := d.z.Seen[len(d.z.Seen)-1]; inv.Function != "g" || inv.Qualifier != want {
			t.Errorf("%s calls %q with qualifier %q", name, inv.Function, inv.Qualifier)
		}
	}
	d.want(d.do("POST", "/v1/functions/g:/invoke", "", "x"), 400, "alias")
	d.want(d.do("DELETE", "/v1/functions/g/aliases/live", "", ""), 204, "")
	d.want(d.do("DELETE", "/v1/functions/g/versions/one", "", ""), 400, "want a number")
	d.want(d.do("DELETE", "/v1/functions/g/versions/1", "", ""), 204, "")
}
