package siterelay

import (
	"encoding/base64"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/daemons/servers"
	"github.com/rubato-faas/rubato/internal/siterelay/confine"
)

const (
	// maxQueued limits the messages that wait for the link. Further ones are dropped with a warning, as NATS does.
	maxQueued = 8192
	// maxTicketBytes limits a ticket of the other side, which becomes a part of a subject.
	maxTicketBytes = 1024
)

// link is one end of a link. Each direction has one queue and one goroutine, so messages keep their order.
type link struct {
	*Relay
	account, server string
	conn            *nats.Conn // to account
	sendTo          string
	// inbox is the prefix of the reply subjects of the other side's requests. It is the same on all servers.
	inbox    string
	outbound chan *nats.Msg
	serving  chan struct{} // has an element for each request for an object
	tasks    *tasks.Group
	replies  *nats.Subscription

	serial atomic.Uint64                 // see ticket
	scope  atomic.Pointer[confine.Scope] // nil at the site
	peers  atomic.Pointer[[]string]      // at the site, the last wire.Frame.Peers

	// metered is set once both ends have agreed on it. See quiet.go.
	metered atomic.Bool
	quiet   quiet

	// Owned by Update.
	id         uint64 // see servers.Link
	subs       map[string]*nats.Subscription
	measured   servers.Link
	measuredAt time.Time
}

// ticket is the context of a request. In a frame, Return is the requester's reply subject. In a reply subject, it is
// the ticket of the other side.
type ticket struct {
	Request confine.Request `msgpack:"q"`
	Return  string          `msgpack:"r"`
	// Proof keeps a site from choosing where the hub publishes.
	Proof string `msgpack:"p,omitempty"`
	// Serial makes a reply subject unique, whatever the site sends. A coordinator may reply to each only once.
	Serial uint64 `msgpack:"n,omitempty"`
}

func (t *ticket) claim() []string {
	return []string{"ticket", t.Return, t.Request.Subject, t.Request.Kind, t.Request.Tenant, t.Request.ID}
}

func (t *ticket) encode() []byte {
	b, _ := wire.Encode(t) // it has only short strings
	return b
}

// open returns the link of an account, and starts it if it is new.
func (r *Relay) open(account string, state servers.Link, scope *confine.Scope) (*link, error) {
	if l := r.links[account]; l != nil {
		return l, nil
	}
	conn, err := r.servers.Connect(account, r.onError)
	if err != nil {
		return nil, err
	}
	l := &link{
		Relay: r, account: account, server: r.hubServer(state), conn: conn, inbox: "_INBOX.relay." + account + ".",
		outbound: make(chan *nats.Msg, maxQueued), serving: make(chan struct{}, maxObjectRequests),
		tasks: tasks.NewGroup(), subs: map[string]*nats.Subscription{},
		id: state.ID, measured: state, measuredAt: time.Now(),
	}
	l.scope.Store(scope)
	l.peers.Store(&[]string{})
	receiveAt := wire.SubjectDown(l.server)
	l.sendTo = wire.SubjectUp(l.server)
	if scope != nil {
		l.sendTo, receiveAt = receiveAt, l.sendTo
	}
	// First, since the other side sends requests as soon as it sees the subscription for frames.
	l.replies, err = r.local.ChanSubscribe(l.inbox+"*", l.outbound)
	var inbound *nats.Subscription
	if err == nil {
		inbound, err = conn.SubscribeSync(receiveAt) // limited to 64 MiB
	}
	if err != nil {
		l.close()
		return nil, err
	}
	l.tasks.Go(func() { l.receiveAll(inbound) })
	l.tasks.Go(l.sendAll)
	r.links[account] = l
	return l, nil
}

// carry subscribes to the subjects of the other side's zones, and to further ones. It does so only while that side
// listens: a sender that gets "no responders" knows that its call has not run.
func (l *link) carry(zones []string, subjects ...string) error {
	for _, zone := range zones {
		subjects = append(subjects, "rb.x."+zone+".*", wire.SubjectLeader(zone, "query"))
	}
	if !l.servers.Subscribed(l.account, l.sendTo) {
		subjects = nil
	}
	l.keepOnly(subjects)
	for _, subject := range subjects {
		if l.subs[subject] != nil {
			continue
		}
		sub, err := l.local.ChanSubscribe(subject, l.outbound)
		if err != nil {
			return err
		}
		l.subs[subject] = sub
	}
	return nil
}

func (l *link) keepOnly(subjects []string) {
	for subject, sub := range l.subs {
		if !slices.Contains(subjects, subject) {
			_ = sub.Unsubscribe() // it fails only on a closed connection
			delete(l.subs, subject)
		}
	}
}

func (l *link) close() {
	l.keepOnly(nil)
	_ = l.replies.Unsubscribe() // likewise, or if it is nil
	l.conn.Close()
	l.tasks.Close()
}

// check applies the policy at the hub. After an error, Data of the result is the reply that stands for the message.
func (l *link) check(m confine.Message) (confine.Message, error) {
	scope := l.scope.Load()
	if scope == nil {
		return m, nil
	}
	passed, err := scope.Check(m)
	if err != nil {
		l.log.Debug("denied on the link of a joined site", "site", scope.Name, "from_site", m.FromSite,
			"reply", m.Reply, "subject", m.Subject[:min(len(m.Subject), maxTicketBytes)], "err", err)
		passed.Data = confine.Denial(m, err)
	}
	return passed, err
}

// sendAll passes this side's messages and replies to the other.
func (l *link) sendAll() {
	for {
		select {
		case <-l.tasks.Ctx.Done():
			return
		case m := <-l.outbound:
			encoded, isReply := strings.CutPrefix(m.Subject, l.inbox)
			if !isReply {
				l.sendMessage(m)
				continue
			}
			var t ticket
			b, err := base64.RawURLEncoding.DecodeString(encoded)
			if err == nil && wire.Decode(b, &t) == nil {
				l.sendReply(&t, m.Data)
			}
		}
	}
}

func (l *link) sendMessage(m *nats.Msg) {
	passed, err := l.check(confine.Message{Subject: m.Subject, Data: m.Data})
	if err != nil {
		if m.Subject != wire.SubjectAnnounce { // a coordinator is meant to reply
			l.publishReply(m.Reply, passed.Data)
		}
		return
	}
	if l.metered.Load() && !l.quiet.passes(time.Now(), m.Subject, passed.Data) {
		return
	}
	frame := &wire.Frame{Subject: m.Subject, Data: passed.Data}
	if m.Reply != "" {
		t := &ticket{Request: passed.Request, Return: m.Reply}
		if scope := l.scope.Load(); scope != nil {
			t.Proof = scope.Prove(t.claim()...)
		}
		frame.Ticket = t.encode()
	}
	l.send(frame)
}

// sendReply replies to a request of the other side. Without data, that is "no responders".
func (l *link) sendReply(t *ticket, data []byte) {
	if len(data) > 0 {
		passed, _ := l.check(confine.Message{Request: t.Request, Reply: true, Data: data})
		data = passed.Data
	}
	l.send(&wire.Frame{Ticket: []byte(t.Return), Data: data})
}

func (l *link) send(frame *wire.Frame) {
	b, err := wire.Encode(frame)
	if err == nil {
		err = l.conn.Publish(l.sendTo, b)
	}
	l.warn(err)
}

// receiveAll passes the other side's frames to this one.
func (l *link) receiveAll(inbound *nats.Subscription) {
	for l.tasks.Ctx.Err() == nil && inbound.IsValid() {
		var frame wire.Frame
		m, err := inbound.NextMsgWithContext(l.tasks.Ctx)
		switch {
		case err != nil || wire.Decode(m.Data, &frame) != nil || len(frame.Ticket) > maxTicketBytes:
		case frame.Subject != "":
			l.receiveMessage(&frame)
		case len(frame.Ticket) > 0:
			l.receiveReply(&frame)
		default:
			l.receiveState(&frame)
		}
	}
}

// receiveState handles the hub's list of peers, or at the hub a site's request for a metered link.
func (l *link) receiveState(frame *wire.Frame) {
	l.metered.Store(frame.Metered)
	if l.scope.Load() != nil {
		l.sendPeers()
		return
	}
	l.peers.Store(&frame.Peers)
	if l.cfg.Metered && !frame.Metered {
		l.send(&wire.Frame{Metered: true})
	}
}

func (l *link) sendPeers() {
	l.send(&wire.Frame{Peers: slices.Sorted(maps.Keys(l.scope.Load().Peers)), Metered: l.metered.Load()})
}

// repeatReports publishes what a metered link has left out.
func (l *link) repeatReports(now time.Time) {
	l.quiet.repeat(now, func(subject string, message any) {
		data, _ := wire.Encode(message) // it was decoded from a message
		l.warn(l.local.Publish(subject, data))
	})
}

func (l *link) receiveMessage(frame *wire.Frame) {
	request := confine.Request{Subject: frame.Subject}
	m, err := l.check(confine.Message{Request: request, FromSite: true, Data: frame.Data})
	t := &ticket{Request: m.Request, Return: string(frame.Ticket), Serial: l.serial.Add(1)}
	if err == nil && (l.cfg.Metered || l.metered.Load()) { // a report can overtake the confirmation
		l.quiet.receive(time.Now(), m.Subject, m.Data)
	}
	site, isObject := m.ObjectsOf()
	switch {
	case t.Return == "" && (err != nil || isObject):
	case err != nil:
		l.send(&wire.Frame{Ticket: frame.Ticket, Data: m.Data})
	case isObject:
		l.serveObject(t, site, m.Data)
	case t.Return == "":
		l.warn(l.local.Publish(m.Subject, m.Data))
	default:
		l.warn(l.local.PublishRequest(m.Subject, l.inbox+base64.RawURLEncoding.EncodeToString(t.encode()), m.Data))
	}
}

func (l *link) receiveReply(frame *wire.Frame) {
	var t ticket
	scope := l.scope.Load()
	if wire.Decode(frame.Ticket, &t) != nil || scope != nil && !scope.Proves(t.Proof, t.claim()...) {
		return
	}
	data := frame.Data
	if len(data) > 0 {
		passed, _ := l.check(confine.Message{Request: t.Request, FromSite: true, Reply: true, Data: data})
		data = passed.Data
	}
	l.publishReply(t.Return, data)
}

// publishReply replies to a request of this side, if it was one. Without data, that is "no responders".
func (l *link) publishReply(subject string, data []byte) {
	m := &nats.Msg{Subject: subject, Data: data}
	if len(data) == 0 {
		m.Header = nats.Header{"Status": {"503"}}
	}
	if subject != "" {
		l.warn(l.local.PublishMsg(m))
	}
}

func (l *link) warn(err error) {
	if err != nil && !l.conn.IsClosed() {
		l.onError(nil, nil, err)
	}
}
