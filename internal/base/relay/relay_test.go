package relay

import (
	"bytes"
	"io"
	"net"
	"testing"
	"time"
)

func TestLaneQueuesUpToItsBuffer(t *testing.T) {
	var l lane
	l.set(20*time.Millisecond, 8, 250*time.Millisecond) // 100 KB take 100 ms
	now := time.Unix(1e9, 0)
	for i, want := range []time.Duration{0, 0, 0, 50, 150} {
		admitted, due := l.enqueue(now, 100_000)
		waits, takes := max(admitted.Sub(now), 0), due.Sub(now).Round(time.Millisecond)
		if waits != want*time.Millisecond || takes != time.Duration(120+100*i)*time.Millisecond {
			t.Errorf("packet %d waits %v for the buffer, and arrives after %v", i, waits, takes)
		}
	}
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	return ln
}

func TestShapedLinkDeliversEverythingBeforeItsClose(t *testing.T) {
	server, data := listen(t), bytes.Repeat([]byte("0123456789"), 10_000)
	go func() {
		if c, err := server.Accept(); err == nil {
			_, _ = c.Write(data) // the comparison below fails without it
			_ = c.Close()
		}
	}()
	r := New(listen(t), server.Addr().String())
	defer r.Close()
	r.SetShape(Shape{RTT: 40 * time.Millisecond, UpMbps: 1000, DownMbps: 8, Buffer: 10 * time.Millisecond})
	began := time.Now()
	c, err := net.Dial("tcp", r.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	got, err := io.ReadAll(c)
	if took := time.Since(began); err != nil || !bytes.Equal(got, data) || took < 120*time.Millisecond {
		t.Errorf("%d of %d bytes after %v, which the link cannot do in less than 120 ms: %v", len(got), len(data), took, err)
	}
}
