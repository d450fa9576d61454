package backup

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/internal/base/console"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// A backup is a tar file: first the files of "rubato init" under rubato-cluster/, then objects and parts of the shared
// model under numbers, and then index.json, which says what the numbers are and has everything else. The last file is
// the SHA-256 of the index. A file that the index omits is ignored: its object changed while it was read.
const (
	archiveVersion = catalog.LogVersion - 2 // backups began with log version 3
	dirPrefix      = "rubato-cluster/"
	indexName      = "index.json"
	checksumName   = "index.sha256"
)

// Kinds of entries.
const (
	kindFile   = "file"
	kindObject = "object"
	kindModel  = "model"
)

// entry describes a saved file, object or model part. Name is its name in the tar file.
type entry struct {
	Kind   string `json:"kind"`
	Site   string `json:"site,omitempty"`
	Key    string `json:"key"`
	Name   string `json:"name"`
	Bytes  int64  `json:"bytes"`
	Digest string `json:"sha256"`
}

type index struct {
	Version int       `json:"version"`
	Created time.Time `json:"created"`
	savedCatalog
	Audit   []api.AuditRecord `json:"audit,omitempty"`
	Pool    string            `json:"pool,omitempty"` // digest of the shared model's manifest
	Entries []entry           `json:"entries"`
	// Unreached is as in Summary.
	Unreached []string `json:"unreached_sites,omitempty"`
}

// archive writes a backup.
type archive struct {
	transit *semaphore.Weighted // see maxTransitBytes
	mu      sync.Mutex          // guards the rest while objects are added
	tar     *tar.Writer
	index   index
	n       int
}

func newArchive(w io.Writer) *archive {
	now := time.Now().UTC().Truncate(time.Second)
	return &archive{
		transit: semaphore.NewWeighted(maxTransitBytes), tar: tar.NewWriter(w), index: index{Version: 1, Created: now},
	}
}

func (a *archive) add(e entry, content []byte) error {
	sum := sha256.Sum256(content)
	e.Bytes, e.Digest = int64(len(content)), hex.EncodeToString(sum[:])
	if err := a.plain(e.Name, content); err != nil {
		return err
	}
	a.index.Entries = append(a.index.Entries, e)
	return nil
}

func (a *archive) plain(name string, content []byte) error {
	if err := a.tar.WriteHeader(a.header(name, int64(len(content)))); err != nil {
		return err
	}
	_, err := a.tar.Write(content)
	return err
}

func (a *archive) header(name string, size int64) *tar.Header {
	return &tar.Header{Name: name, Mode: 0o600, Size: size, ModTime: a.index.Created, Format: tar.FormatPAX}
}

// addDir adds the files of "rubato init": those in its directory and one level below. Data of machines that run here is
// deeper.
func (a *archive) addDir(dir string) error {
	for _, pattern := range []string{"*.env", "*/*"} {
		names, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil {
			return err
		}
		for _, name := range names {
			if st, err := os.Stat(name); err != nil || !st.Mode().IsRegular() {
				continue
			}
			text, err := os.ReadFile(name)
			if err != nil {
				return err
			}
			key, err := filepath.Rel(dir, name)
			if err != nil {
				return err
			}
			key = filepath.ToSlash(key)
			if err := a.add(entry{Kind: kindFile, Key: key, Name: dirPrefix + key}, text); err != nil {
				return err
			}
		}
	}
	return nil
}

// objectAttempts limits the attempts to read an object that keeps changing.
const objectAttempts = 3

// addObject adds an object of a store. One that was deleted since it was listed is left out. e.Bytes is its size in
// that list. It may be called concurrently.
func (a *archive) addObject(ctx context.Context, from objectstore.Store, e entry, bar *console.Bar) (err error) {
	share := min(e.Bytes, maxTransitBytes)
	if err := a.transit.Acquire(ctx, share); err != nil {
		return err
	}
	defer a.transit.Release(share)
	for range objectAttempts {
		var r io.ReadCloser
		var info objectstore.Info
		if r, info, err = from.Get(ctx, e.Key); errors.Is(err, api.ErrNotFound) {
			return nil
		} else if err != nil {
			return err
		}
		e.Bytes, e.Digest = info.Bytes, info.Digest
		err = errors.Join(a.copyObject(e, io.TeeReader(r, bar)), r.Close())
		if err == nil || ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return fmt.Errorf("object %s: %w", e.Key, err)
}

// copyObject reads the beginning of an object before it takes the lock, so that the round trips of small ones overlap.
func (a *archive) copyObject(e entry, r io.Reader) error {
	head, err := io.ReadAll(io.LimitReader(r, maxTransitBytes))
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.n++
	e.Name = "objects/" + strconv.Itoa(a.n)
	if err := a.tar.WriteHeader(a.header(e.Name, e.Bytes)); err != nil {
		return err
	}
	n, err := io.Copy(a.tar, io.MultiReader(bytes.NewReader(head), r))
	if err == nil && n == e.Bytes {
		a.index.Entries = append(a.index.Entries, e)
		return nil
	}
	_, padErr := io.CopyN(a.tar, zeros{}, e.Bytes-n)
	return cmp.Or(err, padErr, io.ErrUnexpectedEOF)
}

// zeros pads an object that could not be read to its end.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// close writes the index.
func (a *archive) close() error {
	text, err := json.Marshal(&a.index)
	if err != nil {
		return err
	}
	sum := sha256.Sum256(text)
	return errors.Join(
		a.plain(indexName, text), a.plain(checksumName, []byte(hex.EncodeToString(sum[:]))), a.tar.Close(),
	)
}

// errIncomplete is the error for a file that is no complete backup.
var errIncomplete = fmt.Errorf("%w: not a complete backup", api.ErrInvalid)

// checkArchive reads a whole backup and compares it with its index.
func checkArchive(ctx context.Context, f *os.File, progress io.Writer) (*index, error) {
	st, err := f.Stat()
	if err != nil {
		return nil, err
	}
	bar := console.NewTransfer(progress, "checking", st.Size())
	defer bar.Done()
	type content struct {
		bytes  int64
		digest string
	}
	found := map[string]content{}
	var text, sum bytes.Buffer
	buffer := make([]byte, 32<<10)
	in := tar.NewReader(io.TeeReader(f, bar))
	for ctx.Err() == nil {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errIncomplete, err)
		}
		hash := sha256.New()
		to := io.Writer(hash)
		switch {
		case h.Name == indexName && h.Size <= st.Size(): // a damaged header can claim any size
			text.Grow(int(h.Size))
			to = io.MultiWriter(hash, &text)
		case h.Name == checksumName && h.Size == 2*sha256.Size:
			to = &sum
		}
		if _, err := io.CopyBuffer(to, in, buffer); err != nil {
			return nil, fmt.Errorf("%w: %w", errIncomplete, err)
		}
		found[h.Name] = content{h.Size, hex.EncodeToString(hash.Sum(nil))}
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if text.Len() == 0 || found[indexName].digest != sum.String() {
		return nil, fmt.Errorf("%w: the index is missing or corrupt", errIncomplete)
	}
	ix := &index{}
	if err := json.Unmarshal(text.Bytes(), ix); err != nil {
		return nil, fmt.Errorf("%w: %w", errIncomplete, err)
	}
	if ix.Version < 1 || ix.Version > archiveVersion {
		return nil, fmt.Errorf("%w: backup format version %d is not supported: this release reads 1-%d",
			api.ErrInvalid, ix.Version, archiveVersion)
	}
	for _, e := range ix.Entries {
		if found[e.Name] != (content{e.Bytes, e.Digest}) {
			return nil, fmt.Errorf("%w: %s %s is corrupt", errIncomplete, e.Kind, e.Key)
		}
		if e.Kind == kindFile && !filepath.IsLocal(e.Key) {
			return nil, fmt.Errorf("%w: file %q is outside the cluster directory", errIncomplete, e.Key)
		}
	}
	return ix, nil
}

// each visits all entries of the index in the order of the file.
func (ix *index) each(f io.ReadSeeker, visit func(*entry, io.Reader) error) error {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	byName := make(map[string]*entry, len(ix.Entries))
	for i := range ix.Entries {
		byName[ix.Entries[i].Name] = &ix.Entries[i]
	}
	in := tar.NewReader(f)
	for {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if e := byName[h.Name]; e != nil {
			if err := visit(e, in); err != nil {
				return err
			}
		}
	}
}
