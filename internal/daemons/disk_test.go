//go:build integration

package daemons_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/testkit/disktest"
	"github.com/rubato-faas/rubato/internal/testkit/logtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

func TestIntegrationFullDisk(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	disk := disktest.New(t)
	disk.Exempt("nodes")
	disk.Exempt("etcd") // its rare writes would make the outcome depend on timing
	log, lines := logtest.New()
	cl, c := upWithLog(ctx, t, disk.Dir, log)
	wordcount(ctx, t, c)

	content := bytes.Repeat([]byte("word "), 200_000)
	put := func(key string, b []byte) error {
		_, err := c.Put(ctx, key, int64(len(b)), reader(b))
		return err
	}
	call := client.Invocation{Function: "wordcount", Inputs: []string{"kept"}}
	rejected := func(what string, err error) {
		t.Helper()
		e, ok := errors.AsType[*client.Error](err)
		if !ok || e.Status != http.StatusInsufficientStorage || !strings.Contains(e.Message, "not enough disk space on ") {
			t.Fatalf("%s: %v; want 507", what, err)
		}
	}
	for _, key := range []string{"kept", "deleted"} {
		must(t, put(key, content))
	}
	accepted, err := c.InvokeAsync(ctx, call)
	must(t, err)

	disk.Fill(disktest.Size/20 + 1<<20)
	rejected("an upload that would fill the disk", put("large", bytes.Repeat(content, 20)))

	disk.Fill(0) // the reserve is then released
	rejected("upload", put("new", content))
	_, err = c.InvokeAsync(ctx, call)
	rejected("asynchronous call", err)
	_, err = c.Invoke(ctx, call)
	must(t, err)
	polltest.NoError(t, "delete an object", func() error { return c.Remove(ctx, "deleted") })

	// A client that does not check the disk makes a write of NATS fail, which closes the stream.
	nc, err := nats.Connect(cl.Servers.NATSURL, nats.ReconnectWait(20*time.Millisecond))
	must(t, err)
	defer nc.Close()
	polltest.NoError(t, "close the stream", func() error {
		disk.Fill(0)
		// A closed stream does not reply, but neither does a busy one in time. Only the log tells them apart.
		_, err := nc.Request("$O.rubato_objects.C.other", content, 200*time.Millisecond)
		for len(lines) > 0 {
			if strings.Contains(<-lines, "OBJ_rubato_objects' critical write error") {
				return nil
			}
		}
		return errors.Join(errors.New("no write has failed"), err)
	})
	rejected("upload to a closed stream", put("new", content))

	disk.Free()
	polltest.NoError(t, "restart of NATS", func() error {
		if nc.Stats().Reconnects == 0 {
			return errors.New("the server has not restarted on its port")
		}
		return put("new", content)
	})
	later, err := c.InvokeAsync(ctx, call)
	must(t, err)
	if a, b := finished(ctx, t, c, accepted), finished(ctx, t, c, later); a != b {
		t.Errorf("results before and after: %q and %q", a, b)
	}
	for _, key := range []string{"kept", "new"} {
		r, _, err := c.Get(ctx, key)
		must(t, err)
		got, err := io.ReadAll(r)
		if must(t, errors.Join(err, r.Close())); !bytes.Equal(got, content) {
			t.Errorf("object %s has other content", key)
		}
	}
}
