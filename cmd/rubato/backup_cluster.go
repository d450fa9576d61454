package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/cluster"
	"github.com/rubato-faas/rubato/coordinator/catalog"
	"github.com/rubato-faas/rubato/coordinator/globald"
	"github.com/rubato-faas/rubato/internal/conf"
	"github.com/rubato-faas/rubato/learner"
	"github.com/rubato-faas/rubato/machine"
	"github.com/rubato-faas/rubato/machine/setup"
	"github.com/rubato-faas/rubato/messaging"
	"github.com/rubato-faas/rubato/messaging/natsbus"
	"github.com/rubato-faas/rubato/objectstore"
)

// place is a connection to the servers of an edge site, or of the hub if site is empty. Its user may do everything.
type place struct {
	site       string
	generation uint64 // setting etcd.generation
	bus        *natsbus.Bus
	objects    objectstore.Store
	models     objectstore.Store // only at the hub
}

// reached are the hub, and then the edge sites.
type reached []*place

func (all reached) at(site string) *place {
	for _, p := range all {
		if p.site == site {
			return p
		}
	}
	return nil
}

func (all reached) close() {
	for _, p := range all {
		_ = p.bus.Close() // all that matters was answered
	}
}

// connect connects to the hub and to all edge sites.
func (o *backupOptions) connect(ctx context.Context, progress io.Writer) (all reached, err error) {
	defer func() {
		if err != nil {
			all.close()
		}
	}()
	if len(o.nats) > 0 {
		to := natsbus.DefaultConfig()
		to.URLs, to.CredsFile, to.TLS.CA = o.nats, o.creds, o.ca
		p, err := reach(ctx, "", to, cluster.DefaultStores(), progress)
		if err != nil {
			return nil, err
		}
		p.generation = 1
		return reached{p}, nil
	}
	c, err := setup.Open(o.from, time.Now(), time.Hour)
	if err != nil {
		return nil, wrong(err)
	}
	servers := map[string][]string{"": c.Plan.Servers}
	maps.Copy(servers, c.Plan.Sites)
	for _, name := range o.without {
		if name == "" || servers[name] == nil {
			return nil, usage("--without %q: the cluster has no such edge site", name)
		}
		delete(servers, name)
	}
	for _, name := range slices.Sorted(maps.Keys(servers)) {
		cfg := machine.DefaultConfig()
		file := filepath.Join(o.from, servers[name][0], "site.yaml")
		if err := conf.Load(&cfg, conf.Options{File: file}); err != nil {
			return all, fmt.Errorf("read where the servers are: %w", err)
		}
		to := cfg.Scheduler.NATS
		to.CredsFile, to.Inbox = filepath.Join(o.from, "admin", "admin.creds"), ""
		p, err := reach(ctx, name, to, cfg.Store, progress)
		if err != nil && name != "" {
			return all, fmt.Errorf("edge site %s (--without %[1]s leaves it out): %w", name, err)
		} else if err != nil {
			return all, err
		}
		p.generation = cfg.Scheduler.Etcd.Generation
		all = append(all, p)
	}
	return all, nil
}

func reach(
	ctx context.Context, name string, to natsbus.Config, stores cluster.StoreConfig, progress io.Writer,
) (*place, error) {
	to.Name = "rubato-backup"
	bus, err := natsbus.Connect(to, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	p := &place{site: name, bus: bus}
	js, err := jetstream.New(bus.Conn())
	if err == nil && name != "" {
		stores.Objects.Bucket += "_" + name
	} else if err == nil {
		p.models, err = cluster.AwaitBucket(ctx, js, stores.Models, progress)
	}
	if err == nil {
		p.objects, err = cluster.AwaitBucket(ctx, js, stores.Objects, progress)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open the cluster's objects: %w", err), bus.Close())
	}
	return p, nil
}

// list returns the objects of a place. Artifacts at an edge site are copies of those at the hub.
func (p *place) list(ctx context.Context) (out []objectstore.Info, err error) {
	err = p.objects.Each(ctx, "t/", func(i objectstore.Info) {
		if p.site == "" || !objectstore.IsArtifact(i.Key) {
			out = append(out, i)
		}
	})
	slices.SortFunc(out, func(a, b objectstore.Info) int { return strings.Compare(a.Key, b.Key) })
	return out, err
}

// answerWithin limits the wait for the coordinators, which may be electing a leader.
const answerWithin = 20 * time.Second

// request sends a question to the coordinators' leader until it answers.
func request[T any](ctx context.Context, p *place, subject string, question any) (*T, error) {
	b, err := wire.Encode(question)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	again := time.NewTicker(100 * time.Millisecond)
	defer again.Stop()
	for {
		raw, err := p.bus.Request(ctx, subject, b)
		if err == nil {
			answer := new(T)
			return answer, wire.Decode(raw, answer)
		}
		if !errors.Is(err, messaging.ErrNoResponders) {
			return nil, fmt.Errorf("ask the coordinators: %w", err)
		}
		select {
		case <-again.C:
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: the coordinators have no leader", api.ErrUnavailable)
		}
	}
}

// look asks the coordinators for their status, or for something that their status does not have.
func look[T any](ctx context.Context, p *place, kind, arg string) (v T, err error) {
	r, err := request[wire.QueryReply](ctx, p, wire.SubjectStatus, &wire.Query{Kind: kind, Arg: arg, TakesZip: true})
	if err != nil {
		return v, err
	}
	text, err := r.JSON()
	if err != nil {
		return v, err
	}
	return v, json.Unmarshal(text, &v)
}

// savedFunction has the versions of a function that the coordinators keep, oldest first.
type savedFunction struct {
	Versions  []api.Function `json:"versions"`
	Published []uint64       `json:"published,omitempty"`
	Aliases   []api.Alias    `json:"aliases,omitempty"`
}

func (f *savedFunction) id() string { return f.Versions[0].ID() }

// savedCatalog is what a backup has of the coordinators' state. Zones, and how they share work, are found out again.
type savedCatalog struct {
	Functions []savedFunction
	Policy    map[string]string
}

// countSettings counts the policy settings that operators have made.
func countSettings(policy map[string]string) int {
	if _, has := policy[catalog.SketchSecret]; has {
		return len(policy) - 1
	}
	return len(policy)
}

// functions reads the coordinators' state.
func (p *place) functions(ctx context.Context) (*savedCatalog, error) {
	out := &savedCatalog{Functions: []savedFunction{}, Policy: map[string]string{}}
	for since, more := uint64(0), true; more; {
		ch, err := request[wire.CatalogChanges](ctx, p, wire.SubjectCatalog,
			&wire.CatalogPull{Since: since, Reads: catalog.LogVersion})
		if err == nil {
			err = ch.Code.Err("the coordinators cannot read their functions")
		}
		if err != nil {
			return nil, err
		}
		for i := range ch.Functions {
			f := &ch.Functions[i]
			var saved savedFunction
			if saved.Versions, err = look[[]api.Function](ctx, p, "versions", f.ID()); err != nil {
				return nil, err
			}
			if len(saved.Versions) == 0 { // deleted meanwhile
				continue
			}
			published := ch.Published[f.ID()]
			saved.Aliases = published.Aliases
			for j := range published.Versions {
				saved.Published = append(saved.Published, published.Versions[j].Version)
			}
			out.Functions = append(out.Functions, saved)
		}
		maps.Copy(out.Policy, ch.Policy)
		since, more = ch.Rev, ch.More
	}
	slices.SortFunc(out.Functions, func(a, b savedFunction) int { return strings.Compare(a.id(), b.id()) })
	return out, nil
}

// pool returns the shared model in use. Its version is 0 if there is none.
func (p *place) pool(ctx context.Context) (globald.PoolStatus, error) {
	s, err := look[globald.Status](ctx, p, "", "")
	return s.Pool, err
}

// parts returns the digests of the shared model's parts that are stored. A missing part is no reason to save nothing.
func (p *place) parts(ctx context.Context, digest string) ([]string, error) {
	text, err := p.manifest(ctx, digest)
	if errors.Is(err, api.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	m, err := learner.DecodeManifest(text)
	if err != nil {
		return nil, err
	}
	out := []string{digest}
	for _, e := range m.Entries {
		if _, err := p.models.Stat(ctx, objectstore.ModelKey(e.Digest)); err == nil {
			out = append(out, e.Digest)
		} else if !errors.Is(err, api.ErrNotFound) {
			return nil, err
		}
	}
	return out, nil
}

func (p *place) manifest(ctx context.Context, digest string) ([]byte, error) {
	r, _, err := p.models.Get(ctx, objectstore.ModelKey(digest))
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(io.LimitReader(r, learner.MaxManifestBytes+1))
}

// restorePlan is what a restore will write.
type restorePlan struct {
	objects   map[*archived]bool // those that the cluster has not
	bytes     int64
	functions []savedFunction
	replaced  map[string]bool // functions that exist with other code or settings
	policy    map[string]string
	pool      bool
	same      int      // objects and functions that are there already
	others    []string // what the cluster has besides, or with other content
	skipped   []string // sites that are left out
}

func (r *restorePlan) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "to write: functions %d, objects and model parts %d (%s), policy settings %d; there already: %d\n",
		len(r.functions), len(r.objects), size(r.bytes), countSettings(r.policy), r.same)
	if len(r.others) > 0 {
		fmt.Fprintf(&b, "the cluster also has, or has otherwise: %s\n", some(r.others))
	}
	var unisolated []string
	for i := range r.functions {
		for _, v := range r.functions[i].Versions {
			if is, requested := v.Unisolated(v.Runtime); is && !requested {
				unisolated = append(unisolated, fmt.Sprintf("%s:%d", v.ID(), v.Version))
			}
		}
	}
	if len(unisolated) > 0 {
		fmt.Fprintf(&b, "warning: these versions ran without isolation, and are restored with --isolation process: %s. "+
			"To isolate a function, deploy it again with --isolation \"\"\n", some(unisolated))
	}
	if len(r.skipped) > 0 {
		fmt.Fprintf(&b, "left out: the objects of %s\n", strings.Join(r.skipped, ", "))
	}
	return b.String()
}

// compare finds out what a restore will write, and what the cluster has that is not the same in the backup.
func (all reached) compare(ctx context.Context, ix *archiveIndex, without []string) (*restorePlan, error) {
	plan := &restorePlan{
		objects: map[*archived]bool{}, replaced: map[string]bool{}, policy: map[string]string{}, skipped: without,
	}
	entries := map[string]map[string]*archived{}
	for i := range ix.Entries {
		e := &ix.Entries[i]
		if e.Kind == archivedFile || slices.Contains(without, e.Site) {
			continue
		}
		if all.at(e.Site) == nil {
			return nil, fmt.Errorf("%w: the backup has objects of edge site %s, which was not reached: "+
				"add the site first, or leave it out with --without %[2]s", api.ErrNotFound, e.Site)
		}
		if entries[e.Site] == nil {
			entries[e.Site] = map[string]*archived{}
		}
		entries[e.Site][e.Key] = e
		plan.objects[e] = true
	}
	for _, p := range all {
		there, err := p.list(ctx)
		if err != nil {
			return nil, err
		}
		for _, i := range there {
			if e := entries[p.site][i.Key]; e != nil && e.Digest == i.Digest {
				delete(plan.objects, e)
				plan.same++
			} else if !objectstore.IsArtifact(i.Key) { // without a function, an artifact is deleted after a day
				plan.others = append(plan.others, "object "+strings.Replace(strings.TrimPrefix(i.Key, "t/"), "/o/", "/", 1))
			}
		}
	}
	for e := range plan.objects {
		if e.Kind == archivedModel {
			if _, err := all[0].models.Stat(ctx, e.Key); err == nil { // its key is its digest
				delete(plan.objects, e)
				plan.same++
				continue
			}
		}
		plan.bytes += e.Bytes
	}
	return plan, plan.compareFunctions(ctx, all[0], ix)
}

func (r *restorePlan) compareFunctions(ctx context.Context, hub *place, ix *archiveIndex) error {
	now, err := hub.functions(ctx)
	if err != nil {
		return err
	}
	there := map[string]*savedFunction{}
	for i := range now.Functions {
		there[now.Functions[i].id()] = &now.Functions[i]
	}
	for i := range ix.Functions {
		f := &ix.Functions[i]
		old := there[f.id()]
		delete(there, f.id())
		if old != nil && old.equal(f) {
			r.same++
			continue
		}
		r.functions = append(r.functions, *f)
		if old != nil {
			r.replaced[f.id()] = true
			r.others = append(r.others, "function "+f.id())
		}
	}
	for _, id := range slices.Sorted(maps.Keys(there)) {
		r.others = append(r.others, "function "+id)
	}
	for _, k := range slices.Sorted(maps.Keys(now.Policy)) {
		if now.Policy[k] != ix.Policy[k] && k != catalog.SketchSecret {
			r.others = append(r.others, "policy setting "+k)
		}
	}
	for k, v := range ix.Policy {
		if now.Policy[k] != v {
			r.policy[k] = v
		}
	}
	pool, err := hub.pool(ctx)
	// A newer model knows more. But if all its trees were lost with NATS' disks, the coordinators go on with an empty one.
	r.pool = ix.Pool != "" && len(pool.Trees) == 0
	return err
}

// equal compares all versions and aliases. New deployments hold process functions to their memory and isolate them, also
// those of a restore, unless they say that they are not isolated.
func (f *savedFunction) equal(other *savedFunction) bool {
	encoded := func(f savedFunction) string {
		f.Versions = slices.Clone(f.Versions)
		for i := range f.Versions {
			v := &f.Versions[i]
			if v.HoldMemory, v.Isolated = false, false; v.Isolation == api.IsolationProcess {
				v.Isolation = ""
			}
		}
		text, _ := json.Marshal(f) // it was JSON before, or will be
		return string(text)
	}
	return encoded(*f) == encoded(*other)
}

// deploysAtOnce limits the functions that are deployed at the same time.
const deploysAtOnce = 16

// write carries out a plan. Functions come last, so that each finds its code.
func (all reached) write(
	ctx context.Context, f io.ReadSeeker, ix *archiveIndex, plan *restorePlan, progress io.Writer,
) (*backupSummary, error) {
	s := &backupSummary{Functions: len(plan.functions), Settings: countSettings(plan.policy), Sites: []string{}}
	for _, p := range all[1:] {
		s.Sites = append(s.Sites, p.site)
	}
	if err := all.store(ctx, f, ix, plan, s, progress); err != nil {
		return nil, err
	}
	if err := all[0].deployAll(ctx, plan, progress); err != nil {
		return nil, err
	}
	if len(plan.policy) > 0 {
		if _, err := all[0].change(ctx, catalog.Command{Kind: catalog.PutPolicy, Policy: plan.policy}); err != nil {
			return nil, fmt.Errorf("policy settings: %w", err)
		}
	}
	if plan.pool {
		if err := all[0].share(ctx, ix.Pool); err != nil {
			return nil, fmt.Errorf("shared model: %w", err)
		}
	}
	return s, nil
}

// store writes the objects of a plan, and counts them.
func (all reached) store(
	ctx context.Context, f io.ReadSeeker, ix *archiveIndex, plan *restorePlan, s *backupSummary, progress io.Writer,
) error {
	bar := newTransfer(progress, "restoring", plan.bytes)
	defer bar.done()
	return ix.each(f, func(e *archived, r io.Reader) error {
		if !plan.objects[e] {
			return nil
		}
		to := all.at(e.Site).objects
		if e.Kind == archivedModel {
			to = all[0].models
		}
		s.count(e)
		_, err := to.Put(ctx, e.Key, io.TeeReader(r, bar))
		return err
	})
}

func (p *place) deployAll(ctx context.Context, plan *restorePlan, progress io.Writer) error {
	bar := newSteps(progress, "deploying", len(plan.functions))
	defer bar.done()
	deploys, ctx := errgroup.WithContext(ctx)
	deploys.SetLimit(deploysAtOnce)
	for i := range plan.functions {
		f := &plan.functions[i]
		deploys.Go(func() error {
			if err := p.deploy(ctx, f, plan.replaced[f.id()]); err != nil {
				return fmt.Errorf("function %s: %w", f.id(), err)
			}
			bar.step()
			return nil
		})
	}
	return deploys.Wait()
}

// share makes the coordinators use a shared model whose parts are stored.
func (p *place) share(ctx context.Context, digest string) error {
	text, err := p.manifest(ctx, digest)
	if errors.Is(err, api.ErrNotFound) { // it was missing when the backup was made
		return nil
	}
	if err != nil {
		return err
	}
	now, err := p.pool(ctx)
	if err == nil {
		_, err = p.change(ctx, catalog.Command{Kind: catalog.PutPool, Pool: &catalog.Pool{
			Parent: now.Version, Digest: digest, Manifest: text,
		}})
	}
	if errors.Is(err, api.ErrExists) { // the zones have just made a newer one
		return nil
	}
	return err
}

// change commits a change of the coordinators' state, and returns the version that a function got.
func (p *place) change(ctx context.Context, cmd catalog.Command) (uint64, error) {
	cmd.RequestID = "restore-" + rand.Text()
	b, err := catalog.EncodeCommand(cmd)
	if err != nil {
		return 0, err
	}
	r, err := request[wire.Reply](ctx, p, wire.SubjectControl, &wire.Control{RequestID: cmd.RequestID, Command: b})
	if err != nil {
		return 0, err
	}
	return r.Version, cmd.ReplyError(r.Code, r.Message)
}

// deploy brings back the versions of a function. They keep their numbers, because callers name published versions by
// them: the next version is deployed until it has its number. If the function had higher numbers here, they get new
// ones, so that no number means two programs.
func (p *place) deploy(ctx context.Context, f *savedFunction, replace bool) error {
	tenant, name := f.Versions[0].Tenant, f.Versions[0].Name
	if replace {
		if _, err := p.change(ctx, catalog.Command{Kind: catalog.DeleteFunction, Tenant: tenant, Name: name}); err != nil {
			return err
		}
	}
	number := map[uint64]uint64{}
	for i := range f.Versions {
		v := f.Versions[i].Clone()
		if v.Runtime == api.RuntimeProcess && !v.Isolated && v.Isolation == "" { // as it was
			v.Isolation = api.IsolationProcess
		}
		want := v.Version
		for v.Version = 0; number[want] == 0; {
			got, err := p.change(ctx, catalog.Command{Kind: catalog.PutFunction, Function: &v})
			if err != nil {
				return err
			}
			if got >= want {
				number[want] = got
			}
		}
		if slices.Contains(f.Published, want) {
			if _, err := p.change(ctx, catalog.Command{
				Kind: catalog.PublishVersion, Tenant: tenant, Name: name, Target: number[want],
			}); err != nil {
				return err
			}
		}
	}
	for _, a := range f.Aliases {
		a.Version, a.Other = number[a.Version], number[a.Other]
		if _, err := p.change(ctx, catalog.Command{
			Kind: catalog.PutAlias, Tenant: tenant, Name: name, Alias: &a,
		}); err != nil {
			return err
		}
	}
	return nil
}
