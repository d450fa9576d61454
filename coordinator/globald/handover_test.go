package globald

import "testing"

func TestWhenALeaderTransfers(t *testing.T) {
	for name, c := range map[string]struct {
		contact           busContact
		others, transfers int
		disconnected      bool
		want              bool
	}{
		"a short outage":              {contact: busContact{missed: 2, hasReachedOne: true}, others: 2},
		"its routes are lost":         {contact: busContact{missed: 3, hasReachedOne: true}, others: 2, want: true},
		"one of five was not asked":   {contact: busContact{missed: 3, hasReachedOne: true}, others: 4},
		"its predecessor was cut off": {contact: busContact{missed: 29, missedAlone: 29}, others: 2},
		"a zone reaches it":           {contact: busContact{missed: 1000}, others: 2},
		"nobody reaches it":           {contact: busContact{missed: 30, missedAlone: 30}, others: 2, want: true},
		"the lead has returned":       {contact: busContact{missed: 30, missedAlone: 30}, others: 2, transfers: 1},
		"elected without the bus":     {contact: busContact{missed: 3}, others: 2, disconnected: true, want: true},
		"all lack the bus":            {contact: busContact{missed: 3}, others: 2, disconnected: true, transfers: 1},
	} {
		if got := c.contact.mustTransfer(c.others, c.transfers, !c.disconnected); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
