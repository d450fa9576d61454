package zoned

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
	"github.com/rubato-faas/rubato/messaging"
)

// The node of a model server reports once, and is lost. Other nodes still get its addresses: at once, again later,
// before the hello if they are new, and from the next leader.
func TestLeadersTellNodesTheDenyList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		first, second := b.scheduler("a", nil), b.scheduler("b", nil)
		b.worker("n1", 1, first, second)
		received := func(pattern string) chan string {
			got := make(chan string, 1024)
			_, err := b.bus.Subscribe(pattern, "", func(m *messaging.Msg) {
				var list wire.Deny
				_ = wire.Decode(m.Data, &list) // other messages have no addresses
				got <- fmt.Sprint(m.Subject, list.Addresses)
			})
			b.must(err)
			return got
		}
		want := func(got chan string, want string) {
			t.Helper()
			select {
			case m := <-got:
				if m != want {
					t.Fatalf("got %s, want %s", m, want)
				}
			case <-time.After(denyInterval + time.Second):
				t.Fatalf("no %s", want)
			}
		}
		all, late := received(wire.SubjectAllNodes("z", "deny")), received(wire.SubjectNode("z", "late", "*"))
		b.send(b.bus, wire.SubjectHeartbeat("z"), &wire.Heartbeat{Zone: "z", Node: "gpu", Deny: []string{"gpu:1"}})
		want(all, "rb.z.z.all.deny[gpu:1]")
		want(all, "rb.z.z.all.deny[gpu:1]")

		b.send(b.bus, wire.SubjectHeartbeat("z"), &wire.Heartbeat{Zone: "z", Node: "late", Boot: 1, WantsHello: true})
		want(late, "rb.z.z.n.late.deny[gpu:1]")
		want(late, "rb.z.z.n.late.hello[]")

		first.stop()
		first.wait()
		polltest.Until(t, "b leads", second.leads)
		want(received(wire.SubjectAllNodes("z", "deny")), "rb.z.z.all.deny[gpu:1]")
	})
}
