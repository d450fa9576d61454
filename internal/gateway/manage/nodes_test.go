package manage

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rubato-faas/rubato/zonesched/admin/admintest"
)

// stalledReader is a client that reads nothing until done is closed.
type stalledReader struct {
	http.ResponseWriter
	done <-chan struct{}
}

func (r stalledReader) Write(b []byte) (int, error) {
	<-r.done
	return len(b), nil
}

func TestFullListsWaitForEachOtherButNotForReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const requests = 10
		var begun atomic.Int32
		reply := make(chan struct{})
		d := newFixture(t, "off")
		d.admin = admintest.New("test", func(_, kind, _ string) (string, error) {
			if kind == "nodes" {
				begun.Add(1)
				<-reply
			}
			return "{}", nil
		})
		d.rewire(t)
		for range requests {
			w := stalledReader{httptest.NewRecorder(), t.Context().Done()}
			go d.h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), "GET", "http://localhost/v1/nodes", nil))
		}
		synctest.Wait()
		if n := begun.Load(); n != maxFullLists {
			t.Errorf("%d lists are built at once", n)
		}
		d.want(d.do("GET", "/v1/nodes?sandboxes=0", "", ""), 200, "[]")
		close(reply)
		synctest.Wait()
		if n := begun.Load(); n != requests {
			t.Errorf("only %d lists were built while nobody reads", n)
		}
	})
}

func TestSilentZonesDoNotBlockFullLists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var begun atomic.Int32
		d := newFixture(t, "off")
		d.admin = admintest.New("test", func(zone, kind, _ string) (string, error) {
			switch {
			case strings.HasPrefix(zone, "silent"):
				<-t.Context().Done()
			case kind == "nodes":
				begun.Add(1)
				<-t.Context().Done()
			}
			return "{}", nil
		})
		d.rewire(t)
		for _, prefix := range []string{"silent", "healthy"} {
			for i := range 2 * maxFullLists {
				url := fmt.Sprintf("http://localhost/v1/nodes?zone=%s%d", prefix, i)
				go d.h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), "GET", url, nil))
			}
			synctest.Wait()
		}
		if n := begun.Load(); n != maxFullLists {
			t.Errorf("%d lists of healthy zones are built at once, want %d", n, maxFullLists)
		}
	})
}
