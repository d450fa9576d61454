package imagestore

import (
	"archive/zip"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/stage"
)

// zipFile is a file of a zip.
type zipFile struct {
	name, body string
	mode       fs.FileMode
}

func newStore(t *testing.T) *Store {
	t.Helper()
	s, err := New(filepath.Join(t.TempDir(), "store"), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		s.Close()
		if err := stage.Remove(s.Dir()); err != nil { // its directories are read-only
			t.Error(err)
		}
	})
	return s
}

// put writes content to dir under its digest, as a node keeps it.
func put(t *testing.T, dir string, content []byte) (digest string) {
	t.Helper()
	digest = fmt.Sprintf("%x", sha256.Sum256(content))
	err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, digest), content, 0o644))
	if err != nil {
		t.Fatal(err)
	}
	return digest
}

// zipped returns a function whose artifact is a zip, and the path of the zip.
func zipped(t *testing.T, files ...zipFile) (*api.Function, string) {
	t.Helper()
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	for _, f := range files {
		h := &zip.FileHeader{Name: f.name, Method: zip.Deflate}
		h.SetMode(f.mode)
		w, err := z.CreateHeader(h)
		if err == nil {
			_, err = io.WriteString(w, f.body)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	fn := &api.Function{Artifact: put(t, dir, b.Bytes()), Package: api.PackageZip}
	return fn, filepath.Join(dir, fn.Artifact)
}

func TestFilesStayUntilForgottenAndReleased(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	fn, file := zipped(t, zipFile{"x", "x", 0o644})
	a, err1 := s.Open(t.Context(), fn, file, Access{})
	b, err2 := s.Open(t.Context(), fn, file, Access{})
	if err1 != nil || err2 != nil || a.Root != b.Root {
		t.Fatalf("%s, %v; %s, %v", a.Root, err1, b.Root, err2)
	}
	for i, step := range []func(){
		func() { s.Release(&a) }, func() { s.Release(&a) }, func() { s.Forget(fn.Artifact) }, func() { s.Release(&b) },
	} {
		step()
		s.working.Wait()
		if _, err := os.Stat(a.Root); (err == nil) != (i < 3) {
			t.Errorf("after step %d: %v", i, err)
		}
	}
}

// "pnpm deploy" makes links that lead out of the package, and that nobody needs.
func TestUnneededLinksAreLeftOut(t *testing.T) {
	t.Parallel()
	const pnpm = "node_modules/.pnpm/node_modules/"
	fn, file := zipped(t, zipFile{"d/x", "x", 0o644},
		zipFile{pnpm + "me", "../../../..", fs.ModeSymlink}, zipFile{pnpm + "@my/lib", "/etc", fs.ModeSymlink},
		zipFile{pnpm + "in", "../../../d", fs.ModeSymlink}, zipFile{pnpm + "through", "in/../../x", fs.ModeSymlink})
	f, err := newStore(t).Open(t.Context(), fn, file, Access{})
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{"me": false, "@my/lib": false, "through": false, "in": true} {
		if _, err := os.Lstat(filepath.Join(f.Root, pnpm, name)); (err == nil) != want {
			t.Errorf("%s: %v; want it there: %v", name, err, want)
		}
	}
}

func TestBadZips(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	for name, c := range map[string]struct {
		files []zipFile
		want  string
	}{
		"up":           {[]zipFile{{"../up", "x", 0o644}}, "leads out"},
		"absolute":     {[]zipFile{{"/etc/x", "x", 0o644}}, "leads out"},
		"link out":     {[]zipFile{{"a", "../..", fs.ModeSymlink}}, "leads out"},
		"link to root": {[]zipFile{{"a", "/etc", fs.ModeSymlink}}, "leads out"},
		"links out": {[]zipFile{
			{"d/x", "x", 0o644}, {"p/q/a", "../../d", fs.ModeSymlink}, {"z", "p/q/a/../../x", fs.ModeSymlink},
		}, "leads out"},
		"pipe":              {[]zipFile{{"a", "", fs.ModeNamedPipe}}, "files, directories and links"},
		"file as directory": {[]zipFile{{"a/b", "x", 0o644}, {"a", "x", 0o644}}, "same name"},
	} {
		fn, file := zipped(t, c.files...)
		_, err := s.Open(t.Context(), fn, file, Access{})
		if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// stalled is an unpacker that counts its runs, and returns what it receives from result.
type stalled struct {
	runs   atomic.Int32
	result chan error
}

func (u *stalled) unpack(ctx context.Context, _ *os.Root) error {
	u.runs.Add(1)
	select {
	case err := <-u.result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// await acquires the content "large" in the background, and returns when that waits or has ended.
func (u *stalled) await(ctx context.Context, s *Store) <-chan error {
	done := make(chan error, 1)
	go func() {
		var f Files
		_, err := s.acquire(ctx, &f, "large", "digest", u.unpack)
		s.Release(&f)
		done <- err
	}()
	synctest.Wait()
	return done
}

func TestUnpackingIsSharedAndBlocksNoOther(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, u := newStore(t), &stalled{result: make(chan error)}
		ctx, cancel := context.WithCancel(t.Context())
		first, second := u.await(ctx, s), u.await(t.Context(), s)
		fn, file := zipped(t, zipFile{"x", "x", 0o644})
		if _, err := s.Open(t.Context(), fn, file, Access{}); err != nil {
			t.Errorf("another package: %v", err)
		}
		cancel()
		if err := <-first; !errors.Is(err, api.ErrCanceled) {
			t.Errorf("the caller that gave up: %v", err)
		}
		u.result <- nil
		if err := <-second; err != nil || u.runs.Load() != 1 {
			t.Errorf("the other caller: %v, after %d unpackings", err, u.runs.Load())
		}
	})
}

func TestUnpackingOutlivesCallersUntilForgotten(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, u := newStore(t), &stalled{}
		for range 2 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if err := <-u.await(ctx, s); !errors.Is(err, api.ErrDeadline) || u.runs.Load() != 1 {
				t.Errorf("%v, after %d unpackings", err, u.runs.Load())
			}
			cancel()
		}
		s.Forget("digest")
		synctest.Wait()
		if left, err := os.ReadDir(s.Dir()); err != nil || len(left) > 0 {
			t.Errorf("left: %v, %v", left, err)
		}
	})
}

func TestOnlyFailuresOfTheNodeAreRetried(t *testing.T) {
	t.Parallel()
	for cause, want := range map[error]int32{
		syscall.ENOSPC: 2, syscall.ENOTDIR: 1, zip.ErrChecksum: 1, api.ErrTooLarge: 1,
	} {
		synctest.Test(t, func(t *testing.T) {
			s, u := newStore(t), &stalled{result: make(chan error, 2)}
			for range 2 {
				u.result <- cause
				if err := <-u.await(t.Context(), s); !errors.Is(err, cause) {
					t.Errorf("got %v, want %v", err, cause)
				}
			}
			if left, err := os.ReadDir(s.Dir()); err != nil || len(left) > 0 || u.runs.Load() != want {
				t.Errorf("%v: %d unpackings, want %d; left: %v, %v", cause, u.runs.Load(), want, left, err)
			}
		})
	}
}

// Earlier releases deployed such zips.
func TestZipsWithWrongSizes(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	for size, want := range map[uint32]string{1: "damaged", 1 << 31: "more than 1024 MiB"} {
		fn, file := zipped(t, zipFile{"x", strings.Repeat("x", 1<<20), 0o644})
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		const sizeField = 24 // in an entry of the central directory
		binary.LittleEndian.PutUint32(b[bytes.LastIndex(b, []byte("PK\x01\x02"))+sizeField:], size)
		fn.Artifact = put(t, filepath.Dir(file), b)
		_, err = s.Open(t.Context(), fn, filepath.Join(filepath.Dir(file), fn.Artifact), Access{})
		if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("size %d: %v", size, err)
		}
	}
}
