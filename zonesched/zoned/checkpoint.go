package zoned

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/objectstore"
)

const (
	// saveEvery is how often the leader stores the zone's model, about 3 MB. What was learned since is lost if all
	// schedulers end.
	saveEvery = 2 * time.Minute
	loadAgain = time.Second
)

// preserve makes the zone's model outlive its schedulers: it loads what is stored, and later stores the leader's model.
// Calls do not wait for that: until then, the scheduler learns from the beginning.
func (g *learning) preserve() {
	for !g.load() {
		if !pause(g.d.ctx, loadAgain) {
			return
		}
	}
	for saved := uint64(0); pause(g.d.ctx, saveEvery); {
		if !g.d.role.Load().Mine {
			continue
		}
		if err := g.save(&saved); err != nil && g.d.ctx.Err() == nil {
			g.d.deps.Log.Warn("the zone's model was not stored", "zone", g.d.cfg.Zone, "err", err)
		}
	}
}

// load replaces the untrained learner by the stored one. It returns false if the store does not answer: then there may
// be a model, which must not be overwritten.
func (g *learning) load() (done bool) {
	ctx, cancel := context.WithTimeout(g.d.ctx, modelOpTimeout)
	defer cancel()
	log := g.d.deps.Log.With("zone", g.d.cfg.Zone)
	b, err := read(ctx, g.d.deps.Objects, objectstore.ZoneModelKey(g.d.cfg.Zone))
	readTables := func() ([]byte, error) { return read(ctx, g.d.deps.Objects, objectstore.ZoneTablesKey(g.d.cfg.Zone)) }
	switch {
	case unreachable(ctx, err):
		return false
	case errors.Is(err, api.ErrNotFound):
		var tables string
		if b, tables, err = g.leaders(ctx); err != nil {
			log.Info("no stored model: this scheduler starts untrained", "leader", err)
			return true
		}
		if tables != "" {
			readTables = func() ([]byte, error) { return g.get(ctx, tables) }
		}
	}
	var l *learner.Learner
	if err == nil {
		l, err = learner.Restore(g.d.cfg.learner(), b)
	}
	if err != nil {
		log.Warn("the stored model cannot be used: this scheduler starts untrained", "err", err)
		return true
	}
	if b, err = readTables(); err == nil {
		err = l.RestoreTables(b)
	} else if unreachable(ctx, err) {
		return false
	}
	if err != nil && !errors.Is(err, api.ErrNotFound) { // earlier releases store no tables
		log.Warn("the model's tables cannot be used: routes, keys and hardware speeds are learned again", "err", err)
	}
	g.do(func() {
		if has := l.Stats(); has.Usable > g.l.Stats().Usable { // otherwise the store answered late
			g.l = l
			g.adopting.Store(0) // the next announcement brings the shared model again
			log.Info("model loaded", "samples", has.Usable)
		}
	})
	return true
}

// unreachable reports whether a read failed because the store did not respond.
func unreachable(ctx context.Context, err error) bool {
	return ctx.Err() != nil || errors.Is(err, api.ErrUnavailable) || errors.Is(err, api.ErrDeadline)
}

// save stores the checkpoint and the tables, if the model has learned something since saved.
func (g *learning) save(saved *uint64) error {
	var checkpoint, tables []byte
	var err error
	if !g.ask(func(l *learner.Learner) {
		if l.Seq() == *saved {
			return
		}
		*saved = l.Seq()
		if checkpoint, err = l.Checkpoint(); err == nil {
			tables, err = l.Tables()
		}
	}) || checkpoint == nil || err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(g.d.ctx, modelOpTimeout)
	defer cancel()
	objects, zone := g.d.deps.Objects, g.d.cfg.Zone
	if _, err = objects.Put(ctx, objectstore.ZoneModelKey(zone), bytes.NewReader(checkpoint)); err == nil {
		_, err = objects.Put(ctx, objectstore.ZoneTablesKey(zone), bytes.NewReader(tables))
	}
	return err
}

// leaders returns the checkpoint of the zone's leader, and the digest of its tables if it has any. Leaders of the
// second release store no model.
func (g *learning) leaders(ctx context.Context) (checkpoint []byte, tables string, err error) {
	var cp wire.Checkpoint
	leader := wire.SubjectLeader(g.d.cfg.Zone, "checkpoint")
	if err := g.d.request(ctx, leader, &wire.Query{Kind: "checkpoint"}, &cp); err != nil {
		return nil, "", err
	}
	if cp.Code != api.CodeOK {
		return nil, "", cp.Code.Err("the leader cannot make a checkpoint")
	}
	checkpoint, err = g.get(ctx, cp.Digest)
	return checkpoint, cp.Tables, err
}

// onCheckpoint serves a standby when no model is stored yet, and those of the second release when they have missed a
// batch.
func (g *learning) onCheckpoint(m *messaging.Msg) {
	if m.Reply == "" {
		return
	}
	reply := m.Reply
	g.d.task(func() {
		var cp wire.Checkpoint
		var checkpoint, tables []byte
		var err error
		if !g.ask(func(l *learner.Learner) {
			cp.Seq = g.at.Load()
			if checkpoint, err = l.CheckpointAt(cp.Seq); err == nil {
				tables, err = l.Tables()
			}
		}) {
			return
		}
		if err == nil {
			cp.Digest, err = g.store(checkpoint)
		}
		if err == nil {
			cp.Tables, err = g.store(tables)
		}
		if err != nil {
			cp.Code = api.CodeOf(err)
			g.d.deps.Log.Warn("cannot make a checkpoint", "zone", g.d.cfg.Zone, "err", err)
		}
		g.d.send(reply, &cp)
	})
}

// store writes an object of the model under its digest.
func (g *learning) store(b []byte) (string, error) {
	sum := sha256.Sum256(b)
	digest := hex.EncodeToString(sum[:])
	ctx, cancel := context.WithTimeout(g.d.ctx, modelOpTimeout)
	defer cancel()
	if _, err := g.d.deps.Store.Stat(ctx, objectstore.ModelKey(digest)); err == nil {
		return digest, nil
	}
	_, err := g.d.deps.Store.Put(ctx, objectstore.ModelKey(digest), bytes.NewReader(b))
	return digest, err
}

// get fetches an object of the model and checks its digest.
func (g *learning) get(ctx context.Context, digest string) ([]byte, error) {
	b, err := read(ctx, g.d.deps.Store, objectstore.ModelKey(digest))
	if err != nil {
		return nil, err
	}
	if sum := sha256.Sum256(b); hex.EncodeToString(sum[:]) != digest {
		return nil, fmt.Errorf("%w: model object %s does not match its digest", api.ErrInvalid, digest)
	}
	return b, nil
}

// read fetches an object of at most modelObjectMax.
func read(ctx context.Context, from objectstore.Store, key string) ([]byte, error) {
	r, info, err := from.Get(ctx, key)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	if info.Bytes > modelObjectMax {
		return nil, fmt.Errorf("%w: model object of %d bytes", api.ErrTooLarge, info.Bytes)
	}
	return io.ReadAll(io.LimitReader(r, modelObjectMax+1))
}
