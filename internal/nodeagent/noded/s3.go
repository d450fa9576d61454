package noded

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/nodeagent"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/sandbox/s3cache"
)

// stores are the node's S3 stores, and their cache. The core evicts its entries. It is safe for concurrent use.
type stores struct {
	all   []s3cache.Store
	cache *s3cache.Cache // set by Run
}

// openCache starts with an empty cache. Uploads of closed sandboxes continue after closeCache.
func (d *Daemon) openCache() (closeCache func(), err error) {
	cfg := s3cache.Config{Dir: filepath.Join(d.cfg.Dir, "s3"), MaxBytes: d.cfg.Node.CacheBytes}
	d.stores.cache, err = s3cache.New(cfg, s3cache.Deps{
		Link: d.files.link, Log: d.log,
		Changed: func(key string, bytes int64, upload bool) {
			d.loop.post(nodeagent.Event{Kind: nodeagent.EvCached, Key: key, Bytes: bytes, Upload: upload})
		},
	})
	return func() {
		if err := d.stores.cache.Close(); err != nil {
			d.log.Warn("cannot empty the S3 cache", "err", err)
		}
	}, err
}

// report returns the stores for a heartbeat.
func (s *stores) report() (list []wire.S3Store) {
	for _, store := range s.all {
		list = append(list, wire.S3Store{Name: store.Name, Tenants: store.Tenants})
	}
	return list
}

// link returns a function's store, or nil if it has none. If it cannot use its store, out receives the reason.
func (s *stores) link(fn *api.Function, out sandbox.Output, meter *s3cache.Meter) *sandbox.Store {
	if fn.S3 == "" {
		return nil
	}
	store, err := s.storeOf(fn, meter)
	if err != nil {
		out.NoteNoCache(fn, err.Error())
		return nil
	}
	return store
}

func (s *stores) storeOf(fn *api.Function, meter *s3cache.Meter) (*sandbox.Store, error) {
	i := slices.IndexFunc(s.all, func(store s3cache.Store) bool { return store.Name == fn.S3 })
	if i < 0 {
		return nil, errors.New("this node has no such store. Operators name it in s3_stores, or with rubato up --s3")
	}
	store := s.all[i]
	if !store.Allows(fn.Tenant) {
		return nil, fmt.Errorf("the tenant %s may not use it. Operators list its tenants in s3_stores", fn.Tenant)
	}
	e, err := store.Endpoint()
	if err != nil {
		return nil, err
	}
	hosts := []string{e.Host}
	if ip := net.ParseIP(e.Host); e.Host == "localhost" || ip.IsLoopback() || ip.IsUnspecified() {
		hosts = append(hosts, "localhost", "127.0.0.1")
	}
	handler, err := s.cache.Handler(fn.Tenant, store, meter, hosts[1:]...)
	return &sandbox.Store{TLS: e.TLS, Hosts: hosts, Port: e.Port, CAFile: store.CAFile, Handler: handler}, err
}
