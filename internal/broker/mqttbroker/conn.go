package mqttbroker

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
	"unicode/utf8"

	"github.com/eclipse/paho.golang/packets"

	"github.com/rubato-faas/rubato/internal/broker"
)

const (
	pingInterval = 2 * time.Second
	// ioTimeout limits a write, and a read that gets no byte. Then the connection counts as lost.
	ioTimeout = 10 * time.Second
	// closeTimeout limits the farewell of a temporary session.
	closeTimeout = 200 * time.Millisecond
	// maxPropertyBytes limits a message's properties; with more, it has no headers. It also limits other packets.
	maxPropertyBytes = 256 << 10
)

var errMalformed = errors.New("malformed packet")

// conn is a connection to a broker. One goroutine reads; all may send and close.
type conn struct {
	tcp, stream  net.Conn // the same without TLS; both serialize writes
	in           *bufio.Reader
	pingInterval time.Duration
	expiry       time.Duration // of the session, as the broker has granted it
	resumed      bool          // the broker had the session
}

func newConn(tcp, stream net.Conn) *conn {
	in := bufio.NewReaderSize(timedReader{stream}, 32<<10)
	return &conn{tcp: tcp, stream: stream, in: in, pingInterval: pingInterval}
}

type timedReader struct{ conn net.Conn }

func (r timedReader) Read(b []byte) (int, error) {
	_ = r.conn.SetReadDeadline(time.Now().Add(ioTimeout)) // if it fails, so does the read
	return r.conn.Read(b)
}

// send writes packets at once.
func (c *conn) send(all ...packets.Packet) error {
	var b bytes.Buffer
	for _, p := range all {
		if _, err := p.WriteTo(&b); err != nil {
			return err
		}
	}
	return c.write(b.Bytes(), ioTimeout)
}

func (c *conn) write(b []byte, timeout time.Duration) error {
	_ = c.stream.SetWriteDeadline(time.Now().Add(timeout)) // if it fails, so does the write
	_, err := c.stream.Write(b)
	return err
}

// appendAck appends a PUBACK in its short form, which means success.
func appendAck(b []byte, id uint16) []byte {
	return binary.BigEndian.AppendUint16(append(b, packets.PUBACK<<4, 2), id)
}

func (c *conn) close() { _ = c.tcp.Close() }

// disconnect closes the connection gracefully, so that the broker logs no error.
func (c *conn) disconnect() {
	_ = c.write([]byte{packets.DISCONNECT << 4, 0}, closeTimeout) // closing has the same effect on the session
	c.close()
}

// packet is a message or a control packet.
type packet struct {
	control packets.Packet
	message broker.Message
	// id is the one to acknowledge, or 0 with QoS 0.
	id uint16
	// headersLost: the properties were too large or malformed.
	headersLost bool
}

// read returns the next packet. Before it reads a message into memory, it calls wait, unless that is nil. A DISCONNECT
// is an error.
func (c *conn) read(wait func() error) (packet, error) {
	first, err := c.in.ReadByte()
	if err != nil {
		return packet{}, err
	}
	size, err := binary.ReadUvarint(c.in)
	if err != nil {
		return packet{}, err
	}
	body := &body{in: c.in, left: int(min(size, 1<<28))}
	if first>>4 == packets.PUBLISH {
		if wait != nil {
			body.err = wait()
		}
		return body.publish(first)
	}
	control := packets.NewControlPacket(first >> 4)
	if control == nil || size > maxPropertyBytes {
		return packet{}, errMalformed
	}
	content := body.take(body.left)
	if body.err != nil {
		return packet{}, body.err
	}
	if size > 0 || control.Type != packets.DISCONNECT {
		if err := control.Content.Unpack(bytes.NewBuffer(content)); err != nil {
			return packet{}, errMalformed
		}
	}
	if d, ok := control.Content.(*packets.Disconnect); ok {
		return packet{}, fmt.Errorf("the broker has disconnected: %s", reason(d.ReasonCode, d.Reason(), d.Properties))
	}
	return packet{control: control.Content}, nil
}

// body reads the rest of a packet. After its first error it returns zero values.
type body struct {
	in   *bufio.Reader
	left int
	err  error
}

// publish reads a message. Unlike the library, it does not allocate what it cuts off.
func (b *body) publish(first byte) (p packet, err error) {
	const retainFlag, qosMask, qos1 = 1, 6, 2
	m := &p.message
	m.Topic, m.Retained = string(b.take(int(b.uint16()))), first&retainFlag != 0
	if qos := first & qosMask; qos == qos1 {
		p.id = b.uint16()
	} else if qos != 0 {
		return packet{}, errors.New("the broker has sent a message with a higher QoS than that of the subscription")
	}
	size, err := binary.ReadUvarint(b)
	switch {
	case err != nil:
		return packet{}, err
	case size > maxPropertyBytes:
		p.headersLost = true
		b.skip(int(min(size, 1<<28)))
	case size > 0:
		var properties packets.Properties
		encoded := append(binary.AppendUvarint(nil, size), b.take(int(size))...)
		if p.headersLost = properties.Unpack(bytes.NewBuffer(encoded), packets.PUBLISH) != nil; !p.headersLost {
			m.Headers = headers(&properties)
		}
	}
	m.Value = b.take(min(b.left, broker.MaxValueBytes))
	m.CutBytes, m.Time = int64(b.left), time.Now().Round(0)
	b.skip(b.left)
	return p, b.err
}

func headers(p *packets.Properties) (all []broker.Header) {
	correlation := broker.Header{Key: "correlation-data", Value: p.CorrelationData}
	if !utf8.Valid(correlation.Value) { // events have headers as text, and a reply needs the same bytes
		correlation.Key += "-base64"
		correlation.Value = base64.StdEncoding.AppendEncode(nil, correlation.Value)
	}
	for _, h := range [...]broker.Header{
		{Key: "content-type", Value: []byte(p.ContentType)}, {Key: "response-topic", Value: []byte(p.ResponseTopic)},
		correlation,
	} {
		if len(h.Value) > 0 {
			all = append(all, h)
		}
	}
	for _, u := range p.User {
		all = append(all, broker.Header{Key: u.Key, Value: []byte(u.Value)})
	}
	return all
}

// consume reports whether the packet has n more bytes, which the caller then reads.
func (b *body) consume(n int) bool {
	if b.err == nil && n > b.left {
		b.err = errMalformed
	} else if b.err == nil {
		b.left -= n
	}
	return b.err == nil
}

func (b *body) take(n int) (content []byte) {
	if b.consume(n) {
		content = make([]byte, n)
		_, b.err = io.ReadFull(b.in, content)
	}
	return content
}

func (b *body) skip(n int) {
	if b.consume(n) {
		_, b.err = b.in.Discard(n)
	}
}

// ReadByte implements io.ByteReader.
func (b *body) ReadByte() (c byte, err error) {
	if b.consume(1) {
		c, b.err = b.in.ReadByte()
	}
	return c, b.err
}

func (b *body) uint16() uint16 {
	high, _ := b.ReadByte() // b keeps the error
	low, _ := b.ReadByte()
	return uint16(high)<<8 | uint16(low)
}
