// Package kafkabroker is the broker.Driver for Kafka 2.4 and later, built on franz-go. Package sourced calls it.
//
// The zones of a source share one consumer group, with cooperative rebalancing. Each zone is a static member, so a new
// leader takes over its predecessor's partitions without waiting for the session to expire. Only a partition's owner
// commits its offset, also the first one. Records of aborted transactions are not delivered.
package kafkabroker

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/rubato-faas/rubato/internal/broker"
)

const (
	// sessionTimeout is how long a zone without a leader keeps its partitions.
	sessionTimeout = 30 * time.Second
	// rebalanceTimeout is how long the group waits for a member. It exceeds revokeTimeout plus requestTimeout.
	rebalanceTimeout = time.Minute
	// revokeTimeout is how long running calls may delay the move of their partition. Then their messages repeat.
	revokeTimeout = 20 * time.Second
	// refreshInterval is the period of heartbeats, and of the requests for State.
	refreshInterval = time.Second
	// requestTimeout limits the requests that a consumer makes on its own. They are repeated at the next refresh.
	requestTimeout = 3 * time.Second
	// replyTime is the part of its deadline that Check leaves to the caller, to pass the error on.
	replyTime = 300 * time.Millisecond
)

// Driver is ready to use, and safe for concurrent use.
type Driver struct {
	// Tests shorten refreshInterval and revokeTimeout with these.
	refreshInterval, revokeTimeout time.Duration
}

var _ broker.Driver = Driver{}

// Check also connects to the group's coordinator and to the leader of each partition, at their advertised addresses.
func (Driver) Check(ctx context.Context, s *broker.Subscription) error {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-replyTime))
		defer cancel()
	}
	return withProbe(ctx, s, func(p *probe) error {
		l, err := describeTopics(ctx, p.client, s.Topics)
		if err := cmp.Or(err, l.deniedErr(), l.missingErr(invalid)); err != nil {
			return err
		}
		if err := checkGroup(ctx, p.client, s.Group); err != nil {
			return err
		}
		_, err = listOffsets(ctx, p.client, l.partitions(), newest)
		return err
	})
}

// Open succeeds although topics are missing. State reports them, and they are read from their beginning once they
// exist.
func (d Driver) Open(ctx context.Context, s *broker.Subscription) (broker.Consumer, error) {
	d.refreshInterval = cmp.Or(d.refreshInterval, refreshInterval)
	d.revokeTimeout = cmp.Or(d.revokeTimeout, revokeTimeout)
	var c *consumer
	err := withProbe(ctx, s, func(p *probe) error {
		l, starts, err := d.planStart(ctx, p, s)
		if err != nil {
			return err
		}
		if c, err = newConsumer(d, s, l, starts); err != nil {
			return err
		}
		if err = c.start(ctx, p, l, starts); err != nil {
			c.Close()
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	c.opened.Store(true)
	return c, nil
}

// Delete removes the zone from the group. The last zone deletes the group with its offsets.
func (Driver) Delete(ctx context.Context, s *broker.Subscription) error {
	return withProbe(ctx, s, func(p *probe) error {
		leave := kmsg.NewPtrLeaveGroupRequest()
		leave.Group, leave.Members = s.Group, []kmsg.LeaveGroupRequestMember{{InstanceID: &s.ClientID}}
		left, err := leave.RequestWith(ctx, p.client)
		if err != nil {
			return err
		}
		err = kerr.ErrorForCode(left.ErrorCode)
		for _, m := range left.Members {
			err = cmp.Or(err, kerr.ErrorForCode(m.ErrorCode))
		}
		if err := except(err, kerr.UnknownMemberID, kerr.GroupIDNotFound); err != nil {
			return err
		}
		deleted, err := (&kmsg.DeleteGroupsRequest{Groups: []string{s.Group}}).RequestWith(ctx, p.client)
		if err != nil {
			return err
		}
		for _, g := range deleted.Groups {
			err = cmp.Or(err, kerr.ErrorForCode(g.ErrorCode))
		}
		if errors.Is(err, kerr.GroupAuthorizationFailed) {
			s.Log.Info("no permission to delete the consumer group; Kafka will expire it", "group", s.Group)
			return nil
		}
		return except(err, kerr.NonEmptyGroup, kerr.GroupIDNotFound)
	})
}
