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

// serveCertificates lets the zone's leader reach a machine's store, until the connection is closed. The subject is one
// of the machine's node, for which the NATS users of both nodes and schedulers have the permission. store may be nil.
func (h *host) serveCertificates(ctx context.Context, zone, machine string, store CertificateStore) error {
	if store == nil {
		return nil
	}
	conn := messaging.NewConn(context.WithoutCancel(ctx), h.conn.bus, h.log)
	subject := wire.SubjectNode(zone, machine, "certificates")
	_, err := conn.Subscribe(messaging.OnRequest(conn, subject, func(q *wire.Query, replyTo string) {
		var certificates api.Certificates
		err := json.Unmarshal([]byte(q.Arg), &certificates)
		if err == nil {
			certificates, err = store(certificates)
		}
		text, _ := json.Marshal(certificates) // only strings
		conn.Send(replyTo, wire.NewQueryReply(q, text, err))
	}))
	return err
}
