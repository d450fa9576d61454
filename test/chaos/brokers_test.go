//go:build integration

package chaos

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/testkit/mqtttest"
)

// messageBroker is what a source consumes.
type messageBroker struct {
	kind, address, topic string
	// publish returns nil if the broker has confirmed all records. One goroutine calls it.
	publish func([]record) error
	// kill sends SIGKILL, and start starts the broker again. They are nil if it cannot be killed.
	kill  func()
	start func() error
	// kept, if set, returns the messages that Rubato has acknowledged or that the broker still holds. It is for a broker
	// that loses confirmed messages when it is killed.
	kept func() []message
}

// record is a message as it is published.
type record struct {
	key   int
	value string
}

// settings returns the lines that give a scheduler this broker.
func (b *messageBroker) settings() string {
	return fmt.Sprintf("brokers:\n  - {name: plant, kind: %s, addresses: [%q], tenants: ['*'], topic_prefixes: [keys]}\n",
		b.kind, b.address)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startMQTT(t *testing.T) *messageBroker {
	return mqttBroker(t, mqtttest.Start(t, mqtttest.Config{Persistent: true}))
}

func mqttBroker(t *testing.T, m *mqtttest.Broker) *messageBroker {
	var p *mqtttest.Publisher
	t.Cleanup(func() {
		if p != nil {
			p.Close()
		}
	})
	return &messageBroker{
		kind: "mqtt", address: m.Address, topic: "keys/+",
		publish: func(records []record) (err error) {
			if p == nil {
				if p, err = m.Connect(); err != nil {
					return err
				}
			}
			messages := make([]mqtttest.Message, len(records))
			for i, r := range records {
				messages[i] = mqtttest.Message{Topic: fmt.Sprint("keys/", r.key), Value: r.value}
			}
			if err = p.Send(messages...); err != nil {
				p.Close()
				p = nil
			}
			return err
		},
	}
}

// natsBrokerOf is the environment variable that makes this test binary run a NATS server: "HOST:PORT DIRECTORY".
const natsBrokerOf = "RUBATO_CHAOS_NATS_BROKER"

// runNATSBroker runs until it is killed.
func runNATSBroker(text string) error {
	address, dir, _ := strings.Cut(text, " ")
	a, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return err
	}
	s, err := server.NewServer(&server.Options{Host: a.IP.String(), Port: a.Port, JetStream: true, StoreDir: dir})
	if err != nil {
		return err
	}
	s.ConfigureLogger()
	s.Start()
	s.WaitForShutdown()
	return nil
}

// startNATS runs the server as a process, so that it can be killed.
func startNATS(t *testing.T) *messageBroker {
	self, err := os.Executable()
	must(t, err)
	address, err := freeport.Address()
	must(t, err)
	dir := t.TempDir()
	p := &process{
		name: "broker", program: self, env: []string{natsBrokerOf + "=" + address + " " + dir},
		log: filepath.Join(dir, "log"),
	}
	must(t, p.start())
	t.Cleanup(p.kill)
	// Without a buffer, a message is sent now or never.
	nc, err := nats.Connect(address, nats.RetryOnFailedConnect(true), nats.MaxReconnects(-1),
		nats.ReconnectWait(20*time.Millisecond), nats.ReconnectJitter(0, 0), nats.ReconnectBufSize(-1))
	must(t, err)
	t.Cleanup(nc.Close)
	js, err := jetstream.New(nc, jetstream.WithPublishAsyncTimeout(5*time.Second))
	must(t, err)
	poller.NoError(t, "create the stream", func() error {
		_, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "keys", Subjects: []string{"keys.*"}})
		return err
	})
	return &messageBroker{
		kind: "nats", address: address, topic: "keys.*", kill: p.kill, start: p.start,
		publish: func(records []record) (err error) {
			var acks []jetstream.PubAckFuture
			for _, r := range records {
				ack, err := js.PublishAsync(fmt.Sprint("keys.", r.key), []byte(r.value), jetstream.WithRetryAttempts(0))
				if err != nil {
					return err
				}
				acks = append(acks, ack)
			}
			for _, ack := range acks {
				select {
				case <-ack.Ok():
				case failure := <-ack.Err():
					err = errors.Join(err, failure)
				}
			}
			return err
		},
	}
}

func startKafka(t *testing.T) *messageBroker {
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(4, "keys"))
	must(t, err)
	t.Cleanup(fake.Close)
	producer, err := kgo.NewClient(kgo.SeedBrokers(fake.ListenAddrs()...), kgo.ProducerLinger(0))
	must(t, err)
	t.Cleanup(producer.Close)
	return &messageBroker{
		kind: "kafka", address: fake.ListenAddrs()[0], topic: "keys",
		publish: func(records []record) error {
			all := make([]*kgo.Record, len(records))
			for i, r := range records {
				all[i] = &kgo.Record{Topic: "keys", Key: []byte(strconv.Itoa(r.key)), Value: []byte(r.value)}
			}
			return producer.ProduceSync(context.Background(), all...).FirstErr()
		},
	}
}
