package chaos

import (
	"fmt"
	"slices"
	"time"
)

// message is a key's sequence number.
type message struct{ key, number int }

func (m message) String() string { return fmt.Sprintf("message %d of key %d", m.number, m.key) }

// batch is a call of a source, as the function itself recorded it.
type batch struct {
	id, node     string
	began, ended time.Time // ended is zero if the call was interrupted, or still runs
	handled      bool      // it has ended without an error
	messages     []message
}

func (b *batch) String() string {
	const clock = "15:04:05.000"
	return fmt.Sprintf("call %s on %s from %s to %s",
		b.id, b.node, b.began.UTC().Format(clock), b.ended.UTC().Format(clock))
}

// phase is the time from one kind of fault to the next, with what the function saw in it.
type phase struct {
	title  string
	began  time.Time
	faults int
	// handled counts the messages that were handled for the first time, and repeats the further times.
	handled, repeats int
	// pause is the longest time between two first deliveries, and delay the longest from publication to one.
	pause, delay time.Duration
}

// deliveryVerdict has the violated guarantees of a source.
type deliveryVerdict struct{ lost, disordered, overlapping []string }

// judgeDeliveries compares what was published with what the function saw, and fills in the phases, which are in order.
// Each message that is due must be handled. Others may be: a broker can lose them, or have them without saying so.
func judgeDeliveries(published map[message]time.Time, due []message, batches []batch, phases []phase) deliveryVerdict {
	var v deliveryVerdict
	batches = slices.Clone(batches)
	slices.SortStableFunc(batches, func(a, b batch) int { return a.began.Compare(b.began) })
	handled, highest, last := map[message]bool{}, map[int]int{}, map[int]*batch{}
	var progress time.Time
	for i := range batches {
		b := &batches[i]
		p := phaseAt(phases, b.began)
		for _, m := range b.messages {
			if before := last[m.key]; before != nil && before != b && before.ended.After(b.began) {
				v.overlapping = append(v.overlapping, fmt.Sprintf("key %d: %v overlaps %v", m.key, b, before))
			} else {
				last[m.key] = b
			}
			if !b.handled {
				continue
			} else if handled[m] {
				p.repeats++
				continue
			}
			if m.number < highest[m.key] {
				v.disordered = append(v.disordered, fmt.Sprintf("%v came after message %d, in %v", m, highest[m.key], b))
			}
			if !progress.IsZero() {
				p.pause = max(p.pause, b.began.Sub(progress))
			}
			p.handled, p.delay = p.handled+1, max(p.delay, b.began.Sub(published[m]))
			handled[m], highest[m.key], progress = true, max(highest[m.key], m.number), b.began
		}
	}
	for _, m := range due {
		if !handled[m] {
			v.lost = append(v.lost, fmt.Sprintf("%v, published at %s, is lost", m, published[m].UTC().Format(time.StampMilli)))
		}
	}
	return v
}

// phaseAt returns the phase of a time. Before the first one, it returns one that nobody reads.
func phaseAt(phases []phase, t time.Time) *phase {
	for i := len(phases) - 1; i >= 0; i-- {
		if !phases[i].began.After(t) {
			return &phases[i]
		}
	}
	return &phase{}
}
