package allinone

import (
	"fmt"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
)

// nameOn returns the default name of this machine on a host.
func (c *Config) nameOn(host string) string {
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	short, _, _ := strings.Cut(host, ".")
	if c.Address != "" || len(c.Servers) == 0 || c.Servers[short] == defaultAddress {
		return short // its state and its NATS user are bound to this name
	}
	// Machines that share their files must differ in their names.
	name := strings.ReplaceAll(host, ".", "-")
	if len(name) > api.MaxNameLen {
		const hashLen = 8
		name = fmt.Sprintf("%s-%s", name[:api.MaxNameLen-hashLen-1], api.SHA256([]byte(host))[:hashLen])
	}
	return name
}

// memoryMB returns the machine's memory, or the limit of this process's cgroup if that is less.
func memoryMB() int { return int(process.MemoryLimit() >> 20) }
