package catalogcache

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/memstore"
)

// The tests of zoned cover how the cache follows a coordinator and its peers.

type noListener struct{}

func (noListener) FunctionsChanged(_, _ []api.Function, _ []string) {}
func (noListener) SettingsChanged(map[string]string, uint64)        {}
func (noListener) ResourcesChanged([]api.Resource)                  {}
func (noListener) SharesChanged([]api.Share)                        {}

// newCache returns a cache that has not been started, and its log.
func newCache(t testing.TB, objects objectstore.Store) (*Cache, *bytes.Buffer) {
	log := new(bytes.Buffer)
	return New(Config{Zone: "z", Dir: t.TempDir(), Interval: time.Second}, Deps{
		Log: slog.New(slog.NewTextHandler(log, nil)), Listener: noListener{}, Objects: objects,
	}), log
}

func function(name string) api.Function {
	return api.Function{
		Tenant: "t", Name: name, Version: 1, Runtime: api.RuntimeProcess, Artifact: strings.Repeat("a", 64),
		ArtifactBytes: 1, MemoryMB: 100, Timeout: time.Minute,
	}
}

// save writes the file as a scheduler that stops does.
func save(c *Cache) {
	stopped, stop := context.WithCancel(context.Background())
	stop()
	c.file.markDirty()
	c.file.keepSaved(stopped)
}

// The file has all functions. It is not written for each change, but the last change is written at shutdown.
func TestFileIsNotWrittenForEachChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newCache(t, nil)
		writes, release, write := 0, make(chan struct{}), c.file.write
		c.file.write = func(path string, b func(io.Writer) error) error {
			writes++
			defer func() { <-release }()
			return write(path, b)
		}
		group := tasks.NewGroup()
		group.Go(func() { c.file.keepSaved(group.Ctx) })
		const many = 50
		for i := range many {
			c.change([]api.Function{function(fmt.Sprint("f", i))}, nil, nil)
			c.file.markDirty()
			synctest.Wait()
		}
		close(release)
		group.Close()
		if s, err := c.file.read(); err != nil || len(s.Functions) != many || writes != 2 {
			t.Errorf("%d functions after %d writes, %v: want %d after 2", len(s.Functions), writes, err, many)
		}
	})
}

// The file is only a copy: one of an unknown version is ignored with a warning.
func TestFileOfAnotherVersion(t *testing.T) {
	c, log := newCache(t, nil)
	c.change([]api.Function{function("f")}, nil, nil)
	save(c)
	written, err := os.ReadFile(c.file.path)
	if err != nil || !bytes.HasPrefix(written, []byte(`{"version":10`)) {
		t.Fatalf("%s, %v: want version 10", written, err)
	}
	for with, known := range map[string]int{
		`"version":1`: 1, `"version":1,"more":true`: 1, `"version":2`: 1, `"version":0`: 0,
		fmt.Sprintf(`"version":%d`, fileVersion+1): 0,
	} {
		changed := bytes.Replace(written, []byte(`"version":10`), []byte(with), 1)
		if err := os.WriteFile(c.file.path, changed, 0o600); err != nil {
			t.Fatal(err)
		}
		log.Reset()
		if s, err := c.file.read(); err != nil || len(s.Functions) != known {
			t.Errorf("%s: %d functions, %v: want %d", with, len(s.Functions), err, known)
		}
		if warned := strings.Contains(log.String(), "this release reads 1"); warned != (known == 0) {
			t.Errorf("%s: log %q", with, log)
		}
	}
}

// A site deletes copies of artifacts that no function needs, but only while it knows all functions.
func TestUnusedCopiesAreDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, store := t.Context(), memstore.New(1<<20)
		c, _ := newCache(t, store)
		f, old := function("f"), function("f")
		old.Version, old.Artifact = 0, strings.Repeat("b", 64)
		c.change([]api.Function{f}, map[string]api.Published{"t/f": {Versions: []api.Function{old}}}, nil)
		c.asOf.Store(new(time.Now()))
		key := func(digest string) string { return objectstore.ArtifactKey("t", digest) }
		unused := key(strings.Repeat("c", 64))
		used := []string{key(f.Artifact), key(old.Artifact), objectstore.ObjectKey("t", "input")}
		for _, k := range append(used, unused) {
			if _, err := store.Put(ctx, k, strings.NewReader("x")); err != nil {
				t.Fatal(err)
			}
		}
		has := func(k string) bool { _, err := store.Stat(ctx, k); return err == nil }
		copies := c.artifacts.copies
		copies.Grace = 0
		for _, want := range []int{3, 2} { // the first sweep only remembers what is unused
			if kept, _, err := copies.Sweep(ctx); err != nil || kept != want {
				t.Errorf("%d copies are kept, want %d: %v", kept, want, err)
			}
		}
		if has(unused) || !has(used[0]) || !has(used[1]) || !has(used[2]) {
			t.Error("want the unused copy to go, and nothing else")
		}
		<-time.After(3 * c.cfg.Interval)
		if _, _, err := copies.Sweep(ctx); !errors.Is(err, api.ErrUnavailable) {
			t.Errorf("a sweep with an old catalog: %v", err)
		}
	})
}

// BenchmarkDeployment is what a scheduler does for a redeployed function, among many others.
func BenchmarkDeployment(b *testing.B) {
	for _, n := range []int{200, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			c, _ := newCache(b, nil)
			fns := make([]api.Function, n)
			for i := range fns {
				fns[i] = function(fmt.Sprint("f", i))
			}
			c.change(fns, nil, nil)
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				c.change(fns[i%n:i%n+1], nil, nil)
				c.file.markDirty()
			}
		})
	}
}
