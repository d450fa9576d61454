package bench

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"

	"github.com/rubato-faas/rubato/internal/base/freeport"
)

const (
	// mqttWindow is the plain consumer's Receive Maximum, the same as a source's.
	mqttWindow = 1 << 15
	// mqttGroupBytes is the plain consumer's read buffer, and about its largest group.
	mqttGroupBytes = 1 << 20
	// mqttSessionSeconds is how long a broker keeps the plain consumer's session, if it is not removed.
	mqttSessionSeconds = 3600
)

// mosquittoConfig has the port as its argument. "user" applies only to root, where a change of the user would keep the
// broker alive after this process has died.
const mosquittoConfig = `listener %d 127.0.0.1
allow_anonymous true
user root
max_queued_messages 0
max_inflight_messages 1000
set_tcp_nodelay true
`

// startMosquitto runs a broker with an unlimited queue, and returns its address.
func (r *eventRig) startMosquitto(ctx context.Context) (string, error) {
	port, err := freeport.Port()
	if err != nil {
		return "", err
	}
	file := filepath.Join(r.dir, "mosquitto.conf")
	if err := os.WriteFile(file, fmt.Appendf(nil, mosquittoConfig, port), 0o600); err != nil {
		return "", err
	}
	x, err := r.startProgram("mosquitto", "mosquitto", nil, "-c", file)
	if err != nil {
		return "", err
	}
	r.about = "Mosquitto"
	return "127.0.0.1:" + strconv.Itoa(port), x.await(ctx, startTimeout, func() error { return x.hasLogged(" running") })
}

// mqttClient is the eventBroker for MQTT 5. Each key is a topic. The plain consumer's client ID is their prefix.
type mqttClient struct {
	address, gate string // of the broker, and of the consumers' way to it
	dir           string
	publisher     *paho.Client
}

func connectMQTT(ctx context.Context, address, gate, dir string) (*mqttClient, error) {
	publisher, err := dialMQTT(ctx, address, &paho.Connect{CleanStart: true})
	return &mqttClient{address: address, gate: gate, dir: dir, publisher: publisher}, err
}

func dialMQTT(ctx context.Context, address string, connect *paho.Connect) (*paho.Client, error) {
	conn, err := (&net.Dialer{Timeout: brokerTimeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	c := paho.NewClient(paho.ClientConfig{Conn: conn, PacketTimeout: stallTimeout})
	_, err = c.Connect(ctx, connect) // it closes the connection after an error
	return c, err
}

func disconnectMQTT(c *paho.Client) {
	_ = c.Disconnect(&paho.Disconnect{}) // it closes the connection in any case
}

func (c *mqttClient) close() { disconnectMQTT(c.publisher) }

func (c *mqttClient) create(_ context.Context, topic string) (string, error) {
	return topic + "/+", nil
}

// remove replaces the plain consumer's session with one that expires at once.
func (c *mqttClient) remove(ctx context.Context, topic string) error {
	client, err := dialMQTT(ctx, c.address, &paho.Connect{ClientID: topic, CleanStart: true})
	if err == nil {
		disconnectMQTT(client)
	}
	return err
}

// publish waits only for the last acknowledgement: a broker sends them in order.
func (c *mqttClient) publish(ctx context.Context, topic string, firstID, n int) (err error) {
	for id := firstID; id < firstID+n && err == nil; id++ {
		o := paho.PublishOptions{Method: paho.PublishMethod_AsyncSend}
		if id == firstID+n-1 {
			o.Method = paho.PublishMethod_Blocking
		}
		p := &paho.Publish{Topic: topic + "/" + strconv.Itoa(id%eventKeys), QoS: 1, Payload: messageBody(id)}
		_, err = c.publisher.PublishWithOptions(ctx, p, o)
	}
	return err
}

func persistentSession(topic string) *paho.Connect {
	return &paho.Connect{ClientID: topic, Properties: &paho.ConnectProperties{
		SessionExpiryInterval: new(uint32(mqttSessionSeconds)), ReceiveMaximum: new(uint16(mqttWindow)),
	}}
}

// subscribe makes the plain consumer's session, for which the broker then queues the messages.
func (c *mqttClient) subscribe(ctx context.Context, topic string) error {
	client, err := dialMQTT(ctx, c.address, persistentSession(topic))
	if err != nil {
		return err
	}
	defer disconnectMQTT(client)
	_, err = client.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: topic + "/+", QoS: 1}}})
	return err
}

// consume appends what has arrived to a file and syncs it. Then it handles that group, and acknowledges it with one
// write. Like a source it uses only the library's packets: its client writes each acknowledgement separately.
func (c *mqttClient) consume(ctx context.Context, topic string, l *ledger, fetching func()) (err error) {
	file, err := os.Create(filepath.Join(c.dir, "plain.spool"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	fetching()
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", c.gate)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	connect := persistentSession(topic).Packet()
	connect.ProtocolName, connect.ProtocolVersion = "MQTT", 5
	if _, err := connect.WriteTo(conn); err != nil {
		return err
	}
	in := bufio.NewReaderSize(conn, mqttGroupBytes)
	for g := new(mqttGroup); ; {
		if err := g.read(in); err != nil {
			return err
		}
		if _, err := file.Write(g.lines); err != nil {
			return err
		}
		if err := file.Sync(); err != nil {
			return err
		}
		l.record(time.Now(), g.ids...)
		if _, err := conn.Write(g.acks); err != nil {
			return err
		}
	}
}

// mqttGroup has the messages that the plain consumer syncs at once.
type mqttGroup struct {
	lines, acks []byte
	ids         []int
}

// read replaces the group with the messages that have arrived. It waits for at least one.
func (g *mqttGroup) read(in *bufio.Reader) error {
	g.lines, g.acks, g.ids = g.lines[:0], g.acks[:0], g.ids[:0]
	for len(g.ids) == 0 || in.Buffered() > 0 && len(g.lines) < mqttGroupBytes {
		packet, err := packets.ReadPacket(in)
		if err != nil {
			return fmt.Errorf("read from the broker: %w", err)
		}
		if p, ok := packet.Content.(*packets.Publish); ok { // a broker that rejects the client closes the connection
			g.lines = append(append(g.lines, p.Topic...), ' ')
			g.lines = append(append(g.lines, p.Payload...), '\n')
			g.acks = binary.BigEndian.AppendUint16(append(g.acks, packets.PUBACK<<4, 2), p.PacketID)
			g.ids = append(g.ids, messageID(p.Payload))
		}
	}
	return nil
}
