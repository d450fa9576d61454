package kafkabroker

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// partitionID is a partition, whoever owns it.
type partitionID struct {
	topic string
	index int32
}

func (a partitionID) compare(b partitionID) int {
	return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.index, b.index))
}

type offsets map[partitionID]int64

func sortedIDs[V any](m map[partitionID]V) []partitionID {
	return slices.SortedFunc(maps.Keys(m), partitionID.compare)
}

// layout is what Kafka says about a subscription's topics.
type layout struct {
	brokers int
	// topics has those that exist and may be read. missing and denied name the first of the others, if any.
	topics          map[string]topicInfo
	missing, denied string
}

// missingErr has the kind api.ErrUnavailable in a consumer's State, so that the caller keeps the consumer. The next one
// might not know that the topic has appeared later, and skip its first records.
func (l layout) missingErr(kind func(string, ...any) error) error {
	if l.missing == "" {
		return nil
	}
	return kind("topic %q does not exist: create it, or correct its name", l.missing)
}

func (l layout) deniedErr() error {
	if l.denied == "" {
		return nil
	}
	return invalid("access to topic %q is denied: grant the Kafka user Read on it", l.denied)
}

type topicInfo struct {
	// id changes when the topic is created again. It is zero before Kafka 2.8.
	id         [16]byte
	partitions int32
}

func (l layout) partitions() (all []partitionID) {
	for _, name := range slices.Sorted(maps.Keys(l.topics)) {
		for i := range l.topics[name].partitions {
			all = append(all, partitionID{name, i})
		}
	}
	return all
}

// describeTopics creates no topic.
func describeTopics(ctx context.Context, client *kgo.Client, topics []string) (layout, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation, req.IncludeTopicAuthorizedOperations = false, true
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return layout{}, err
	}
	l := layout{brokers: len(resp.Brokers), topics: map[string]topicInfo{}}
	for _, t := range resp.Topics {
		if t.Topic == nil {
			continue
		}
		// Brokers that do not report the operations send a negative number or 0.
		unreadable := t.AuthorizedOperations > 0 && t.AuthorizedOperations&(1<<kmsg.ACLOperationRead) == 0
		switch err := kerr.ErrorForCode(t.ErrorCode); {
		case isAny(err, kerr.UnknownTopicOrPartition, kerr.InvalidTopicException):
			l.missing = cmp.Or(l.missing, *t.Topic)
		case unreadable, errors.Is(err, kerr.TopicAuthorizationFailed):
			l.denied = cmp.Or(l.denied, *t.Topic)
		case err != nil:
			return layout{}, err
		default:
			l.topics[*t.Topic] = topicInfo{t.TopicID, int32(len(t.Partitions))}
		}
	}
	return l, nil
}

// The ends of a partition, as timestamps of a ListOffsets request. newest stops before the first open transaction.
const (
	newest int64 = -1
	oldest int64 = -2
)

// listOffsets takes sorted partitions. With an error, it still returns the offsets that it has got.
func listOffsets(ctx context.Context, client *kgo.Client, partitions []partitionID, end int64) (offsets, error) {
	found := offsets{}
	if len(partitions) == 0 {
		return found, nil
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = 1 // read committed
	for i, id := range partitions {
		if i == 0 || id.topic != partitions[i-1].topic {
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: id.topic})
		}
		p, t := kmsg.NewListOffsetsRequestTopicPartition(), &req.Topics[len(req.Topics)-1]
		p.Partition, p.Timestamp = id.index, end
		t.Partitions = append(t.Partitions, p)
	}
	resp, err := req.RequestWith(ctx, client)
	if resp == nil {
		return found, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				found[partitionID{t.Topic, p.Partition}] = p.Offset
			}
			err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
		}
	}
	return found, err
}

// fetchCommits returns the metadata of each offset that the group has committed.
func fetchCommits(ctx context.Context, client *kgo.Client, group string) (map[partitionID]string, error) {
	req, g := kmsg.NewPtrOffsetFetchRequest(), kmsg.NewOffsetFetchRequestGroup()
	g.Group = group
	req.Groups = append(req.Groups, g)
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, except(err, kerr.GroupIDNotFound)
	}
	commits := map[partitionID]string{}
	for _, g := range resp.Groups {
		err = cmp.Or(err, kerr.ErrorForCode(g.ErrorCode))
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
				if p.Offset >= 0 {
					commits[partitionID{t.Topic, p.Partition}] = *cmp.Or(p.Metadata, new(string))
				}
			}
		}
	}
	return commits, except(err, kerr.GroupIDNotFound)
}

// checkGroup sends a heartbeat for a member that does not exist. That needs the same permission as joining, and changes
// nothing. A new cluster has no coordinator until shortly after the first request for one.
func checkGroup(ctx context.Context, client *kgo.Client, group string) error {
	resp, err := (&kmsg.HeartbeatRequest{Group: group, MemberID: "check"}).RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	return except(err,
		kerr.UnknownMemberID, kerr.GroupIDNotFound, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress)
}

// hasOrphans reports whether the group is stable although one of the partitions has no owner.
func hasOrphans(ctx context.Context, client *kgo.Client, group string, partitions []partitionID) (bool, error) {
	resp, err := (&kmsg.DescribeGroupsRequest{Groups: []string{group}}).RequestWith(ctx, client)
	if err != nil {
		return false, err
	}
	owned := map[partitionID]bool{}
	for _, g := range resp.Groups {
		if g.State != "Stable" {
			return false, kerr.ErrorForCode(g.ErrorCode)
		}
		for _, m := range g.Members {
			var a kmsg.ConsumerMemberAssignment
			_ = a.ReadFrom(m.MemberAssignment) // an empty assignment is not decodable
			for _, t := range a.Topics {
				for _, i := range t.Partitions {
					owned[partitionID{t.Topic, i}] = true
				}
			}
		}
	}
	return slices.ContainsFunc(partitions, func(id partitionID) bool { return !owned[id] }), nil
}
