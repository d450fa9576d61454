package daemons

import (
	"context"
	"encoding/json"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/messaging"
)

// CertificateStore stores a machine's renewed certificates, if there are any, and returns those in use.
type CertificateStore func(renewed api.Certificates) (api.Certificates, error)

// reply handles the leader's query.
func (store CertificateStore) reply(q *wire.Query) *wire.QueryReply {
	var certificates api.Certificates
	err := json.Unmarshal([]byte(q.Arg), &certificates)
	if err == nil {
		certificates, err = store(certificates)
	}
	text, _ := json.Marshal(certificates) // only strings
	return wire.NewQueryReply(q, text, err)
}

// serveCertificates lets the zone's leader reach the store of a scheduler's machine, until the connection is closed.
// The subject is one of the machine's node, which serves it on other machines: see noded.Deps.Certificates.
func (z *Zone) serveCertificates(ctx context.Context) error {
	store := z.cfg.Store.Certificates
	if store == nil {
		return nil
	}
	conn := messaging.NewConn(context.WithoutCancel(ctx), z.conn.bus, z.log)
	subject := wire.SubjectNode(z.cfg.Zone.Zone, z.cfg.Zone.Name, "certificates")
	_, err := conn.Subscribe(messaging.OnRequest(conn, subject, func(q *wire.Query, replyTo string) {
		conn.Send(replyTo, store.reply(q))
	}))
	return err
}
