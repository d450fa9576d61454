package batch

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-lambda-go/events"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/source"
)

var published = time.UnixMilli(1_800_000_000_123)

func format(kind broker.Kind) *Format {
	return NewFormat(kind, &api.EventSource{ID: "abcd1234"}, "edge", []string{"a:9092", "b:9092"})
}

func encode(f *Format, messages ...broker.Message) (records []*source.Record) {
	for i := range messages {
		records = append(records, new(f.Record(&messages[i])))
	}
	return records
}

func kafkaMessage(partition int32, offset int64, key, value []byte) broker.Message {
	return broker.Message{
		Partition: broker.Partition{Topic: "orders", Index: partition}, Offset: offset, Topic: "orders",
		Key: key, Value: value, Time: published,
	}
}

func TestKafkaEventHasLambdasShape(t *testing.T) {
	f, first := format(broker.Kafka), kafkaMessage(1, 7, []byte("k"), []byte{0xff, 0})
	first.Headers = []broker.Header{{Key: "h", Value: []byte{1, 200}}, {Key: "empty"}}
	payload := f.Event(encode(f, first, kafkaMessage(0, 3, nil, []byte{}), kafkaMessage(1, 9, []byte("k"), nil)))
	const common = `"timestamp":1800000000123,"timestampType":"CREATE_TIME"`
	want := `{"eventSource":"SelfManagedKafka","bootstrapServers":"a:9092,b:9092","records":{` +
		`"orders-0":[{"topic":"orders","partition":0,"offset":3,` + common + `,"value":"","headers":[]}],` +
		`"orders-1":[{"topic":"orders","partition":1,"offset":7,` + common + `,"key":"aw==","value":"/wA=",` +
		`"headers":[{"h":[1,-56]},{"empty":[]}]},` +
		`{"topic":"orders","partition":1,"offset":9,` + common + `,"key":"aw==","headers":[]}]}}`
	if string(payload) != want {
		t.Errorf("got  %s\nwant %s", payload, want)
	}
	var event events.KafkaEvent
	if err := json.Unmarshal(payload, &event); err != nil {
		t.Fatal(err)
	}
	r := event.Records["orders-1"][0]
	if !r.Timestamp.Equal(published) || !bytes.Equal(r.Headers[0]["h"], []byte{1, 200}) {
		t.Errorf("Lambda's library reads %+v", r)
	}
}

func TestMQTTEvent(t *testing.T) {
	f := format(broker.MQTT)
	got := f.Event(encode(f, broker.Message{
		Offset: 5, Topic: "sensors/1", Value: []byte(`{"°C":21}`), Time: published, Retained: true,
		Headers: []broker.Header{{Key: "b", Value: []byte("1")}, {Key: "a"}, {Key: "b", Value: []byte("2")}},
	}, broker.Message{Offset: 6, Topic: "sensors/2", Value: []byte{0xff}, Time: published}))
	want := `{"Records":[{"messageId":"abcd1234-edge-5","eventSource":"rubato:mqtt","topic":"sensors/1",` +
		`"data":"{\"°C\":21}","isBase64Encoded":false,"headers":{"a":"","b":"1,2"},"timestamp":1800000000123,` +
		`"retained":true},{"messageId":"abcd1234-edge-6","eventSource":"rubato:mqtt","topic":"sensors/2",` +
		`"data":"/w==","isBase64Encoded":true,"headers":{},"timestamp":1800000000123}]}`
	if string(got) != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// Any message gives valid JSON with its value, and no more bytes than the core has counted.
func FuzzEvent(f *testing.F) {
	f.Add(`a"{"topic":`, []byte("\x00\"\\"), "\xff")
	f.Add("t", []byte{0xc3}, "")
	f.Fuzz(func(t *testing.T, topic string, value []byte, header string) {
		m := broker.Message{
			Partition: broker.Partition{Topic: topic}, Topic: topic, Value: value,
			Headers: []broker.Header{{Key: header, Value: []byte(header)}},
		}
		for _, kind := range []broker.Kind{broker.Kafka, broker.NATS} {
			f := format(kind)
			records := encode(f, m, m)
			payload := f.Event(records)
			if !json.Valid(payload) || len(payload) > api.MaxPayloadBytes-f.MaxBytes()+2*len(records[0].Data) {
				t.Fatalf("%s: %s", kind, payload)
			}
			if kind == broker.Kafka {
				continue
			}
			var event struct {
				Records []struct {
					Data            string
					IsBase64Encoded bool
				}
			}
			_ = json.Unmarshal(payload, &event)
			got := []byte(event.Records[1].Data)
			if event.Records[1].IsBase64Encoded {
				got, _ = base64.StdEncoding.DecodeString(string(got))
			}
			if !bytes.Equal(got, value) {
				t.Fatalf("the function gets %q, want %q", got, value)
			}
		}
	})
}

func TestTooLargeCountsTheEncoding(t *testing.T) {
	f := format(broker.NATS)
	for _, c := range []struct {
		message  broker.Message
		tooLarge bool
	}{
		{broker.Message{Value: bytes.Repeat([]byte("a"), 5<<20)}, false},
		{broker.Message{Value: bytes.Repeat([]byte{0xff}, 5<<20)}, true},
		{broker.Message{Value: []byte("a"), CutBytes: 1}, true},
	} {
		if r := f.Record(&c.message); (r.TooLarge != "") != c.tooLarge {
			t.Errorf("%.4q: %q", c.message.Value, r.TooLarge)
		}
	}
}

func TestKeys(t *testing.T) {
	m := kafkaMessage(2, 0, []byte("k"), nil)
	for _, c := range [][3]string{
		{"kafka", "", "k"}, {"kafka", "partition", "orders-2"}, {"kafka", "none", ""}, {"mqtt", "key", "orders"},
	} {
		if r := NewFormat(broker.Kind(c[0]), &api.EventSource{Order: c[1]}, "z", nil).Record(&m); r.Key != c[2] {
			t.Errorf("%v: key %q", c, r.Key)
		}
	}
}

func TestResult(t *testing.T) {
	f := format(broker.Kafka)
	records := encode(f, kafkaMessage(0, 3, nil, nil), kafkaMessage(1, 7, nil, nil))
	ok := func(result string) wire.Response { return wire.Response{Result: []byte(result)} }
	list := func(ids ...string) wire.Response {
		return ok(`{"batchItemFailures":[{"itemIdentifier":` + strings.Join(ids, `},{"itemIdentifier":`) + `}]}`)
	}
	for name, c := range map[string]struct {
		response wire.Response
		outcome  source.Outcome
		failed   []int
		reason   string
	}{
		"no result":  {ok(""), source.Handled, nil, ""},
		"text":       {ok(`"no batchItemFailures"`), source.Handled, nil, ""},
		"empty list": {ok(`{"batchItemFailures":[]}`), source.Handled, nil, ""},
		"null":       {ok(`{"batchItemFailures":null}`), source.Handled, nil, ""},
		"listed": {
			list(`{"partition":"orders-1","offset":7}`, `{"partition":"orders-0","offset":"3"}`, `"orders-1-7"`),
			source.Handled, []int{0, 1}, "has listed",
		},
		"unknown ID": {list(`"orders-1-8"`), source.Failed, nil, `"orders-1-8" is no message`},
		"no ID":      {ok(`{"batchItemFailures":[{}]}`), source.Failed, nil, "null is no message"},
		"no list":    {ok(`{"batchItemFailures":["x"]}`), source.Failed, nil, "want a list"},
		"error": {
			wire.Response{Code: api.CodeFunction, Result: []byte(`{"errorMessage":"boom"}`)}, source.Failed, nil, "boom",
		},
		"timeout": {
			wire.Response{Code: api.CodeDeadline, Timing: wire.Timing{RunMs: 3000}}, source.Failed, nil, "deadline",
		},
		"never started": {wire.Response{Code: api.CodeDeadline, Message: "late"}, source.Rejected, nil, "late"},
		"node lost":     {wire.Response{Code: api.CodeUnavailable, Message: "lost"}, source.Rejected, nil, "lost"},
		"no function":   {wire.Response{Code: api.CodeNotFound, Rejected: true}, source.Rejected, nil, "not_found"},
	} {
		r := f.Result(records, &c.response)
		if r.Outcome != c.outcome || !slices.Equal(r.Failed, c.failed) || !strings.Contains(r.Reason, c.reason) {
			t.Errorf("%s: %+v", name, r)
		}
	}
}
