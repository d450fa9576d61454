package mqtttest

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/eclipse/paho.golang/packets"

	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// window is how many messages Send has in flight. It is Mosquitto's default Receive Maximum.
const window = 20

// Message is published with QoS 1, unless QoS0 is set.
type Message struct {
	Topic, Value string
	Retain, QoS0 bool
	Properties   packets.Properties
}

// Publish publishes values with QoS 1, and returns when the broker has acknowledged them. An error fails the test.
func (b *Broker) Publish(topic string, values ...string) {
	b.t.Helper()
	messages := make([]Message, len(values))
	for i, v := range values {
		messages[i] = Message{Topic: topic, Value: v}
	}
	b.PublishMessages(messages...)
}

// PublishMessages is like Publish.
func (b *Broker) PublishMessages(messages ...Message) {
	b.t.Helper()
	p, err := b.Connect()
	b.must(err)
	defer p.Close()
	b.must(p.Send(messages...))
}

// Publisher is a connection for one goroutine. It does not fail the test, so it suits a broker that is being killed.
type Publisher struct {
	conn net.Conn
	in   *bufio.Reader
	out  *bufio.Writer
}

// Connect connects with the broker's password and a clean session. It is safe for concurrent use.
func (b *Broker) Connect() (*Publisher, error) {
	var conn net.Conn
	var err error
	if b.TLS != nil {
		conn, err = tls.Dial("tcp", b.Address, b.TLS)
	} else {
		conn, err = net.Dial("tcp", b.Address)
	}
	if err != nil {
		return nil, err
	}
	p := &Publisher{conn, bufio.NewReader(conn), bufio.NewWriter(conn)}
	if err := p.exchange(1, &packets.Connect{
		ProtocolName: "MQTT", ProtocolVersion: 5, CleanStart: true, Properties: &packets.Properties{},
		UsernameFlag: b.cfg.User != "", Username: b.cfg.User,
		PasswordFlag: b.cfg.User != "", Password: []byte(b.cfg.Password),
	}); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// Send returns when the broker has handled the messages. After an error it may have some, and p must be closed.
func (p *Publisher) Send(messages ...Message) error {
	for chunk := range slices.Chunk(messages, window) {
		var out []packets.Packet
		replies := 0
		for i, m := range chunk {
			publish := &packets.Publish{Topic: m.Topic, Payload: []byte(m.Value), Retain: m.Retain, Properties: &m.Properties}
			if !m.QoS0 {
				publish.QoS, publish.PacketID = 1, uint16(i+1)
				replies++
			}
			out = append(out, publish)
		}
		if replies < len(chunk) { // the reply to a ping shows that the broker has read all before it
			out, replies = append(out, &packets.Pingreq{}), replies+1
		}
		if err := p.exchange(replies, out...); err != nil {
			return err
		}
	}
	return nil
}

func (p *Publisher) exchange(replies int, out ...packets.Packet) error {
	_ = p.conn.SetDeadline(time.Now().Add(polltest.Timeout)) // if it fails, so does the write
	for _, packet := range out {
		if _, err := packet.WriteTo(p.out); err != nil {
			return err
		}
	}
	if err := p.out.Flush(); err != nil {
		return err
	}
	for range replies {
		reply, err := packets.ReadPacket(p.in)
		if err != nil {
			return err
		}
		rejected := reply.Type == packets.DISCONNECT
		switch r := reply.Content.(type) {
		case *packets.Connack:
			rejected = r.ReasonCode >= 0x80
		case *packets.Puback:
			rejected = r.ReasonCode >= 0x80
		}
		if rejected {
			return fmt.Errorf("the broker has replied %v", reply)
		}
	}
	return nil
}

// Close disconnects.
func (p *Publisher) Close() { _ = p.conn.Close() }
