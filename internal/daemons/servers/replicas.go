package servers

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/tasks"
	"github.com/rubato-faas/rubato/internal/daemons/servers/fsck"
)

// statePath is where a machine serves its storeState, beside diskPath. The API of NATS has only the leader's state.
const statePath = "/rubato/replicas"

// storeState is what a machine says about its NATS data.
type storeState struct {
	Remarks  []wire.Remark           `json:"remarks"`
	Replicas map[string]replicaState `json:"replicas"` // by stream, and fsck.MetaGroup; empty while NATS is stopped
}

// replicaState is one server's view of a raft group and its stream.
type replicaState struct {
	Term uint64 `json:"term"`
	Size int    `json:"size"` // of the group
	// CatchingUp: it lacks entries, or the messages of a snapshot.
	CatchingUp bool `json:"catching_up"`
	// InSync is set only by a leader. It names the servers that have all committed entries, including the leader.
	InSync []string `json:"in_sync"`
	// Position is equal for replicas that must have the same messages. It is empty while the stream changes.
	Position string `json:"position"`
	Messages uint64 `json:"messages"`
}

func (s *Servers) serveState(w http.ResponseWriter, _ *http.Request) {
	state := storeState{Remarks: s.remarks()}
	if ns := s.NATS.current.Load(); ns != nil && ns.JetStreamIsClustered() {
		state.Replicas = replicaStates(ns)
	}
	_ = json.NewEncoder(w).Encode(state) // fails only if the client has disconnected
}

func replicaStates(ns *server.Server) map[string]replicaState {
	accounts, err := ns.Jsz(&server.JSzOptions{Accounts: true})
	if err != nil {
		return nil
	}
	out := map[string]replicaState{fsck.MetaGroup: groupState(ns.Name(), raftGroups(ns, "")[fsck.MetaGroup])}
	for _, account := range accounts.AccountDetails {
		before := raftGroups(ns, account.Id)
		detail, err := ns.JszAccount(&server.JSzOptions{Account: account.Id, Streams: true, Config: true, RaftGroups: true})
		if err != nil {
			continue
		}
		after := raftGroups(ns, account.Id)
		for _, stream := range detail.Streams {
			group := after[stream.RaftGroup]
			r := groupState(ns.Name(), group)
			r.Messages = stream.State.Msgs
			if !r.CatchingUp && before[stream.RaftGroup].Applied == group.Committed {
				r.Position = fmt.Sprint(stream.RaftGroup, "/", group.Committed)
				if stream.Config.MaxAge > 0 { // each replica expires messages by its own clock
					r.Position += fmt.Sprint("/", stream.State.FirstSeq)
				}
			}
			out[stream.Name] = r
		}
	}
	return out
}

// raftGroups returns an account's groups by name. "" is the system account.
func raftGroups(ns *server.Server, account string) map[string]server.RaftzGroup {
	if status := ns.Raftz(&server.RaftzOptions{AccountFilter: account}); status != nil {
		for _, groups := range *status { // at most one
			return groups
		}
	}
	return nil
}

func groupState(self string, g server.RaftzGroup) replicaState {
	r := replicaState{Term: g.Term, Size: g.Size, CatchingUp: g.CatchingUp || g.Paused || g.Applied == 0}
	if g.State != server.Leader.String() || g.LeaderSince == nil {
		return r
	}
	r.InSync = []string{self}
	for _, peer := range g.Peers {
		if peer.LastReplicatedIndex >= g.Committed {
			r.InSync = append(r.InSync, peer.Name)
		}
	}
	slices.Sort(r.InSync)
	return r
}

// storeStates has the machines that have responded, by name.
type storeStates map[string]storeState

// stateTimeout limits the wait for a machine's storeState. After it, the machine is left out.
const stateTimeout = 2 * time.Second

// get is getJSON on a new connection to another machine.
func (c *Config) get(ctx context.Context, url string, v any) (err error) {
	transport := &http.Transport{DisableKeepAlives: true}
	if c.TLS.Enabled() {
		transport.TLSClientConfig, err = c.TLS.Client()
		if err != nil {
			return err
		}
	}
	return getJSON(ctx, &http.Client{Timeout: stateTimeout, Transport: transport}, url, v)
}

// fetchStates asks all machines concurrently.
func fetchStates(ctx context.Context, cfg Config) storeStates {
	states := storeStates{}
	var mu sync.Mutex
	var requests sync.WaitGroup
	for name := range cfg.Peers {
		requests.Go(func() {
			var state storeState
			err := cfg.get(ctx, cfg.url(name, cfg.Ports.Etcd)+statePath, &state)
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				states[name] = state
			}
		})
	}
	requests.Wait()
	return states
}

// current reports whether a stream has a leader, and all replicas but one are running and current.
func (all storeStates) current(stream string) bool {
	for _, state := range all {
		leader, current := state.Replicas[stream], 0
		for _, name := range leader.InSync {
			if r, ok := all[name].Replicas[stream]; ok && r.Term == leader.Term && !r.CatchingUp {
				current++
			}
		}
		if current >= max(leader.Size, minReplicas)-1 {
			return true
		}
	}
	return false
}

// comparison says how a machine's replicas differ from the others at the same position.
type comparison struct {
	lacking []string // streams of which it has fewer messages than another machine
	// surplus are the streams of which it alone has more. The NATS server drops a deletion that it applies while it
	// shuts down, so the majority is right then.
	surplus  []string
	complete bool // all its replicas were at the others' positions
}

func (all storeStates) compare(machine string) comparison {
	c := comparison{complete: true}
	replicas := all[machine].Replicas
	for _, stream := range slices.Sorted(maps.Keys(replicas)) {
		own := replicas[stream]
		if stream == fsck.MetaGroup || own.Size == 0 {
			continue
		}
		machines := map[uint64]int{} // by their number of messages
		for _, state := range all {
			switch other, ok := state.Replicas[stream]; {
			case !ok:
			case own.Position == "" || own.Position != other.Position:
				c.complete = false
			default:
				machines[other.Messages]++
			}
		}
		counts := slices.Sorted(maps.Keys(machines))
		inMajority := func(messages uint64) bool { return 2*machines[messages] > own.Size }
		switch {
		case len(counts) < 2 || inMajority(own.Messages):
		case own.Messages < counts[len(counts)-1]:
			c.lacking = append(c.lacking, stream)
		case slices.ContainsFunc(counts, inMajority):
			c.surplus = append(c.surplus, stream)
		}
	}
	return c
}

func (c *comparison) remarks() (all []wire.Remark) {
	const replace = "move servers/nats/jetstream/*/streams/STREAM out of its state directory, and start it. " +
		"It then copies the stream from the other servers."
	for _, stream := range c.lacking {
		all = append(all, wire.Remark{
			Urgent: true, Problem: "lacks messages of stream " + stream + " that another replica has",
			Fix: "Stop it, " + replace,
		})
	}
	for _, stream := range c.surplus {
		all = append(all, wire.Remark{
			Advice: true, Problem: "has messages of stream " + stream + " that the other replicas lack",
			Fix: "It has probably missed a deletion during a restart. Unless the others' disks were damaged, " +
				"stop it, " + replace,
		})
	}
	return all
}

// Inspector returns the problems of the embedded NATS servers' data, by machine.
type Inspector func(context.Context) map[string][]wire.Remark

// Inspect is the Inspector of standalone servers.
func (s *Servers) Inspect(context.Context) map[string][]wire.Remark {
	if remarks := s.remarks(); len(remarks) > 0 {
		return map[string][]wire.Remark{s.machine: remarks}
	}
	return nil
}

// The replicas of a busy stream are rarely at the same position. After compareAttempts, they are not compared.
const (
	compareAttempts = 8
	compareInterval = 20 * time.Millisecond
)

// Inspect is the Inspector of the machines in c.Peers. It also compares their replicas. It needs only Peers, Ports and
// TLS, and leaves out machines that do not respond.
func (c Config) Inspect(ctx context.Context) map[string][]wire.Remark {
	out := map[string][]wire.Remark{}
	for range compareAttempts {
		states := fetchStates(ctx, c) // health checks report unusable certificates
		done := true
		for _, machine := range slices.Sorted(maps.Keys(states)) {
			compared := states.compare(machine)
			done = done && compared.complete
			for _, r := range slices.Concat(states[machine].Remarks, compared.remarks()) {
				if !slices.Contains(out[machine], r) {
					out[machine] = append(out[machine], r)
				}
			}
		}
		if done || len(states) < len(c.Peers) { // each further attempt would wait for the missing machine
			break
		}
		tasks.Sleep(ctx, compareInterval)
	}
	return out
}
