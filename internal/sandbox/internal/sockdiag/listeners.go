package sockdiag

import (
	"bufio"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
)

// ListeningPorts returns the ports of those TCP sockets that listen, in order. inodes names sockets in the network
// namespace of the process pid, in decimal. It reads /proc, which takes milliseconds.
func ListeningPorts(pid int, inodes map[string]bool) (ports []int) {
	for _, l := range listeners(pid) {
		if inodes[l.inode] {
			ports = append(ports, l.port)
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// Queued reports whether connections wait to be accepted on a port in the network namespace of the process pid.
// listens is false if no listener was found.
func Queued(pid, port int) (queued, listens bool) {
	for _, l := range listeners(pid) {
		if l.port == port {
			listens = true
			queued = queued || l.queued
		}
	}
	return queued, listens
}

type listener struct {
	port   int
	inode  string
	queued bool
}

func listeners(pid int) (all []listener) {
	const localColumn, stateColumn, queuesColumn, inodeColumn, listening = 1, 3, 4, 9, "0A"
	for _, table := range []string{"tcp", "tcp6"} {
		f, err := os.Open(fmt.Sprintf("/proc/%d/net/%s", pid, table))
		if err != nil {
			continue
		}
		lines := bufio.NewScanner(f)
		for lines.Scan(); lines.Scan(); { // the first line has the titles
			columns := strings.Fields(lines.Text())
			if len(columns) <= inodeColumn || columns[stateColumn] != listening { // listeners come first
				break
			}
			_, hex, _ := strings.Cut(columns[localColumn], ":")
			if port, err := strconv.ParseUint(hex, 16, 16); err == nil {
				queued := !strings.HasSuffix(columns[queuesColumn], ":00000000") // rx_queue
				all = append(all, listener{int(port), columns[inodeColumn], queued})
			}
		}
		_ = f.Close() // opened only for reading
	}
	return all
}
