package install

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// cacheFormat is part of each key. Increase it when the same inputs give another layer.
const cacheFormat = 3

// Limits of a cache. Each installation removes the least recently used layers beyond them.
const (
	maxCacheBytes = 2 << 30
	maxCacheAge   = 30 * 24 * time.Hour
	// maxWorkAge is when a temporary directory counts as left behind by a killed process.
	maxWorkAge = 2 * installTimeout
)

// Cache is a directory with one file for each layer: a SHA-256 of the rest, a line of JSON, and the zip. It needs no
// lock: each installation has its own temporary directory, and renames the complete file.
type Cache string

// UserCache returns the cache in $XDG_CACHE_HOME or the system's default: ~/.cache, ~/Library/Caches or
// %LocalAppData%.
func UserCache() (Cache, error) {
	dir, err := os.UserCacheDir()
	if chosen := os.Getenv("XDG_CACHE_HOME"); filepath.IsAbs(chosen) { // Go reads it only on Linux
		dir, err = chosen, nil
	}
	if err != nil {
		return "", fmt.Errorf("--install needs a cache directory: %w", err)
	}
	return Cache(filepath.Join(dir, "rubato", "install")), nil
}

// get returns a layer, or nil if it is missing or damaged.
func (c Cache) get(key string) *Layer {
	file := filepath.Join(string(c), key)
	data, err := os.ReadFile(file)
	if err != nil || len(data) < sha256.Size || [sha256.Size]byte(data) != sha256.Sum256(data[sha256.Size:]) {
		return nil
	}
	header, content, _ := bytes.Cut(data[sha256.Size:], []byte("\n"))
	l := &Layer{Content: content}
	if json.Unmarshal(header, l) != nil {
		return nil
	}
	_ = os.Chtimes(file, time.Time{}, time.Now()) // at worst, it is evicted early
	return l
}

// fill stores the layer that build makes in a temporary directory.
func (c Cache) fill(key string, build func(work string) (*Layer, error)) (*Layer, error) {
	if err := os.MkdirAll(string(c), 0o700); err != nil {
		return nil, fmt.Errorf("%w (XDG_CACHE_HOME selects another cache directory)", err)
	}
	c.evict(time.Now(), maxCacheBytes)
	work, err := os.MkdirTemp(string(c), "tmp")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(work) }() // evict retries
	l, err := build(work)
	if err != nil {
		return nil, err
	}
	header, err := json.Marshal(l)
	data := slices.Concat(make([]byte, sha256.Size), header, []byte("\n"), l.Content)
	sum := sha256.Sum256(data[sha256.Size:])
	copy(data, sum[:])
	file := filepath.Join(work, key)
	if err := errors.Join(err, os.WriteFile(file, data, 0o600)); err != nil {
		return nil, err
	}
	// On Windows, it fails while another process reads the same entry.
	if err := os.Rename(file, filepath.Join(string(c), key)); err != nil && c.get(key) == nil {
		return nil, err
	}
	return l, nil
}

// evict enforces the limits. It ignores errors, since other processes remove files, too.
func (c Cache) evict(now time.Time, maxBytes int64) {
	entries, _ := os.ReadDir(string(c))
	var all []fs.FileInfo
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			all = append(all, info)
		}
	}
	slices.SortFunc(all, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	var total int64
	for _, info := range all {
		age := now.Sub(info.ModTime())
		expired := age > maxWorkAge
		if !info.IsDir() {
			total += info.Size()
			expired = age > maxCacheAge || total > maxBytes
		}
		if expired {
			_ = os.RemoveAll(filepath.Join(string(c), info.Name()))
		}
	}
}
