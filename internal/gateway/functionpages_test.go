package gateway

import (
	"strings"
	"testing"
)

func TestListOfFunctionsHasPages(t *testing.T) {
	d := newFixture(t, "off")
	body := `{"runtime":"process","artifact":"` + d.put("#!/bin/sh\n") + `"}`
	for _, name := range []string{"z3", "z1", "z2"} {
		d.want(d.do("PUT", "/v1/functions/"+name, "", body), 200, name)
	}
	d.want(d.do("GET", "/v1/functions?limit=0", "", ""), 200, `"name":"z3"`)
	d.want(d.do("GET", "/v1/functions?limit=-1", "", ""), 400, "limit")
	page := d.do("GET", "/v1/functions?after=z1&limit=1", "", "")
	d.want(page, 200, `"name":"z2"`)
	if text := page.Body.String(); strings.Contains(text, `"z1"`) || strings.Contains(text, `"z3"`) {
		t.Errorf("want only z2: %s", text)
	}
}
