package pack_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

func TestIgnoredKeysOfOpenLambdaAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		"reuse-sandbox: false":               "ol.yaml turns reuse-sandbox off",
		"triggers: {http: [{method: POST}]}": "{route triggers.http",
		"triggers: {sqs: []}\nmem_mb: 9":     `ignored: "triggers.sqs", "mem_mb"`,
		"reuse-sandbox: true\nenvironment: {A: b}\ntriggers: {http: [{method: '*'}]}": "[] [] []",
	} {
		a, err := pack.OpenServer(folder(t, files{"f.py": "def f(event): pass", "ol.yaml": text}), "")
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(a.Warnings, a.Expects, a.Objections); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func TestHandlersOfRESTAPIsExpectFormat1(t *testing.T) {
	const code = "def lambda_handler(event, context): pass"
	root := folder(t, files{"app.py": code, "rest/app.py": code, "http/app.py": code, "template.yaml": `
Globals: {Function: {Handler: app.lambda_handler}}
Resources:
  Root: {Properties: {Events: {A: {Type: Api}}}}
  Rest: {Properties: {CodeUri: rest/, Role: !Ref R, Events: {A: {Type: Api}}}}
  Http: {Properties: {CodeUri: http, Events: {A: {Type: HttpApi}}}}
  Other: {Properties: {CodeUri: http, Handler: other.handler, Events: {A: {Type: Api}}}}
`})
	for dir, want := range map[string]bool{".": true, "rest": true, "http": false} {
		a, err := pack.Open(filepath.Join(root, dir), "", "")
		if err != nil {
			t.Fatal(err)
		}
		if len(a.Expects) == 0 || !strings.Contains(a.Expects[len(a.Expects)-1].Warning, "Events. To translate") {
			t.Fatalf("%s: the ignored properties are not named: %v", dir, a.Expects)
		}
		if got := a.Expects[0].Key == "event-format"; got != want {
			t.Errorf("%s: %v", dir, a.Expects)
		}
	}
}
