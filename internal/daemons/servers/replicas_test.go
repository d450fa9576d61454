package servers

import (
	"fmt"
	"strings"
	"testing"
)

func TestReplicasThatDiffer(t *testing.T) {
	for _, c := range []struct {
		messages []uint64
		want     string
	}{
		{[]uint64{5, 5, 5}, ""},
		{[]uint64{4, 5, 5}, "0 lacks"},
		{[]uint64{5, 5, 7}, "2 has"}, // it has missed a deletion
		{[]uint64{3, 4, 5}, "0 lacks 1 lacks"},
		{[]uint64{4, 5}, "0 lacks"}, // the third machine does not respond
	} {
		states := storeStates{}
		for i, n := range c.messages {
			states[fmt.Sprint(i)] = storeState{Replicas: map[string]replicaState{"jobs": {Size: 3, Position: "p", Messages: n}}}
		}
		var got []string
		for i := range c.messages {
			compared := states.compare(fmt.Sprint(i))
			for _, r := range compared.remarks() {
				got = append(got, fmt.Sprint(i), strings.Fields(r.Problem)[0])
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("with %v messages: %q, want %q", c.messages, got, c.want)
		}
	}
}
