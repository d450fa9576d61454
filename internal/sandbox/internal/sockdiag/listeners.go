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
	const localColumn, stateColumn, inodeColumn, listening = 1, 3, 9, "0A"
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
			if port, err := strconv.ParseUint(hex, 16, 16); err == nil && inodes[columns[inodeColumn]] {
				ports = append(ports, int(port))
			}
		}
		_ = f.Close() // opened only for reading
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}
