package batch

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/source"
)

// A Kafka record's Data is "TOPIC-PARTITION":[{"topic":...}], and the name cannot contain an unescaped quote.
const (
	recordStart = `{"topic":`
	memberEnd   = "],"
)

func kafkaRecord(m *broker.Message) []byte {
	b := make([]byte, 0, 160+2*len(m.Topic)+(len(m.Key)+len(m.Value))*4/3)
	b = quote(append(quote(b, partitionName(m.Partition)), ":["+recordStart...), m.Topic)
	b = strconv.AppendInt(append(b, `,"partition":`...), int64(m.Partition.Index), 10)
	b = strconv.AppendInt(append(b, `,"offset":`...), m.Offset, 10)
	b = strconv.AppendInt(append(b, `,"timestamp":`...), m.Time.UnixMilli(), 10)
	if m.AppendTime {
		b = append(b, `,"timestampType":"LOG_APPEND_TIME"`...)
	} else {
		b = append(b, `,"timestampType":"CREATE_TIME"`...)
	}
	if m.Key != nil {
		b = quoteBase64(append(b, `,"key":`...), m.Key)
	}
	if m.Value != nil {
		b = quoteBase64(append(b, `,"value":`...), m.Value)
	}
	b = append(b, `,"headers":[`...)
	for _, h := range m.Headers {
		b = append(quote(append(b, '{'), h.Key), ":["...)
		for _, c := range h.Value {
			b = append(strconv.AppendInt(b, int64(int8(c)), 10), ',') // Java's bytes are signed
		}
		b = closeWith(b, "]},")
	}
	return closeWith(b, "]}"+memberEnd)
}

// appendPartitions appends one member for each partition, with its records in order.
func appendPartitions(b []byte, records []*source.Record) []byte {
	compare := func(a, b *source.Record) int {
		p, q := &a.Partition, &b.Partition
		return cmp.Or(strings.Compare(p.Topic, q.Topic), cmp.Compare(p.Index, q.Index))
	}
	sorted := slices.Clone(records)
	slices.SortStableFunc(sorted, compare)
	for i, r := range sorted {
		if i == 0 || compare(sorted[i-1], r) != 0 {
			b = append(b, r.Data...)
			continue
		}
		b = append(b[:len(b)-len(memberEnd)], ',')
		b = append(b, r.Data[bytes.Index(r.Data, []byte(recordStart)):]...)
	}
	return b
}
