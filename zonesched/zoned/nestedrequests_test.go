package zoned

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/zonesched/internal/recent"
)

func TestLateCopyOfAResentNestedRequestIsDiscarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, m, epoch := newNestedRequests(), &wire.NestedRequest{Node: "n", ID: "1"}, api.Epoch{Generation: 1}
		r.find(m)
		for _, response := range []*wire.NestedResponse{nil, {}} { // it is handed over, returns, and completes
			isNew := r.begin(m, epoch)
			if !isNew {
				t.Fatal("a request that has not completed is discarded")
			}
			r.end(m, epoch, response)
		}
		<-time.After(recent.ResentTTL - time.Second)
		r.expire()
		isNew := r.begin(m, epoch)
		if isNew {
			t.Error("the late copy is served")
		}
	})
}
