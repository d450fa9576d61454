package catalog

import (
	"slices"
	"strings"
)

// request is the stored result of a command.
type request struct {
	Key    string `msgpack:"k"`
	Sum    Hash   `msgpack:"s"`
	Result Result `msgpack:"r"`
}

// requestLog remembers the last MaxRequests results. A new one replaces the oldest.
type requestLog struct {
	ring []request
	next int
	at   map[string]int
}

func newRequestLog() requestLog { return requestLog{at: map[string]int{}} }

// requestKey includes the tenant, since two tenants may choose the same id.
func requestKey(cmd *Command) string {
	tenant := cmd.Tenant
	if cmd.Function != nil {
		tenant = cmd.Function.Tenant
	}
	return tenant + "/" + cmd.RequestID
}

func (l *requestLog) find(key string) (request, bool) {
	i, ok := l.at[key]
	if !ok {
		return request{}, false
	}
	return l.ring[i], true
}

func (l *requestLog) add(r request) {
	if len(l.ring) < MaxRequests {
		l.at[r.Key] = len(l.ring)
		l.ring = append(l.ring, r)
		return
	}
	delete(l.at, l.ring[l.next].Key)
	l.ring[l.next] = r
	l.at[r.Key] = l.next
	l.next = (l.next + 1) % MaxRequests
}

// forget removes the results of a tenant.
func (l *requestLog) forget(tenant string) {
	all := l.list()
	*l = newRequestLog()
	for _, r := range all {
		if !strings.HasPrefix(r.Key, tenant+"/") {
			l.add(r)
		}
	}
}

// list returns the results, oldest first.
func (l *requestLog) list() []request {
	return slices.Concat(l.ring[l.next:], l.ring[:l.next])
}
