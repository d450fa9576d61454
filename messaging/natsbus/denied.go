package natsbus

import (
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/nats-io/nats.go"
)

// maxDenied limits how many distinct permission violations a Bus remembers. The first ones are enough to see what is
// wrong.
const maxDenied = 4

// denials are the operations that the server has rejected because the user lacks a permission.
type denials struct {
	mu   sync.Mutex
	list []string
}

// note remembers a violation. A permission to reply holds only on the connection that has received the request. So
// after a reconnect, a rejected reply shows no missing permission, and the requester asks again.
func (d *denials) note(err error, hasReconnected bool) {
	if !errors.Is(err, nats.ErrPermissionViolation) {
		return
	}
	_, what, _ := strings.Cut(err.Error(), "Violation for ") // like: Publish to "rb.g.status"
	if hasReconnected && strings.HasPrefix(what, `Publish to "`+nats.InboxPrefix) {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.list) < maxDenied && !slices.Contains(d.list, what) {
		d.list = append(d.list, what)
	}
}

// Denied returns what the server has rejected since the start because the user lacks a permission, for example `Publish
// to "rb.g.status"`.
func (b *Bus) Denied() []string {
	b.denials.mu.Lock()
	defer b.denials.mu.Unlock()
	return slices.Clone(b.denials.list)
}
