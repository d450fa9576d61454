// Package confine decides what may cross the link of a joined site, in both directions. Scope.Check is a pure function:
// no I/O, clock or state. It denies whatever its table does not list, and encodes each message again, so that fields of
// a newer release do not pass unchecked. Package siterelay calls it on the hub, and trusts nothing from the site.
package confine

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/keyring"
)

// Scope is what Check knows of a site and of the cluster.
type Scope struct {
	// Name, Rev and Site are those of the site's resource.
	Name string
	Rev  uint64
	*api.Site
	// Peers are the zones of the hub and the regions, each with its site or api.HubName.
	Peers map[string]string
	// ModelTenant owns the language models.
	ModelTenant string
	// Key signs proofs, and Secrets decrypt the catalog's secrets.
	Key     keyring.Hub
	Secrets keyring.Ring
	// Load is that of the link, or nil.
	Load *api.LinkLoad
	Now  time.Time
}

// Request is what a reply is checked against.
type Request struct {
	Subject string `msgpack:"s"`
	// Check sets these. Kind is that of a query, and ID that of a call.
	Kind   string `msgpack:"k,omitempty"`
	Tenant string `msgpack:"t,omitempty"`
	ID     string `msgpack:"i,omitempty"`
}

// Message is a message on a subject, or the reply to one.
type Message struct {
	Request
	FromSite, Reply bool
	Data            []byte
}

// ErrNoRoute means that the receiver is not one that the sender can reach. It is reported as "no responders".
var ErrNoRoute = errors.New("no route")

// check returns what passes of a message.
type check func(s *Scope, m *Message) ([]byte, error)

// rule has the checks of one subject. Up is from the site, and down to it. A nil check denies.
type rule struct{ up, replyToUp, down, replyToDown check }

var (
	callRule = rule{on(callUp), on(responseDown), on(callDown), on(responseUp)}
	pullRule = rule{on(pullUp), on(always[wire.Chunk]), on(always[wire.Pull]), on(always[wire.Chunk])}
)

// rules has everything that may pass. "*" is the receiving zone or site.
var rules = map[string]rule{
	wire.SubjectAnnounce: {down: on(announce)},
	wire.SubjectDigest:   {up: on(digest)},
	wire.SubjectCatalog:  {up: on(catalogPull), replyToUp: on(catalogChanges)},
	wire.SubjectControl:  {up: on(control), replyToUp: on(always[wire.Reply])},
	wire.SubjectStatus:   {up: on(statusQuery), replyToUp: on(status)},

	wire.SubjectForward("*"):         callRule,
	wire.SubjectForwardResume("*"):   callRule,
	wire.SubjectForwardHTTP("*"):     callRule,
	wire.SubjectForwardPull("*"):     pullRule,
	wire.SubjectForwardExchange("*"): pullRule,
	wire.SubjectForwardCancel("*"):   {up: on(cancelUp), down: on(always[wire.Cancel])},
	wire.SubjectForwardKept("*"):     {up: on(keptUp), down: on(keptDown)},
	wire.SubjectGrants("*"):          {up: on(grant), down: on(grant)},
	wire.SubjectPings("*"):           {up: on(ping), down: on(ping)},
	wire.SubjectReceipts("*"):        {up: on(receipt), down: on(receipt)},

	wire.SubjectLeader("*", "query"): {on(queryUp), on(viewDown), on(queryDown), on(viewUp)},
	wire.SubjectObjects("*"):         {on(objectUp), on(always[wire.ObjectReply]), on(objectDown), on(objectReplyUp)},
}

// Check returns what passes of a message. After an error nothing does, and Denial makes the reply.
func (s *Scope) Check(m Message) (Message, error) {
	pattern, receiver := m.route()
	r, fromSite := rules[pattern], m.FromSite != m.Reply // of the request
	var pass check
	switch {
	case m.Reply && fromSite:
		pass = r.replyToUp
	case m.Reply:
		pass = r.replyToDown
	case strings.Contains(pattern, "*") && !s.reaches(&m, receiver):
	case fromSite:
		pass = r.up
	default:
		pass = r.down
	}
	if pass == nil {
		return Message{}, ErrNoRoute
	}
	data, err := pass(s, &m)
	if err != nil {
		return Message{}, err
	}
	m.Data = data
	return m, nil
}

// route splits the subject into the key of its rule and its receiver.
func (r *Request) route() (pattern, receiver string) {
	if site, ok := r.ObjectsOf(); ok {
		return wire.SubjectObjects("*"), site
	}
	words := strings.SplitN(r.Subject, ".", 4)
	if len(words) < 4 {
		return r.Subject, ""
	}
	receiver, words[2] = words[2], "*"
	return strings.Join(words, "."), receiver
}

// ObjectsOf returns the site of a request for an object.
func (r *Request) ObjectsOf() (site string, ok bool) {
	return strings.CutPrefix(r.Subject, wire.SubjectObjects(""))
}

func (r *Request) receiver() string {
	_, receiver := r.route()
	return receiver
}

// reaches reports whether the receiver is on the other side of the link. Two edge sites never reach each other.
func (s *Scope) reaches(m *Message, receiver string) bool {
	_, isPlace := m.ObjectsOf()
	switch {
	case isPlace && m.FromSite:
		return s.trusts(receiver)
	case isPlace:
		return receiver == s.Name
	case m.FromSite:
		return s.isPeer(receiver)
	}
	return s.isOwnZone(receiver)
}

// isPeer reports whether a zone is at the hub or in a region.
func (s *Scope) isPeer(zone string) bool { return s.Peers[zone] != "" }

// isOwnZone reports whether a zone is at the site. If a peer has the same name, the site must not speak for it.
func (s *Scope) isOwnZone(zone string) bool { return s.HasZone(zone) && !s.isPeer(zone) }

// maySend reports whether a zone is on the side of the link from which the message comes.
func (s *Scope) maySend(m *Message, zone string) bool {
	if m.FromSite {
		return s.isOwnZone(zone)
	}
	return s.isPeer(zone)
}

// trusts reports whether a site is the hub or a region.
func (s *Scope) trusts(site string) bool {
	return site == api.HubName || slices.Contains(slices.Collect(maps.Values(s.Peers)), site)
}

// owns reports whether "TENANT/NAME" belongs to one of the site's tenants.
func (s *Scope) owns(id string) bool {
	tenant, _, _ := strings.Cut(id, "/")
	return s.Hosts(tenant)
}

// on makes a check of a function that inspects a decoded message, and may change it.
func on[T any](allows func(s *Scope, m *Message, v *T) bool) check {
	return func(s *Scope, m *Message) ([]byte, error) {
		v := new(T)
		if err := wire.Decode(m.Data, v); err != nil {
			return nil, err
		}
		if !allows(s, m, v) {
			return nil, api.ErrConfined
		}
		return wire.Encode(v)
	}
}

func always[T any](*Scope, *Message, *T) bool { return true }

// Denial returns the reply that stands for a request or a reply that did not pass. nil means "no responders".
func Denial(m Message, err error) []byte {
	if errors.Is(err, ErrNoRoute) && !m.Reply {
		return nil
	}
	var reply any = &wire.QueryReply{Code: api.CodeDenied, Message: err.Error()} // wire.Reply has the same keys
	switch pattern, _ := m.route(); pattern {
	case wire.SubjectCatalog:
		reply = &wire.CatalogChanges{Code: api.CodeUnavailable, Message: err.Error()}
	case wire.SubjectObjects("*"):
		reply = &wire.ObjectReply{Code: api.CodeNotFound, Message: "no such object"}
	case wire.SubjectForwardPull("*"), wire.SubjectForwardExchange("*"):
		reply = &wire.Chunk{End: true, Code: api.CodeDenied, Err: err.Error()}
	case wire.SubjectForward("*"), wire.SubjectForwardResume("*"), wire.SubjectForwardHTTP("*"):
		reply = &wire.Response{ID: m.ID, Code: api.CodeUnavailable, Message: err.Error(), Rejected: !m.Reply}
	}
	data, _ := wire.Encode(reply) // these types always encode
	return data
}

// Prove returns a proof that the hub has given the site something. With proofs the relay needs no memory, so calls
// survive the link's move to another server.
func (s *Scope) Prove(what ...string) string { return string(s.Key.Sign(s.claim(what))) }

// Proves reports whether proof is one of Prove.
func (s *Scope) Proves(proof string, what ...string) bool {
	return s.Key.Verify(s.claim(what), []byte(proof))
}

func (s *Scope) claim(what []string) []byte {
	return fmt.Appendf(nil, "relay\x00%s%q", s.Account, what)
}
