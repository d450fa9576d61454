package s3cache

import (
	"io"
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
	reads int       // of their bodies, in progress
	since time.Time // up to when times are counted
	times Times
}

// Times says how long a sandbox has waited for the store.
type Times struct {
	// Download is the time for which at least one miss was in progress. Transfer is the part of it in which the proxy
	// received and cached a body. The rest has passed before the first byte, while the function did not read, or while
	// it followed another sandbox's download.
	Download, Transfer time.Duration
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

// downloading counts the time from start until done is first called.
func (m *Meter) downloading(start time.Time) (done func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.waits++
	if m.waits == 1 && start.After(m.since) {
		m.since = start
	}
	return sync.OnceFunc(func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.advanceLocked()
		m.waits--
	})
}

func (m *Meter) addReads(count int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.advanceLocked()
	m.reads += count
}

// meteredBody is the body of a miss. The time of its reads counts as transfer.
type meteredBody struct {
	io.ReadCloser
	meter *Meter
}

func (b meteredBody) Read(p []byte) (int, error) {
	b.meter.addReads(1)
	defer b.meter.addReads(-1)
	return b.ReadCloser.Read(p)
}

func (m *Meter) advanceLocked() {
	now := time.Now()
	if m.waits > 0 {
		m.times.Download += now.Sub(m.since)
	}
	if m.reads > 0 {
		m.times.Transfer += now.Sub(m.since)
	}
	m.since = now
}
