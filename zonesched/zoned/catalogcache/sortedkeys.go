package catalogcache

import (
	"iter"
	"strings"
	"sync"

	"github.com/tidwall/btree/v2"
)

// sortedKeys has the keys of a map in order, so that one tenant's part or one page is read without all the others. It
// is safe for concurrent use.
type sortedKeys struct {
	mu   sync.Mutex
	keys btree.Set[string]
}

func (s *sortedKeys) add(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keys.Insert(key)
}

func (s *sortedKeys) remove(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keys.Delete(key)
}

// each yields the keys that have a prefix and come after a key, as they were at its call. No change waits for it.
func (s *sortedKeys) each(prefix, after string) iter.Seq[string] {
	s.mu.Lock()
	defer s.mu.Unlock()
	keys := s.keys.Clone() // it shares all nodes until they change
	return func(yield func(string) bool) {
		for key := range keys.Ascend(max(prefix, after)) {
			if key == after {
				continue
			}
			if !strings.HasPrefix(key, prefix) || !yield(key) {
				return
			}
		}
	}
}
