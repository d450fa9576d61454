package servers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/rubato-faas/rubato/api"
)

// member is a server as etcd records it.
type member = etcdserverpb.Member

// hasRun reports whether a member was ever part of a majority. Until then, its name and address can be corrected.
func hasRun(m *member) bool { return len(m.ClientURLs) > 0 }

// checkMembers rejects settings that would damage the cluster. It runs before NATS, which accepts any server.
// joins means that this machine has no etcd data, while the cluster exists.
func (s *Servers) checkMembers(ctx context.Context) (joins bool, err error) {
	s.stored, err = storedMembers(s.cfg.Dir)
	if err != nil {
		return false, fmt.Errorf("%w: etcd's database in %s is damaged (%w): see \"A disk is damaged\" in "+
			"docs/guides/troubleshooting.md", api.ErrUnavailable, filepath.Join(s.cfg.Dir, "etcd"), err)
	}
	if len(s.stored) > 0 {
		if s.isReplaced(ctx) {
			return false, fmt.Errorf("%w: server %s has another address: %s", api.ErrInvalid, s.cfg.Name, replacedAdvice)
		}
		return false, s.cfg.checkNames(s.stored)
	}
	for _, peer := range s.cfg.otherURLs(s.cfg.Ports.EtcdPeers) {
		var members []*member
		if err := s.cfg.get(ctx, peer+"/members", &members); err == nil {
			return slices.ContainsFunc(members, hasRun), s.cfg.checkJoin(ctx, members)
		}
	}
	return false, nil // rejoin checks again when the others are up
}

// isReplaced reports whether all other servers know a successor of this one. In doubt, etcd decides later.
func (s *Servers) isReplaced(ctx context.Context) bool {
	here := s.cfg.url(s.cfg.Name, s.cfg.Ports.EtcdPeers)
	isSuccessor := func(m *member) bool {
		known := slices.ContainsFunc(s.stored, func(stored *member) bool { return stored.ID == m.ID })
		return m.Name == s.cfg.Name && !known && !slices.Contains(m.PeerURLs, here)
	}
	peers := s.cfg.otherURLs(s.cfg.Ports.EtcdPeers)
	for _, peer := range peers {
		var members []*member
		err := s.cfg.get(ctx, peer+"/members", &members)
		if err != nil || !slices.ContainsFunc(members, isSuccessor) {
			return false
		}
	}
	return len(peers) > 0
}

// storedMembers reads etcd's database without changing it. Errors other than damage are left to etcd.
func storedMembers(dir string) (members []*member, damage error) {
	// bbolt maps the file into memory. It panics on a damaged page, and gets SIGBUS on a missing one.
	before := debug.SetPanicOnFault(true)
	defer debug.SetPanicOnFault(before)
	defer func() {
		cause := recover()
		if cause != nil {
			damage = fmt.Errorf("%v", cause)
		}
	}()
	file := filepath.Join(dir, "etcd", "member", "snap", "db")
	db, err := bbolt.Open(file, 0, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if errors.Is(err, bolterrors.ErrInvalid) || errors.Is(err, bolterrors.ErrChecksum) {
		return nil, err
	}
	if err != nil {
		return nil, nil
	}
	defer func() { _ = db.Close() }()
	_ = db.View(func(tx *bbolt.Tx) error {
		_ = tx.ForEach(func(_ []byte, b *bbolt.Bucket) error { // visits every page, since a panic in etcd is fatal
			return b.ForEach(func(_, _ []byte) error { return nil })
		})
		bucket := tx.Bucket([]byte("members"))
		if bucket == nil {
			return nil
		}
		return bucket.ForEach(func(_, value []byte) error {
			members = append(members, &member{})
			return json.Unmarshal(value, members[len(members)-1])
		})
	})
	return members, nil
}

// checkNames rejects other servers than the cluster's. NATS would not find its streams, and etcd its majority.
func (c *Config) checkNames(members []*member) error {
	var names []string
	for _, m := range members {
		if hasRun(m) {
			names = append(names, m.Name)
		}
	}
	single := len(members) == 1 && len(c.Peers) <= 1
	added := len(names) > 0 && len(c.Peers) > len(members)+1 // one member is missing during its replacement
	removed := slices.ContainsFunc(names, func(name string) bool { return c.Peers[name] == "" })
	if !single && (added || removed) {
		return fmt.Errorf("%w: the names in the setting servers cannot change, and this cluster has %s: undo the edit, "+
			"and see docs/guides/servers.md", api.ErrInvalid, joinNames(slices.Sorted(slices.Values(names))))
	}
	return nil
}

// checkJoin decides whether a machine without data may join. At a new address, it needs the consent of all servers that
// respond, and they must be a majority. Otherwise a second machine with the same name could evict a working server.
func (c *Config) checkJoin(ctx context.Context, members []*member) error {
	here := c.url(c.Name, c.Ports.EtcdPeers)
	moved := func(m *member) bool { return m.Name == c.Name && hasRun(m) && !slices.Contains(m.PeerURLs, here) }
	if err := c.checkNames(members); err != nil || !slices.ContainsFunc(members, moved) {
		return err
	}
	var consents []bool
	for _, server := range c.otherURLs(c.Ports.Etcd) {
		var successor string
		err := c.get(ctx, server+successorPath+"?name="+c.Name, &successor)
		if err == nil || errors.Is(err, api.ErrNotFound) {
			consents = append(consents, successor == here)
		}
	}
	if len(consents) <= len(c.Peers)/2 || slices.Contains(consents, false) {
		return fmt.Errorf("%w: server %s has another address: to replace it, shut it down, and restart the other servers "+
			"with %s in their setting servers (see docs/guides/servers.md)", api.ErrUnavailable, c.Name, c.Peers[c.Name])
	}
	return nil
}

// successorPath is where a machine serves the peer URL that its settings have for a server, beside diskPath. The
// status is 409 while it reaches that server at the stored address.
const successorPath = "/rubato/successor"

func (s *Servers) serveSuccessor(w http.ResponseWriter, r *http.Request) {
	name := r.FormValue("name")
	if slices.ContainsFunc(s.stored, func(m *member) bool { return m.Name == name && isReachable(m) }) {
		w.WriteHeader(http.StatusConflict)
	}
	_ = json.NewEncoder(w).Encode(s.cfg.url(name, s.cfg.Ports.EtcdPeers)) // fails only if the client has disconnected
}

func isReachable(m *member) bool {
	_, at, _ := strings.Cut(m.PeerURLs[0], "://")
	conn, err := net.DialTimeout("tcp", at, stateTimeout/2)
	return err == nil && conn.Close() == nil
}
