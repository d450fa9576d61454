package failover

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/rubato-faas/rubato/internal/meter"
)

// Usage travels without latency here, so that it draws no random numbers. The tests of usagestore lose its messages.

// usage is what a zone has run, and what it has stored about that.
type usage struct {
	executed []execution
	ledger   []byte
}

type execution struct {
	on   *node
	life int
}

func (n *node) startMeter() {
	n.outbox = meter.NewOutbox(fmt.Sprint(n.name, "/", n.life), nil)
	n.repeat(meter.ReportInterval, func() { n.deliverUsage(false) })
}

func (n *node) deliverUsage(flush bool) {
	n.outbox.Add(n.now, n.core.TakeUsage(n.now))
	_ = n.outbox.Deliver(flush, func(r *meter.Report) (meter.Receipt, error) {
		for _, s := range n.zone.schedulers {
			if s.up && !s.paused && s.book != nil && s.partition == 0 && n.partition == 0 && s.core.Epoch() == n.core.Epoch() {
				err := s.book.Receive(n.now, r)
				if r.Flush {
					s.saveUsage()
				}
				return s.book.Receipt(r.Source), err
			}
		}
		return meter.Receipt{}, errors.New("no leader")
	})
}

func (z *zone) storedLedger() *meter.Ledger {
	l := meter.NewLedger(start, "id", meter.MonthOf(start), z.name, "hub")
	if z.ledger != nil {
		if err := json.Unmarshal(z.ledger, l); err != nil {
			panic(err)
		}
	}
	return l
}

// keepUsage models usagestore.Keeper.
func (s *scheduler) keepUsage() {
	switch {
	case !s.serves || s.partition != 0:
	case s.book == nil:
		l := s.zone.storedLedger()
		if s.bug == forgetsBatches {
			l.Batches = nil
		}
		l.Epoch, s.book = s.core.Epoch(), meter.Open(s.now, l)
		s.saveUsage()
	case s.book.Due(s.now):
		s.saveUsage()
	}
}

func (s *scheduler) saveUsage() {
	_ = s.book.Save(s.now, func(l *meter.Ledger) (err error) {
		if s.zone.storedLedger().Epoch.Compare(l.Epoch) > 0 {
			return errors.New("replaced")
		}
		s.zone.ledger, err = json.Marshal(l)
		return err
	})
}

// checkUsage checks that no execution counts twice, and that only a node's own failure loses any.
func (w *world) checkUsage() {
	for _, z := range w.zones {
		for _, n := range z.nodes {
			n.deliverUsage(true)
		}
		var counted, least int64
		for _, r := range z.storedLedger().Tally.Rows() {
			counted += r.Calls
		}
		for _, e := range z.executed {
			if e.on.life == e.life {
				least++
			}
		}
		if most := int64(len(z.executed)); counted < least || counted > most {
			w.violated("", "the usage of zone %s has %d calls, want %d to %d", z.name, counted, least, most)
		}
	}
}
