package batch

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/source"
)

// maxReason and maxResponse limit what is kept of a failure, for each failing key.
const (
	maxReason   = 512
	maxResponse = 1 << 10
)

const failuresKey = "batchItemFailures"

// Result interprets the response to a call with these records.
func (f *Format) Result(records []*source.Record, a *wire.Response) source.Result {
	r := f.outcome(records, a)
	r.Ran = time.Duration(a.Timing.RunMs * float64(time.Millisecond))
	return r
}

func (f *Format) outcome(records []*source.Record, a *wire.Response) source.Result {
	failed := func(code api.Code, reason string) source.Result {
		return source.Result{Outcome: source.Failed,
			Code: code, Reason: clip(cmp.Or(reason, string(code)), maxReason), Response: clip(a.Result, maxResponse)}
	}
	if a.Code != api.CodeOK {
		r := failed(a.Code, cmp.Or(a.ErrorMessage(), a.Message))
		ran := a.Code == api.CodeFunction || a.Code == api.CodeTooLarge || a.Code == api.CodeDeadline && a.Timing.RunMs > 0
		if a.Rejected || !ran {
			r.Outcome, r.RetryAfter = source.Rejected, time.Duration(a.RetryMs)*time.Millisecond
		}
		return r
	}
	indexes, err := f.reported(records, a.Result)
	switch {
	case err != nil:
		return failed(api.CodeFunction, err.Error())
	case len(indexes) == 0:
		return source.Result{}
	}
	r := failed(api.CodeFunction, wire.ListedAsFailed)
	r.Outcome, r.Failed = source.Handled, indexes
	return r
}

// clip copies the start of a text, so that the rest can be freed.
func clip[T string | []byte](s T, limit int) string {
	return strings.Clone(strings.ToValidUTF8(string(s[:min(len(s), limit)]), "\uFFFD"))
}

// reported returns the indexes of the records that a result lists as failed, in order. As in Lambda, a list that cannot
// be understood fails the whole batch, and any other result is a success.
func (f *Format) reported(records []*source.Record, result []byte) ([]int, error) {
	var members map[string]json.RawMessage
	if bytes.Contains(result, []byte(failuresKey)) {
		_ = json.Unmarshal(result, &members) // anything but an object has none
	}
	if members[failuresKey] == nil {
		return nil, nil
	}
	var items []struct {
		ID json.RawMessage `json:"itemIdentifier"`
	}
	if json.Unmarshal(members[failuresKey], &items) != nil {
		return nil, fmt.Errorf(`%s: want a list of {"itemIdentifier": %s}`, failuresKey, f.identifierHelp())
	}
	if len(items) == 0 {
		return nil, nil
	}
	byID := make(map[string]int, len(records))
	for i, r := range records {
		byID[f.ID(r)] = i
	}
	var indexes []int
	for _, item := range items {
		i, known := byID[identifier(item.ID)]
		if !known {
			return nil, fmt.Errorf("%s: itemIdentifier %.80s is no message of this batch: want %s",
				failuresKey, cmp.Or(string(item.ID), "null"), f.identifierHelp())
		}
		indexes = append(indexes, i)
	}
	slices.Sort(indexes)
	return slices.Compact(indexes), nil
}

func (f *Format) identifierHelp() string {
	if f.kind == broker.Kafka {
		return `{"partition": "TOPIC-NUMBER", "offset": OFFSET}`
	}
	return "a messageId"
}

// ID names a message: by its messageId, or for Kafka as TOPIC-PARTITION-OFFSET.
func (f *Format) ID(r *source.Record) string {
	offset := strconv.FormatInt(r.Offset, 10)
	if f.kind == broker.Kafka {
		return partitionName(r.Partition) + "-" + offset
	}
	return f.idPrefix + offset
}

// identifier returns an itemIdentifier in the form of ID, or "".
func identifier(raw json.RawMessage) (id string) {
	if json.Unmarshal(raw, &id) == nil {
		return id
	}
	var kafka struct {
		Partition string      `json:"partition"`
		Offset    json.Number `json:"offset"` // also takes a string
	}
	if json.Unmarshal(raw, &kafka) != nil {
		return ""
	}
	return kafka.Partition + "-" + kafka.Offset.String()
}
