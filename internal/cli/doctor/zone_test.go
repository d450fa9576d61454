package doctor

import (
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/daemons/report"
)

func TestCapacityOfAZone(t *testing.T) {
	for _, c := range []struct {
		capacity    report.Capacity
		zone, async bool
	}{
		{capacity: report.Capacity{LoopBusy: 0.3, Slots: 512, DefaultAsyncLimit: 256}},
		{capacity: report.Capacity{LoopBusy: 0.85, Slots: 3200}, zone: true},
		{capacity: report.Capacity{Slots: 3200, DefaultAsyncLimit: 256}, async: true},
	} {
		g := healthy()
		g[1].Report.Capacity = &c.capacity
		text := diagnose(g, nil, time.Now()).Text(500)
		if strings.Contains(text, "Add a zone") != c.zone || strings.Contains(text, "max_running to auto") != c.async {
			t.Errorf("%+v:\n%s", c.capacity, text)
		}
	}
}
