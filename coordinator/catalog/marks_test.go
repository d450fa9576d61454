package catalog

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
)

// Other changes must stay possible while a coordinator of 0.11.0 runs.
func TestOnlyCommandsAboutAnywhereNeedVersion11(t *testing.T) {
	for name, c := range map[string]struct {
		cmd  Command
		want int
	}{
		"a deployment":    {Command{Kind: PutFunction, Marks: []string{"finish-abandoned"}}, 10},
		"another control": {Command{Kind: SetPrivate, Controls: &api.Controls{Private: true}}, 10},
		"a restore":       {Command{Kind: PutFunction, Controls: &api.Controls{Anywhere: true}}, 11},
		"a removal":       {Command{Kind: SetMark, Marks: []string{"anywhere"}, Controls: &api.Controls{}}, 11},
	} {
		if raw, err := EncodeCommand(c.cmd); err != nil || int(raw[0]) != c.want {
			t.Errorf("%s is encoded as %x, %v: want version %d", name, raw, err, c.want)
		}
	}
}
