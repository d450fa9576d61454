// Package admintest makes an admin.Client whose leaders, coordinators and nodes are a function of the test. It is for
// tests of gateways that have no scheduler.
package admintest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// Responder returns the JSON or the error of a reply. to is the name of a zone for its leader, "coordinator", or
// "node".
// Nodes get the kinds "profile" and "logs"; the reply to the latter is one line of output. It is called concurrently.
// With messaging.ErrNoResponders, there is no reply, and the request itself fails.
type Responder func(to, kind, arg string) (string, error)

// New returns the client of a standby of zone, whose own model is empty.
func New(zone string, respond Responder) *admin.Client {
	log := slog.New(slog.DiscardHandler)
	return admin.New(zone, admin.Deps{
		Conn: messaging.NewConn(context.Background(), bus{respond: respond}, log), Log: log,
		Leads: func() bool { return false }, Linked: func(context.Context) error { return nil },
		Local:     func(context.Context, string, string) (any, error) { return admin.ModelView{Zone: zone}, nil },
		Functions: func(string) []api.Function { return nil },
	})
}

// bus serves only Request.
type bus struct {
	messaging.Bus
	respond Responder
}

func (b bus) Request(_ context.Context, subject string, data []byte) ([]byte, error) {
	var q wire.Query
	var err error
	to := "node"
	switch {
	case strings.HasSuffix(subject, ".logs"):
		text, err := b.respond(to, "logs", "")
		if err != nil {
			return nil, err
		}
		return wire.Encode(&wire.Logs{Filtered: true, Lines: []wire.LogLine{{Text: text}}})
	case strings.HasSuffix(subject, ".profile"):
		q.Kind, q.Profile = "profile", &wire.ProfilePull{}
		err = wire.Decode(data, q.Profile)
	case subject == wire.SubjectStatus:
		to, err = "coordinator", wire.Decode(data, &q)
	default:
		to, err = strings.Split(subject, ".")[2], wire.Decode(data, &q)
	}
	if err != nil {
		return nil, err
	}
	if q.Profile != nil {
		q.Arg = fmt.Sprintf("%+v", *q.Profile)
	}
	reply, err := b.respond(to, q.Kind, q.Arg)
	if errors.Is(err, messaging.ErrNoResponders) {
		return nil, err
	}
	return wire.Encode(wire.NewQueryReply(&q, []byte(reply), err))
}
