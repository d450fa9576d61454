package process

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/internal/sandbox/internal/sockdiag"
)

const (
	// portsInterval is how often the node looks for other ports of a server that does not listen on its own yet. Each
	// look makes the kernel walk its table of connections.
	portsInterval = time.Second
	// maxNamedPorts limits the ports in a message. Higher ones are left out.
	maxNamedPorts = 4
)

// otherPorts says on which ports the server listens instead of its own; "" if there are none. That is no failure yet:
// a server may open a port for metrics or a debugger long before its main one.
func (s *webServer) otherPorts() string {
	ports := slices.DeleteFunc(s.listeningPorts(), func(port int) bool { return port == s.port })
	if len(ports) == 0 {
		return ""
	}
	var names []string
	for _, port := range ports[:min(len(ports), maxNamedPorts)] {
		names = append(names, strconv.Itoa(port))
	}
	return fmt.Sprintf("the server listens on port %s, but not on port %d, which the variable PORT names: make it use "+
		"PORT, or deploy it with --port %s", strings.Join(names, " and "), s.port, strings.Join(names, " or --port "))
}

// listeningPorts returns the TCP ports on which the function's processes listen, in order.
func (b *box) listeningPorts() []int {
	b.meter.mu.Lock()
	pids, _ := b.processes() // without them there is only no hint
	b.meter.mu.Unlock()
	sockets, owner := map[string]bool{}, 0
	for _, pid := range pids {
		dir := procFile(pid, "fd/")
		for _, fd := range list(dir) {
			target, _ := os.Readlink(dir + fd) // it may be closed by now
			if inode, ok := strings.CutPrefix(target, "socket:["); ok {
				sockets[strings.TrimSuffix(inode, "]")], owner = true, pid
			}
		}
	}
	if owner == 0 {
		return nil
	}
	return sockdiag.ListeningPorts(owner, sockets)
}
