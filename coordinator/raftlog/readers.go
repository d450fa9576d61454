package raftlog

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/rubato-faas/rubato/coordinator/catalog"
)

// Replicas of the previous release may not read the newest version of the log: see catalog.LogVersion.

// MayWrite fails if a replica may not read entries of this version: it would stop at the first one. When the log has
// one already, all replicas have been upgraded before, and nobody is asked. So a replica that is down matters only
// once.
func (l *Log) MayWrite(ctx context.Context, version int) error {
	if version == 1 || l.readers == nil {
		return nil
	}
	known := 0
	if err := l.fsm.read(func(c *catalog.Catalog) { known = c.Version() }); err != nil {
		return err
	}
	if known >= version {
		return nil
	}
	if _, mine := l.Leader(); !mine {
		return l.errorOf(raft.ErrNotLeader)
	}
	var replicas []string
	for _, s := range l.raft.GetConfiguration().Configuration().Servers {
		replicas = append(replicas, string(s.ID))
	}
	return l.readers(ctx, version, replicas)
}
