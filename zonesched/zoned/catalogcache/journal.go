package catalogcache

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/durable"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// journal is access.jsonl: the accounts, tokens and issuers that have changed since the file was written, one per line.
// A revocation must be on disk at once, and writing the whole file for each one would take quadratic time.
type journal struct {
	path   string
	urgent chan struct{} // has one entry after add
	// saved is the revision up to which all changes of access are on disk. advanced is called when it has changed.
	saved    atomic.Uint64
	advanced func()

	mu       sync.Mutex
	unsaved  []api.Resource
	revision uint64 // that unsaved leads to
}

// add takes the changes of access up to a revision, after the Index has got them.
func (j *journal) add(changed []api.Resource, revision uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.unsaved, j.revision = append(j.unsaved, changed...), revision
	tasks.Notify(j.urgent)
}

func (j *journal) take() (unsaved []api.Resource, revision uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	unsaved, j.unsaved = j.unsaved, nil
	return unsaved, j.revision
}

func (j *journal) setSaved(revision uint64) {
	if j.saved.Swap(revision) != revision {
		j.advanced()
	}
}

// replace calls writeFile, and then empties the journal, since the file has its changes.
func (j *journal) replace(writeFile func() error) error {
	_, revision := j.take()
	if err := writeFile(); err != nil {
		return err
	}
	if info, err := os.Stat(j.path); err == nil && info.Size() > 0 {
		if err := durable.Write(j.path, nil); err != nil {
			return err
		}
	}
	j.setSaved(revision)
	return nil
}

// follow appends changes until a time has passed or ctx is done. Call it after replace has succeeded. After an error,
// only replace can save the changes.
func (j *journal) follow(ctx context.Context, d time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	for tasks.Await(ctx, j.urgent) {
		unsaved, revision := j.take()
		if err := j.append(unsaved); err != nil {
			return err
		}
		j.setSaved(revision)
	}
	return nil
}

func (j *journal) append(changed []api.Resource) error {
	if len(changed) == 0 {
		return nil
	}
	var lines bytes.Buffer
	for i := range changed {
		if err := json.NewEncoder(&lines).Encode(&changed[i]); err != nil {
			return err
		}
	}
	f, err := os.OpenFile(j.path, os.O_WRONLY|os.O_APPEND, 0)
	if errors.Is(err, os.ErrNotExist) {
		return durable.Write(j.path, lines.Bytes())
	} else if err != nil {
		return err
	}
	_, err = f.Write(lines.Bytes())
	return errors.Join(err, f.Sync(), f.Close())
}

// replay returns the resources of the file with the journal's changes. It skips a line that a crash has cut off.
func (j *journal) replay(resources []api.Resource) ([]api.Resource, error) {
	text, err := os.ReadFile(j.path)
	if errors.Is(err, os.ErrNotExist) {
		return resources, nil
	} else if err != nil {
		return nil, fmt.Errorf("zoned read catalog: %w", err)
	}
	latest := map[string]int{}
	for line := range bytes.Lines(text) {
		var r api.Resource
		if json.Unmarshal(line, &r) == nil && r.Kind.IsAccess() && (r.Deleted() || r.Validate() == nil) {
			resources = append(resources, r)
		}
	}
	for i := range resources {
		latest[resources[i].Key()] = i
	}
	var out []api.Resource
	for i, r := range resources {
		if latest[r.Key()] == i && !r.Deleted() {
			out = append(out, r)
		}
	}
	return out, nil
}
