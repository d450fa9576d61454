package noded

import (
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/sandbox"
)

type silentServer struct {
	sandbox.Sandbox
	sandbox.Server
	silent bool
}

func (s silentServer) Silent() bool { return s.silent }

func TestOnlySilentServersAreNamed(t *testing.T) {
	s := sandboxes{boxes: map[uint64]*box{
		1: {function: "t/starting"},
		2: {function: "t/healthy", sb: silentServer{}},
		3: {function: "t/room", sb: silentServer{silent: true}},
		4: {function: "t/room", sb: silentServer{silent: true}},
	}}
	got := s.silenceRemarks()
	if len(got) != 1 || !strings.Contains(got[0].Problem, "t/room") {
		t.Errorf("got %+v, want one remark about t/room", got)
	}
}
