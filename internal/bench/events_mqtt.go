package bench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/eclipse/paho.golang/paho"

	"github.com/rubato-faas/rubato/internal/base/freeport"
)

const (
	// mqttWindow is the plain consumer's Receive Maximum, and so its largest group. A larger one is slower: the library
	// searches the unacknowledged messages for each new one.
	mqttWindow = 1024
	// mqttAckInterval is how often the library sends the acknowledgements that are due.
	mqttAckInterval = time.Millisecond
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
	publisher, err := dialMQTT(ctx, address, paho.ClientConfig{PacketTimeout: stallTimeout},
		&paho.Connect{CleanStart: true})
	return &mqttClient{address: address, gate: gate, dir: dir, publisher: publisher}, err
}

// bufferedConn spares the library three system calls for each packet that it reads.
type bufferedConn struct {
	*net.TCPConn // writes a packet with one system call
	r            *bufio.Reader
}

func (c bufferedConn) Read(p []byte) (int, error) { return c.r.Read(p) }

func dialMQTT(ctx context.Context, address string, cfg paho.ClientConfig, connect *paho.Connect) (*paho.Client, error) {
	conn, err := (&net.Dialer{Timeout: brokerTimeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	cfg.Conn = bufferedConn{conn.(*net.TCPConn), bufio.NewReaderSize(conn, 64<<10)}
	c := paho.NewClient(cfg)
	connect.KeepAlive = 60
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
	client, err := dialMQTT(ctx, c.address, paho.ClientConfig{}, &paho.Connect{ClientID: topic, CleanStart: true})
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
	client, err := dialMQTT(ctx, c.address, paho.ClientConfig{}, persistentSession(topic))
	if err != nil {
		return err
	}
	defer disconnectMQTT(client)
	_, err = client.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: topic + "/+", QoS: 1}}})
	return err
}

// consume appends what has arrived to a file and syncs it. Then it handles and acknowledges that group.
func (c *mqttClient) consume(ctx context.Context, topic string, l *ledger, fetching func()) (err error) {
	file, err := os.Create(filepath.Join(c.dir, "plain.spool"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	arrived := make(chan *paho.Publish, mqttWindow)
	fetching()
	client, err := dialMQTT(ctx, c.gate, paho.ClientConfig{
		EnableManualAcknowledgment: true, SendAcksInterval: mqttAckInterval,
		OnPublishReceived: []func(paho.PublishReceived) (bool, error){func(p paho.PublishReceived) (bool, error) {
			select {
			case arrived <- p.Packet:
			case <-ctx.Done():
			}
			return true, nil
		}},
	}, persistentSession(topic))
	if err != nil {
		return err
	}
	defer disconnectMQTT(client)
	defer cancel() // the callback must return first
	for {
		select {
		case p := <-arrived:
			group := append(make([]*paho.Publish, 0, 1+len(arrived)), p)
			for len(group) < cap(group) {
				group = append(group, <-arrived)
			}
			if err := spoolGroup(file, client, group, l); err != nil {
				return err
			}
		case <-client.Done():
			return errors.New("the broker has closed the plain consumer's connection")
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func spoolGroup(file *os.File, client *paho.Client, group []*paho.Publish, l *ledger) error {
	lines, ids := make([]byte, 0, 2*messageBytes*len(group)), make([]int, len(group))
	for i, p := range group {
		lines = append(append(lines, p.Topic...), ' ')
		lines = append(append(lines, p.Payload...), '\n')
		ids[i] = messageID(p.Payload)
	}
	if _, err := file.Write(lines); err != nil {
		return err
	}
	if err := file.Sync(); err != nil {
		return err
	}
	l.record(time.Now(), ids...)
	for _, p := range group {
		if err := client.Ack(p); err != nil {
			return err
		}
	}
	return nil
}
