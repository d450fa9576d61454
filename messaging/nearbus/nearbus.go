// Package nearbus is a messaging.Bus for daemons that share a process. The sender of a call's messages calls their
// handlers, without encoding, a NATS server or another goroutine. All other messages, and those for daemons elsewhere,
// go through the other bus.
//
// Use it only if all schedulers of a zone are in the process. Otherwise a scheduler elsewhere that has just begun to
// lead would learn of completions later.
package nearbus

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/rubato-faas/rubato/messaging"
)

// isDirect reports whether a subject is delivered in-process: a call's dispatch, its completion, the acknowledgement,
// and its sample. Their handlers must never wait, and can be called by several goroutines at once.
func isDirect(subject string) bool {
	switch subject[strings.LastIndexByte(subject, '.')+1:] {
	case "run", "done", "ack", "samples":
		return true
	}
	return false
}

// Hub connects the daemons of a process. The zero value is ready to use.
type Hub struct {
	mu sync.Mutex // for changes of routes
	// routes has the subscriptions by pattern, without a final "*". It is never changed in place.
	routes atomic.Pointer[map[string][]*subscription]
}

func (h *Hub) change(edit func(routes map[string][]*subscription)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	next := map[string][]*subscription{}
	if old := h.routes.Load(); old != nil {
		maps.Copy(next, *old)
	}
	edit(next)
	h.routes.Store(&next)
}

func (h *Hub) remove(matches func(*subscription) bool) {
	h.change(func(routes map[string][]*subscription) {
		for key, subs := range routes {
			if routes[key] = slices.DeleteFunc(slices.Clone(subs), matches); len(routes[key]) == 0 {
				delete(routes, key)
			}
		}
	})
}

// Bus is the bus of one daemon.
type Bus struct {
	messaging.Bus // for the rest
	hub           *Hub
	closed        atomic.Bool
}

var (
	_ messaging.Bus      = (*Bus)(nil)
	_ messaging.LocalBus = (*Bus)(nil)
)

// New connects a daemon to the others at hub.
func New(far messaging.Bus, hub *Hub) *Bus { return &Bus{Bus: far, hub: hub} }

// PublishLocal implements messaging.LocalBus.
func (b *Bus) PublishLocal(subject string, v any) bool {
	routes := b.hub.routes.Load()
	if routes == nil || !isDirect(subject) || b.closed.Load() {
		return false
	}
	m, delivered := &messaging.Msg{Subject: subject, Value: v}, false
	for _, key := range [...]string{subject, subject[:strings.LastIndexByte(subject, '.')+1]} {
		for _, s := range (*routes)[key] {
			s.handle(m)
			delivered = true
		}
	}
	return delivered
}

// Subscribe implements messaging.Bus.
func (b *Bus) Subscribe(pattern, group string, h messaging.Handler) (messaging.Subscription, error) {
	far, err := b.Bus.Subscribe(pattern, group, h)
	key, wild := strings.CutSuffix(pattern, "*")
	if err != nil || group != "" || !wild && !isDirect(pattern) {
		return far, err
	}
	s := &subscription{b, far, h}
	b.hub.change(func(routes map[string][]*subscription) { routes[key] = append(slices.Clip(routes[key]), s) })
	return s, nil
}

// Close implements messaging.Bus. It does not wait for handlers that other daemons are calling.
func (b *Bus) Close() error {
	b.closed.Store(true)
	b.hub.remove(func(s *subscription) bool { return s.bus == b })
	return b.Bus.Close()
}

type subscription struct {
	bus    *Bus
	far    messaging.Subscription
	handle messaging.Handler
}

func (s *subscription) Stop() error {
	s.bus.hub.remove(func(o *subscription) bool { return o == s })
	return s.far.Stop()
}
