package compile

import (
	"encoding/json"
	"fmt"
	"testing"
)

func TestDurableObjectsAreFoundWithoutBindings(t *testing.T) {
	const created = `{"new_sqlite_classes": ["Room"]}`
	for config, want := range map[string]string{
		`"migrations": [` + created + `]`:                                                     "[Room]",
		`"migrations": [` + created + `, {"deleted_classes": ["Room"]}]`:                      "[]",
		`"migrations": [` + created + `, {"renamed_classes": [{"from": "Room", "to": "B"}]}]`: "[B]",
		`"exports": {"A": {"type": "durable-object"}, "default": {"type": "worker"}}`:         "[A]",
		`"exports": {"A": {"type": "durable-object", "state": "deleted"}}`:                    "[]",
	} {
		var r wranglerReport
		if err := json.Unmarshal([]byte("{"+config+"}"), &r.Config); err != nil {
			t.Fatal(err)
		}
		if _, err := r.project(); fmt.Sprint(r.durableObjects()) != want || (err == nil) != (want == "[]") {
			t.Errorf("%s: %v, %v", config, r.durableObjects(), err)
		}
	}
}
