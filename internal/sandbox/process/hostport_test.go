package process

import (
	"fmt"
	"os"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

// While a server starts, any outgoing connection or listener on port 0 could take a port of the kernel's range.
func TestHostPortIsNotEphemeral(t *testing.T) {
	text, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range")
	if err != nil {
		needtest.Lacks(t, err)
	}
	var low, high int
	if _, err := fmt.Sscan(string(text), &low, &high); err != nil || low < 30000 {
		needtest.Lacks(t, "the default range of ephemeral ports, not ", string(text))
	}
	if port, err := hostPort(&api.Web{}); err != nil || port >= low {
		t.Errorf("port %d, %v; want one below %d", port, err, low)
	}
}
