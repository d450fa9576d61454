package health

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/testkit/logtest"
	"github.com/rubato-faas/rubato/internal/testkit/natstest"
)

func TestOnlyUnusableKeyPairsAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := natstest.NewCA(t)
		cert, key := ca.Issue()
		c := New("", ops.TLSFiles{Cert: cert, Key: key}, ops.TLSFiles{CA: ca.File, Cert: cert, Key: key}, ops.TLSFiles{})
		log, lines := logtest.New()
		want := func(state string, remarks, logged int) {
			t.Helper()
			got := c.checkFiles(t.Context(), log)
			if len(got) != remarks || len(lines) != logged {
				t.Errorf("%s: got %v and %d log lines, want %d and %d", state, got, len(lines), remarks, logged)
			}
		}
		move := func(from, to string) {
			err := os.Rename(from, to)
			if err != nil {
				t.Error(err)
			}
		}
		want("unchanged", 0, 0)

		copiedCert, copiedKey := ca.Issue()
		move(copiedCert, cert)
		time.AfterFunc(copyTimeout/2, func() { move(copiedKey, key) })
		want("during a copy", 0, 0)

		nextCert, nextKey := ca.Issue()
		move(nextCert, cert)
		want("wrong key", 1, 1)
		want("still the wrong key", 1, 1)
		move(nextKey, key)
		want("repaired", 0, 1)
		move(key, nextKey)
		want("no key", 1, 2)
	})
}
