// Package brokertest has the tests that every broker.Driver must pass.
package brokertest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/broker"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

const timeout = time.Minute

// Fixture is a broker with one empty topic of one partition, which no other test uses.
type Fixture struct {
	Driver broker.Driver
	// Endpoint has a password that the broker requires.
	Endpoint broker.Endpoint
	Topic    string
	// Publish returns when the broker has stored the values.
	Publish func(values ...string)
}

// Subscription returns one of a zone's leader.
func Subscription(e broker.Endpoint, name string, topics ...string) *broker.Subscription {
	if e.Dial == nil {
		e.Dial = new(net.Dialer).DialContext
	}
	return &broker.Subscription{
		Endpoint: e, Tenant: "acme", Source: name, ID: api.SHA256([]byte(name))[:api.SourceIDLen],
		Group: "rubato_acme_" + name, ClientID: "rubato_acme_" + name + "_edge", Topics: topics,
		Log: slog.New(slog.DiscardHandler), Leads: func() bool { return true },
		Revoke: func(context.Context, []broker.Partition) []broker.Position { return nil },
	}
}

// Open opens a consumer that is closed with the test, if not earlier.
func Open(t *testing.T, d broker.Driver, s *broker.Subscription) broker.Consumer {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	c, err := d.Open(ctx, s)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// Expect fetches messages until it has as many as values, and compares them.
func Expect(t *testing.T, c broker.Consumer, values ...string) (all []broker.Message) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	var got []string
	for len(all) < len(values) {
		fetched, err := c.Fetch(ctx)
		if err != nil {
			t.Fatalf("fetch after %.40q: %v", got, err)
		}
		for _, m := range fetched {
			all, got = append(all, m), append(got, string(m.Value))
		}
	}
	if !slices.Equal(got, values) {
		t.Fatalf("fetched %.40q, want %.40q", got, values)
	}
	return all
}

// CommitAfter commits a message and those before it.
func CommitAfter(t *testing.T, c broker.Consumer, m *broker.Message) {
	t.Helper()
	if err := c.Commit(t.Context(), []broker.Position{{Partition: m.Partition, Next: m.Offset + 1}}); err != nil {
		t.Fatal(err)
	}
}

// Run tests the contract of broker.Driver. name is a valid name for a topic, and differs between the calls of setUp.
func Run(t *testing.T, setUp func(t *testing.T, name string) Fixture) {
	for name, test := range map[string]func(*testing.T, *Fixture, *broker.Subscription){
		"start": testStart, "successor": testSuccessor, "check": testCheck, "delete": testDelete, "backlog": testBacklog,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := setUp(t, name)
			test(t, &f, Subscription(f.Endpoint, name, f.Topic))
		})
	}
}

// testStart: the position exists when Open returns, before anything is fetched or committed.
func testStart(t *testing.T, f *Fixture, s *broker.Subscription) {
	f.Publish("before")
	Open(t, f.Driver, s).Close()
	f.Publish("after")
	Expect(t, Open(t, f.Driver, s), "after")
}

// testSuccessor: what a failed leader has not committed repeats, in order and before newer messages.
func testSuccessor(t *testing.T, f *Fixture, s *broker.Subscription) {
	failed := *s
	failed.Leads = func() bool { return false }
	old := Open(t, f.Driver, &failed)
	f.Publish("a")
	CommitAfter(t, old, &Expect(t, old, "a")[0])
	f.Publish("b", "c")
	first := Expect(t, old, "b", "c")
	successor := Open(t, f.Driver, s)
	f.Publish("d")
	again := Expect(t, successor, "b", "c", "d")
	for i, m := range first {
		if again[i].Offset != m.Offset || !again[i].Time.Equal(m.Time) {
			t.Errorf("%s repeats with offset %d and time %v, want %d and %v",
				m.Value, again[i].Offset, again[i].Time, m.Offset, m.Time)
		}
	}
}

func testCheck(t *testing.T, f *Fixture, s *broker.Subscription) {
	c := Open(t, f.Driver, s)
	f.Publish("a")
	if err := f.Driver.Check(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	wrong := *s
	wrong.Password += "x"
	if err := f.Driver.Check(t.Context(), &wrong); !errors.Is(err, api.ErrInvalid) {
		t.Errorf("wrong password: %v, want api.ErrInvalid", err)
	}
	f.Publish("b")
	Expect(t, c, "a", "b")
}

func testDelete(t *testing.T, f *Fixture, s *broker.Subscription) {
	c := Open(t, f.Driver, s)
	f.Publish("dropped")
	Expect(t, c, "dropped")
	c.Close()
	for range 2 {
		if err := f.Driver.Delete(t.Context(), s); err != nil {
			t.Fatal(err)
		}
	}
	c = Open(t, f.Driver, s)
	f.Publish("new")
	Expect(t, c, "new")
}

// testBacklog: the lag is known without a Fetch, and a backlog arrives in parts.
func testBacklog(t *testing.T, f *Fixture, s *broker.Subscription) {
	c := Open(t, f.Driver, s)
	values := make([]string, 64)
	for i := range values {
		values[i] = fmt.Sprintf("%-*d", 3*broker.FetchBytes/len(values), i)
	}
	f.Publish(values...)
	polltest.Until(t, "the lag is known", func() bool { return c.State().Unfetched == int64(len(values)) })
	first, err := c.Fetch(t.Context())
	if err != nil || len(first) > len(values)*2/3 {
		t.Fatalf("the first fetch has %d of %d messages: %v", len(first), len(values), err)
	}
	Expect(t, c, values[len(first):]...)
	polltest.Until(t, "there is no lag", func() bool { return c.State().Unfetched == 0 })
}
