package mqttbroker

import (
	"bufio"
	"bytes"
	"net"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"

	"github.com/rubato-faas/rubato/internal/broker"
)

func TestReadCutsLargePayloads(t *testing.T) {
	var stream bytes.Buffer
	for _, size := range []int{broker.MaxValueBytes + 3, 1} {
		p := &packets.Publish{Topic: "t", Payload: make([]byte, size), Properties: &packets.Properties{}}
		if _, err := p.WriteTo(&stream); err != nil {
			t.Fatal(err)
		}
	}
	c := &conn{in: bufio.NewReader(&stream)}
	for _, want := range [][2]int{{broker.MaxValueBytes, 3}, {1, 0}} {
		p, err := c.read(nil)
		if got := [2]int{len(p.message.Value), int(p.message.CutBytes)}; err != nil || got != want {
			t.Errorf("got %d bytes and cut bytes, want %d: %v", got, want, err)
		}
	}
}

// FuzzRead compares the messages with what the library decodes.
func FuzzRead(f *testing.F) {
	f.Add([]byte("\x32\x0c\x00\x01t\x00\x07\x04\x03\x00\x01xhi"))
	f.Add([]byte("\x31\x04\x00\x01t\x00"))
	f.Add([]byte("\x30\x03\x00\x09t"))
	f.Add([]byte("\xe0\x01\x8e"))
	f.Fuzz(func(t *testing.T, data []byte) {
		c := &conn{in: bufio.NewReader(bytes.NewReader(data))}
		got, err := c.read(nil)
		if err != nil || got.control != nil {
			return
		}
		if p, err := packets.ReadPacket(bytes.NewReader(data)); err == nil {
			m, want := &got.message, p.Content.(*packets.Publish)
			if m.Topic != want.Topic || !bytes.Equal(m.Value, want.Payload) || got.id != want.PacketID ||
				m.Retained != want.Retain {
				t.Errorf("got %+v, want %v", got, want)
			}
		}
	})
}

func TestHandshakeNotesTheGrantedExpiry(t *testing.T) {
	client, server := net.Pipe()
	go func() {
		_, _ = packets.ReadPacket(server)
		_, _ = (&packets.Connack{Properties: &packets.Properties{SessionExpiryInterval: new(uint32(3600))}}).WriteTo(server)
	}()
	c := newConn(client, client)
	defer c.close()
	err := c.handshake(&packets.Connect{ProtocolName: "MQTT", ProtocolVersion: 5, Properties: &packets.Properties{}})
	if err != nil || c.expiry != time.Hour {
		t.Errorf("expiry %v, %v", c.expiry, err)
	}
}
