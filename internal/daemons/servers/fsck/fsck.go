// Package fsck finds damage in the files of a stopped NATS server. The server itself drops what it cannot read, and
// still counts as a current replica, so it loses data as soon as it leads.
//
// Nothing that a crash or a power cut leaves behind may count as damage. So each rule needs proof that the data was
// durable, and that the server has not deleted it. The package knows the formats of the server in go.mod, and its tests
// read what that server wrote. It skips encrypted and compressed stores. Package servers decides what happens to
// damaged data.
package fsck

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
)

// MetaGroup is the raft group that assigns streams to servers.
const MetaGroup = "_meta_"

// Replica is one server's copy of a stream, or of MetaGroup.
type Replica struct {
	Name string
	// Replicas is the configured number of copies. It is 0 if the files do not tell.
	Replicas int
	// Damage has the first finding of each damaged directory.
	Damage []string

	stream *store   // nil for MetaGroup
	logs   []*store // the raft logs of the stream and of its consumers
}

func (r *Replica) stores() []*store {
	if r.stream == nil {
		return r.logs
	}
	return append([]*store{r.stream}, r.logs...)
}

// Check reads every record under root, the server's directory "jetstream", and returns all replicas. It changes
// nothing. A file that the disk cannot read is damage; an error, such as a denied permission, is no verdict.
func Check(ctx context.Context, root string) ([]*Replica, error) {
	sealed := readSeals(root)
	streams := append(glob(root, "*/streams/[^.]*"), slices.Collect(maps.Keys(sealed))...)
	slices.Sort(streams)
	replicas := map[string]*Replica{} // by the stream's directory
	for _, dir := range slices.Compact(streams) {
		s := &store{root: root, dir: dir, sealed: sealed[dir]}
		if err := s.read(ctx); err != nil {
			return nil, fmt.Errorf("fsck: %w", err)
		}
		replicas[dir] = &Replica{Name: s.name(), Replicas: s.config.Replicas, stream: s}
	}
	for _, dir := range glob(root, "*/_js_/[^.]*") {
		s := &store{root: root, dir: dir, log: &raftLog{}}
		if err := s.read(ctx); err != nil {
			return nil, fmt.Errorf("fsck: %w", err)
		}
		labels := s.config.Metadata // a log without them counts as a part of MetaGroup
		owner := path.Join(labels["account"], "streams", labels["stream"])
		if replicas[owner] == nil {
			replicas[owner] = &Replica{Name: cmp.Or(labels["stream"], MetaGroup)}
		}
		replicas[owner].logs = append(replicas[owner].logs, s)
	}
	var all []*Replica
	for _, dir := range slices.Sorted(maps.Keys(replicas)) {
		replicas[dir].judge()
		all = append(all, replicas[dir])
	}
	return all, nil
}

// glob returns the paths under root that match a pattern, relative to root.
func glob(root, pattern string) []string {
	found, _ := fs.Glob(os.DirFS(root), pattern) // the patterns are valid
	return found
}
