package bench

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// natsWindow is the number of messages that the publisher and the plain consumer have in flight.
const natsWindow = 4000

// startNATS runs a server with JetStream and otherwise default settings in this process, and returns its address.
func (r *eventRig) startNATS() (string, error) {
	s, err := server.NewServer(&server.Options{
		Host: "127.0.0.1", Port: server.RANDOM_PORT, JetStream: true, StoreDir: filepath.Join(r.dir, "broker"),
		NoLog: true, NoSigs: true,
	})
	if err != nil {
		return "", fmt.Errorf("start NATS: %w", err)
	}
	s.Start()
	r.closers = append(r.closers, s.WaitForShutdown, s.Shutdown)
	if !s.ReadyForConnections(startTimeout) {
		return "", fmt.Errorf("start NATS: not ready after %v", startTimeout)
	}
	r.about = "embedded server " + server.VERSION
	return s.Addr().String(), nil
}

// natsClient is the eventBroker for JetStream. Each key is a subject.
type natsClient struct {
	address string
	js      jetstream.JetStream
}

func connectNATS(address string) (*natsClient, error) {
	c := &natsClient{address: address}
	conn, err := nats.Connect("nats://"+address, nats.Timeout(brokerTimeout))
	if err != nil {
		return nil, err
	}
	if c.js, err = jetstream.New(conn); err != nil {
		conn.Close()
	}
	return c, err
}

func (c *natsClient) close() { c.js.Conn().Close() }

func (c *natsClient) create(ctx context.Context, topic string) (string, error) {
	_, err := c.js.CreateStream(ctx, jetstream.StreamConfig{Name: topic, Subjects: []string{topic + ".*"}})
	return topic + ".*", err
}

func (c *natsClient) remove(ctx context.Context, topic string) error {
	return c.js.DeleteStream(ctx, topic)
}

// publish waits only for the last acknowledgement of each window: a stream stores a connection's messages in order.
func (c *natsClient) publish(ctx context.Context, topic string, firstID, n int) (err error) {
	for i := 1; i <= n && err == nil; i++ {
		id := firstID + i - 1
		subject := topic + "." + strconv.Itoa(id%eventKeys)
		if i < n && i%natsWindow != 0 {
			err = c.js.Conn().Publish(subject, messageBody(id))
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, stallTimeout)
		_, err = c.js.Publish(ctx, subject, messageBody(id))
		cancel()
	}
	return err
}

// consume uses a durable pull consumer that fetches ahead, and cumulative acknowledgements.
func (c *natsClient) consume(ctx context.Context, topic string, l *ledger, fetching func()) error {
	own, err := connectNATS(c.address)
	if err != nil {
		return err
	}
	defer own.close()
	consumer, err := own.js.CreateConsumer(ctx, topic, jetstream.ConsumerConfig{
		Durable: "plain", AckPolicy: jetstream.AckAllPolicy, MaxAckPending: -1,
	})
	if err != nil {
		return err
	}
	var last atomic.Pointer[jetstream.Msg]
	fetching()
	consuming, err := consumer.Consume(func(m jetstream.Msg) {
		l.record(time.Now(), messageID(m.Data()))
		last.Store(&m)
	}, jetstream.PullMaxMessages(natsWindow))
	if err != nil {
		return err
	}
	defer consuming.Stop()
	for err == nil {
		err = Pause(ctx, commitInterval)
		if m := last.Swap(nil); m != nil {
			err = errors.Join(err, (*m).Ack())
		}
	}
	return err
}
