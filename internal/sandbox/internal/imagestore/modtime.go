package imagestore

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// served is the highest version of a web server that the store has opened. It is immutable.
type served struct {
	version     uint64
	digest, dir string
	touch       func() error // runs once; concurrent starts wait for it
}

// advanceModTimes makes the package in dir newer than the earlier versions of the web server fn. After a rollback, it
// would otherwise have the times of its first deployment, and the server would respond 304 to a client that has cached
// the replaced version. That one may have run only on other nodes.
func (s *Store) advanceModTimes(fn *api.Function, dir string) error {
	s.mu.Lock()
	last := s.served[fn.ID()]
	// A version that has failed its start check leaves its number to the next one.
	if fn.Version > last.version || fn.Version == last.version && dir != last.dir {
		previous := ""
		if fn.Version == last.version+1 {
			previous = last.dir
		}
		last = served{fn.Version, fn.Artifact, dir, sync.OnceValue(func() error { return touchChanged(dir, previous) })}
		s.served[fn.ID()] = last
	}
	s.mu.Unlock()
	if fn.Version <= 1 || fn.Version < last.version {
		return nil
	}
	return last.touch()
}

// touchChanged sets the modification times in dir to now, except for files that it shares with the directory previous,
// which can be "". It also skips Python source, whose compile cache and reloaders depend on the time.
func touchChanged(dir, previous string) error {
	if dir == previous {
		return nil
	}
	now := time.Now()
	return filepath.WalkDir(dir, func(file string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() || filepath.Ext(file) == ".py" {
			return err
		}
		if previous != "" && sameFile(file, previous+strings.TrimPrefix(file, dir)) {
			return nil
		}
		return os.Chtimes(file, time.Time{}, now)
	})
}

func sameFile(a, b string) bool {
	x, errX := os.Lstat(a)
	y, errY := os.Lstat(b)
	return errX == nil && errY == nil && os.SameFile(x, y)
}
