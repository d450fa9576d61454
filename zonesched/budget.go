package zonesched

import (
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/internal/link"
)

// budget limits the bytes a day that calls which could run here spend on links to other sites.
type budget struct {
	limit int64 // 0: none
	Spending
}

// Spending is what a zone has spent of Config.ForwardBudgetMB. Leaders store it for their successors.
type Spending struct {
	// Day counts days in UTC since 1970.
	Day   int64 `json:"day"`
	Bytes int64 `json:"bytes"`
}

// today returns the bytes that were spent today. If the clock goes back, the later day continues.
func (b *budget) today(now time.Time) int64 {
	if day := now.Unix() / (24 * 60 * 60); day > b.Day {
		b.Spending = Spending{Day: day}
	}
	return b.Bytes
}

func (b *budget) allows(now time.Time, bytes int64) bool {
	return b.limit == 0 || bytes == 0 || b.today(now)+bytes <= b.limit
}

// spend adds bytes. They are negative if a prediction was too high.
func (b *budget) spend(now time.Time, bytes int64) { b.Bytes = max(b.today(now)+bytes, 0) }

// restore takes what an earlier leader has stored. That may have been this scheduler, so it is not added.
func (b *budget) restore(now time.Time, s Spending) {
	if spent := b.today(now); s.Day == b.Day {
		b.Bytes = max(spent, s.Bytes)
	}
}

// view returns the zero value if there is no limit.
func (b *budget) view(now time.Time) api.ForwardBudget {
	if b.limit == 0 {
		return api.ForwardBudget{}
	}
	return api.ForwardBudget{LimitBytes: b.limit, SpentBytes: b.today(now)}
}

// linkCost is how many more bytes cross the link if the call leaves than if its data were copied here.
func (c *call) linkCost(t link.Traffic) int64 { return max(t.Bytes()-c.lacks.bytes, 0) }

// Spending returns what the zone has spent of its budget, or the zero value if it has none.
func (in *Inspector) Spending() Spending {
	if in.peers.budget.limit == 0 {
		return Spending{}
	}
	return in.peers.budget.Spending
}
