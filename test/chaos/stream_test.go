//go:build integration

package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

const (
	// The stream has 500 messages per second.
	keys, publishCount, publishInterval = 1000, 10, 20 * time.Millisecond
	// burst is how many messages a key gets in its turn. One alone would be handled before the next could overtake it.
	burst = 2
	// A call takes shortMs. With one of every slowEvery keys it takes longMs, so that some outlast each failover.
	shortMs, longMs, slowEvery = 20, 700, 125
	poisonMs                   = -1
)

// ledgerPoller is for checks that read the whole ledger.
var ledgerPoller = polltest.Poller{Timeout: poller.Timeout, Interval: 250 * time.Millisecond}

// stream publishes to the keys in turn at a steady rate, and has a source that consumes them in the first zone.
type stream struct {
	t      *testing.T
	c      *cluster
	broker *messageBroker
	stop   func()
	phases []phase

	mu        sync.Mutex
	published map[message]time.Time // also those that the broker has not confirmed
	confirmed []message             // without poison
	// poison has the messages that were published as such. poisonNext adds the next one.
	poison     []message
	poisonNext bool
}

// startStream needs a cluster with the broker's settings.
func startStream(t *testing.T, c *cluster, b *messageBroker) *stream {
	s := &stream{t: t, c: c, broker: b, published: map[message]time.Time{}}
	c.command(t, nil, "deploy", "batches", c.function, "--memory", "64", "--isolation", "process",
		"--env", "LEDGER="+s.ledger(), "--env", "BATCHES=1", "--anywhere=false")
	c.command(t, nil, "source", "add", "keys", "--broker", "plant", "--topic", b.topic, "--function", "batches",
		"--zone", c.zones[0].name)
	s.stop = tasks.Background(t.Context(), func(ctx context.Context) { tasks.Every(ctx, publishInterval, s.publish) })
	t.Cleanup(s.stop)
	return s
}

func (s *stream) ledger() string { return filepath.Join(s.c.dir, "batches") }

// publish never retries, so each repeat is Rubato's or the broker's.
func (s *stream) publish() {
	var records []record
	var good []message
	s.mu.Lock()
	for range publishCount {
		turn, n := len(s.published)/burst, len(s.published)%burst
		m, ms := message{key: turn % keys, number: turn/keys*burst + n}, shortMs
		if m.key%slowEvery == 0 {
			ms = longMs
		}
		if s.poisonNext {
			ms, s.poison, s.poisonNext = poisonMs, append(s.poison, m), false
		} else {
			good = append(good, m)
		}
		s.published[m] = time.Now()
		records = append(records, record{m.key, fmt.Sprintf("%d:%d:%d", m.key, m.number, ms)})
	}
	s.mu.Unlock()
	if s.broker.publish(records) == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.confirmed = append(s.confirmed, good...)
	}
}

func (s *stream) addPoison() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.poisonNext = true
}

// inject injects a fault several times. After each, it waits until messages flow again.
func (s *stream) inject(title string, times int, fault func() error) {
	s.t.Helper()
	s.phases = append(s.phases, phase{title: s.broker.kind + ": " + title, began: time.Now(), faults: times})
	for range times {
		s.t.Log(time.Now().UTC().Format("15:04:05.000"), title)
		must(s.t, fault())
		s.flows()
	}
}

// flows waits until the function has handled a message that is published from now on, and then 2 s more.
func (s *stream) flows() {
	s.t.Helper()
	now := time.Now()
	ledgerPoller.NoError(s.t, "a new message is handled", func() error {
		batches, err := readBatches(s.ledger())
		s.mu.Lock()
		defer s.mu.Unlock()
		if err == nil && !slices.ContainsFunc(batches, func(b batch) bool {
			return b.handled && s.published[b.messages[0]].After(now)
		}) {
			err = errors.New("none is")
		}
		return err
	})
	pause(2 * time.Second)
}

// end stops publishing, and waits until all is handled. It fails the test unless only the poison is missing, and each
// key's first deliveries are in order. It returns the calls that have overlapped.
func (s *stream) end() (overlapping []string) {
	s.t.Helper()
	s.stop()
	due := s.confirmed
	if s.broker.kept != nil {
		due = s.broker.kept()
	}
	var batches []batch
	err := ledgerPoller.Wait("all messages are handled", func() (err error) {
		if batches, err = readBatches(s.ledger()); err != nil {
			return err
		}
		if lost := judgeDeliveries(s.published, due, batches, nil).lost; len(lost) > 0 {
			return fmt.Errorf("%d are not", len(lost))
		}
		return nil
	})
	if err != nil || len(due) == 0 {
		s.t.Errorf("%d messages are due: %v", len(due), err)
	}
	v := judgeDeliveries(s.published, due, batches, s.phases)
	s.t.Logf("the broker has confirmed %d messages; %d are due; %d calls", len(s.confirmed), len(due), len(batches))
	reportSome(s.t, v.lost)
	reportSome(s.t, v.disordered)
	must(s.t, s.checkLetters())
	return v.overlapping
}

func reportSome(t *testing.T, problems []string) {
	t.Helper()
	const most = 10
	if len(problems) > 0 {
		t.Errorf("%d times, first:\n%s", len(problems), strings.Join(problems[:min(len(problems), most)], "\n"))
	}
}

// checkLetters returns an error unless the dead letters at the source's site are exactly the poison.
func (s *stream) checkLetters() error {
	z := s.c.zones[0]
	gateway := z.at(0, len(z.gateways))
	letters, _, err := gateway.DeadLetters(s.t.Context(), "batches", "")
	if err != nil {
		return err
	}
	s.mu.Lock()
	poison := slices.Clone(s.poison)
	s.mu.Unlock()
	if len(letters) != len(poison) {
		return fmt.Errorf("dead letters %+v, want %v", letters, poison)
	}
	for i, m := range poison {
		payload, err := gateway.DeadLetterPayload(s.t.Context(), letters[i].ID)
		if want := fmt.Appendf(nil, `"%d:%d:%d"`, m.key, m.number, poisonMs); !bytes.Contains(payload, want) {
			return errors.Join(err, fmt.Errorf("the dead letter has %s, want %s", payload, want))
		}
	}
	return nil
}

func parseMessages(values []string) ([]message, error) {
	messages := make([]message, len(values))
	for i, v := range values {
		if _, err := fmt.Sscanf(v, "%d:%d:", &messages[i].key, &messages[i].number); err != nil {
			return nil, fmt.Errorf("message %q: %w", v, err)
		}
	}
	return messages, nil
}

// readBatches reads what package ledger has written for a source.
func readBatches(file string) ([]batch, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var batches []batch
	open := map[string]int{} // by call and process
	for line := range strings.Lines(string(text[:bytes.LastIndexByte(text, '\n')+1])) {
		fields := strings.Fields(line)
		what, id, who := fields[0], fields[1], fields[1]+" "+fields[2]
		nano, err := strconv.ParseInt(fields[3], 10, 64)
		if err != nil {
			return nil, err
		}
		if what != "begin" {
			batches[open[who]].ended, batches[open[who]].handled = time.Unix(0, nano), what == "handled"
			continue
		}
		messages, err := parseMessages(fields[5:])
		if err != nil {
			return nil, err
		}
		open[who] = len(batches)
		batches = append(batches, batch{id: id, node: nodeOf(fields[4]), began: time.Unix(0, nano), messages: messages})
	}
	return batches, nil
}
