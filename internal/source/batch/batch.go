// Package batch is the format of a source's calls: the events that a function gets, and the results with which it
// reports failed messages. Kafka events have the shape of AWS Lambda's. It has no state; package sourced calls it.
package batch

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"encoding/json/jsontext"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/source"
)

// Format encodes the events of one source. It is safe for concurrent use.
type Format struct {
	kind       broker.Kind
	order      string
	idPrefix   string // of the IDs of MQTT and NATS messages
	head, tail string // of an event
}

// NewFormat returns the format of a source in a zone. addresses are the broker's.
func NewFormat(kind broker.Kind, s *api.EventSource, zone string, addresses []string) *Format {
	f := &Format{kind: kind, order: s.Order, idPrefix: s.ID + "-" + zone + "-", head: `{"Records":[`, tail: `]}`}
	if kind == broker.Kafka {
		servers := quote(nil, strings.Join(addresses, ","))
		f.head, f.tail = `{"eventSource":"SelfManagedKafka","bootstrapServers":`+string(servers)+`,"records":{`, `}}`
	}
	return f
}

// InlineBytes is what a payload has left for records if it is not to go through the object store.
func (f *Format) InlineBytes() int { return api.InlineBytes - len(f.head) - len(f.tail) }

// MaxBytes is what a payload has left for records.
func (f *Format) MaxBytes() int { return api.MaxPayloadBytes - len(f.head) - len(f.tail) }

// Record encodes a message. Its Data ends with a comma. For Kafka it is a whole member of "records", which Event joins
// with the others of its partition. So an event is never larger than the Data of its records.
func (f *Format) Record(m *broker.Message) source.Record {
	r := source.Record{Partition: m.Partition, Offset: m.Offset, Time: m.Time, Key: f.key(m)}
	if f.kind == broker.Kafka {
		r.Data = kafkaRecord(m)
	} else {
		r.Data = f.record(m)
	}
	if size := int64(len(m.Value)) + m.CutBytes; m.CutBytes > 0 {
		r.TooLarge = fmt.Sprintf("the message has %d bytes, and a call can take %d; the dead letter has the first %d",
			size, api.MaxPayloadBytes, len(m.Value))
	} else if len(r.Data) > f.MaxBytes() {
		r.TooLarge = fmt.Sprintf("the message has %d bytes, %d as an event, and a call can take %d",
			size, len(r.Data), api.MaxPayloadBytes)
	}
	return r
}

func (f *Format) key(m *broker.Message) string {
	switch {
	case f.order == api.OrderNone:
		return ""
	case f.order == api.OrderPartition:
		return partitionName(m.Partition)
	case f.kind == broker.Kafka:
		return string(m.Key)
	}
	return m.Topic
}

func partitionName(p broker.Partition) string { return p.Topic + "-" + strconv.Itoa(int(p.Index)) }

// quote appends a JSON string. Bytes that are not UTF-8 become U+FFFD.
func quote[T string | []byte](b []byte, s T) []byte {
	b, _ = jsontext.AppendQuote(b, s)
	return b
}

func quoteBase64(b, value []byte) []byte {
	return append(base64.StdEncoding.AppendEncode(append(b, '"'), value), '"')
}

// record encodes an MQTT or NATS message.
func (f *Format) record(m *broker.Message) []byte {
	b := make([]byte, 0, 160+len(f.idPrefix)+len(m.Topic)+len(m.Value)*5/4)
	b = strconv.AppendInt(append(append(b, `{"messageId":"`...), f.idPrefix...), m.Offset, 10)
	b = append(append(b, `","eventSource":"rubato:`...), f.kind...)
	b = append(quote(append(b, `","topic":`...), m.Topic), `,"data":`...)
	if utf8.Valid(m.Value) {
		b = append(quote(b, m.Value), `,"isBase64Encoded":false`...)
	} else {
		b = append(quoteBase64(b, m.Value), `,"isBase64Encoded":true`...)
	}
	b = appendHeaders(append(b, `,"headers":`...), m.Headers)
	b = strconv.AppendInt(append(b, `,"timestamp":`...), m.Time.UnixMilli(), 10)
	if m.Retained {
		b = append(b, `,"retained":true`...)
	}
	return append(b, "},"...)
}

// appendHeaders appends an object. The values of a repeated key are joined by commas, as with HTTP requests.
func appendHeaders(b []byte, headers []broker.Header) []byte {
	if len(headers) == 0 {
		return append(b, "{}"...)
	}
	sorted := slices.Clone(headers)
	slices.SortStableFunc(sorted, func(a, b broker.Header) int { return strings.Compare(a.Key, b.Key) })
	b = append(b, '{')
	var value []byte
	for i, h := range sorted {
		if value = append(value, h.Value...); i+1 < len(sorted) && sorted[i+1].Key == h.Key {
			value = append(value, ',')
			continue
		}
		b, value = append(quote(append(quote(b, h.Key), ':'), value), ','), value[:0]
	}
	return closeWith(b, "}")
}

// closeWith replaces a trailing comma, if there is one.
func closeWith(b []byte, end string) []byte {
	if b[len(b)-1] == ',' {
		b = b[:len(b)-1]
	}
	return append(b, end...)
}

// Event returns the payload of a call.
func (f *Format) Event(records []*source.Record) []byte {
	size := len(f.head) + len(f.tail)
	for _, r := range records {
		size += len(r.Data)
	}
	b := append(make([]byte, 0, size), f.head...)
	if f.kind == broker.Kafka {
		return closeWith(appendPartitions(b, records), f.tail)
	}
	for _, r := range records {
		b = append(b, r.Data...)
	}
	return closeWith(b, f.tail)
}
