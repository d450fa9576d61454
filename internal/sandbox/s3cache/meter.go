package s3cache

import (
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// Meter counts the reads of one sandbox. The zero value is ready, and it is safe for concurrent use. Bytes are counted
// before the function receives them, so a Take after a call has all that the call has read.
type Meter struct {
	mu    sync.Mutex
	use   api.S3Use
	waits int       // misses in progress
	since time.Time // up to when times are counted
	times Times
}

// Times says how long a sandbox has waited for the store.
type Times struct {
	// Download is the time for which at least one miss was in progress. FirstByte is the part of it in which all of them
	// still waited for the store's response.
	Download, FirstByte time.Duration
}

// Take returns the counts and times since the last Take.
func (m *Meter) Take() (api.S3Use, Times) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.advanceLocked()
	use, times := m.use, m.times
	m.use = api.S3Use{}
	m.times = Times{}
	return use, times
}

func (m *Meter) add(use api.S3Use) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.use.Add(use)
}

// downloading counts the time from start until done is first called. It is called when the response begins.
func (m *Meter) downloading(start time.Time) (done func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.waits++
	if m.waits == 1 {
		if start.After(m.since) {
			m.since = start
		}
		m.times.FirstByte += time.Since(m.since)
	}
	return sync.OnceFunc(func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.advanceLocked()
		m.waits--
	})
}

func (m *Meter) advanceLocked() {
	now := time.Now()
	if m.waits > 0 {
		m.times.Download += now.Sub(m.since)
	}
	m.since = now
}
