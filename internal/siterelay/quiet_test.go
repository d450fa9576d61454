package siterelay

import (
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

func TestMeteredLinkPassesFewGrantsAndLeavesNoGap(t *testing.T) {
	var sender, receiver quiet
	now := time.Unix(0, 0)
	subject, grant := wire.SubjectGrants("shop"), wire.Grant{From: "eu", Slots: 4}
	// run returns how many grants cross the link, and the longest time for which the receiver has none.
	run := func(d time.Duration, sends bool) (crossed int, gap time.Duration) {
		for last, end := now, now.Add(d); now.Before(end); now = now.Add(100 * time.Millisecond) {
			grant.ID++
			data, _ := wire.Encode(&grant)
			if sends && sender.passes(now, subject, data) {
				receiver.receive(now, subject, data)
				crossed++
				last = now
			}
			receiver.repeat(now, func(string, any) { last = now })
			gap = max(gap, now.Sub(last))
		}
		return crossed, gap
	}
	if crossed, gap := run(150*time.Second, true); crossed != 3 || gap >= time.Second {
		t.Errorf("idle: %d grants, a gap of %v", crossed, gap)
	}
	grant.Epoch = api.Epoch{Generation: 2}
	if crossed, _ := run(time.Second, true); crossed != 1 {
		t.Errorf("a new leader: %d grants", crossed)
	}
	sender.receive(now, wire.SubjectForward("eu"), nil)
	if crossed, _ := run(time.Second, true); crossed != 10 {
		t.Errorf("after a call: %d grants", crossed)
	}
	if _, gap := run(2*repeatFor, false); gap < repeatFor-time.Second {
		t.Errorf("a sender that has stopped is silent for only %v", gap)
	}
}

func TestRangesAddUpToTheChunks(t *testing.T) {
	req, got := wire.ObjectRequest{Cursor: 7, Length: 4}, ""
	for req.Cursor == 7 {
		reply := wire.ObjectReply{Data: []byte("0123456789"), Cursor: 8}
		cutRange(&req, &reply)
		got += string(reply.Data) + " "
		req.Cursor, req.Offset = reply.Cursor, reply.Offset
	}
	if got != "0123 4567 89 " || req.Offset != 0 {
		t.Errorf("got %q, and then offset %d", got, req.Offset)
	}
}
