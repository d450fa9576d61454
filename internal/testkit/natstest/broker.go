package natstest

import (
	"context"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// Broker is a server for sources to consume. It has one stream, for the subjects "events.>".
type Broker struct {
	// Address is HOST:PORT.
	Address string

	server *server.Server
	conn   *nats.Conn
	js     jetstream.JetStream
}

// StartBroker runs a Broker until its Stop. It needs no testing.TB, so that TestMain can call it.
func StartBroker(ctx context.Context, dir string) (_ *Broker, err error) {
	b := &Broker{}
	if b.server, err = run(dir); err != nil {
		return nil, err
	}
	b.Address = b.server.Addr().String()
	if b.conn, err = nats.Connect("", nats.InProcessServer(b.server), nats.Timeout(StartTimeout)); err == nil {
		b.js, err = jetstream.New(b.conn, jetstream.WithDefaultTimeout(StartTimeout))
	}
	if err == nil {
		_, err = b.js.CreateStream(ctx, jetstream.StreamConfig{
			Name: "events", Subjects: []string{"events.>"}, Storage: jetstream.MemoryStorage,
		})
	}
	if err != nil {
		b.Stop()
		return nil, fmt.Errorf("natstest start broker: %w", err)
	}
	return b, nil
}

// Publish returns when the stream has the message.
func (b *Broker) Publish(ctx context.Context, subject, data string) error {
	_, err := b.js.Publish(ctx, subject, []byte(data))
	return err
}

// Stop returns when the server has exited.
func (b *Broker) Stop() {
	b.conn.Close() // takes nil
	stop(b.server)
}
