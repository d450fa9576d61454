package lint

import (
	"path"
	"strings"
)

// place is the layer of one or more packages.
type place struct {
	pattern string // path below the module, as path.Match takes it
	layer   layer
}

// layer is a layer of ARCHITECTURE.md. Imports go strictly down.
type layer int

const (
	noLayer layer = iota - 1 // of packages that are missing in the table
	layerNouns
	layerLearner
	layerCores
	layerAdapters
	layerShells
	layerSystems
	layerLaboratory
	layerCommands
	layerTests
)

// String returns the layer's name in ARCHITECTURE.md.
func (l layer) String() string {
	return [...]string{
		"nouns", "learner", "cores", "adapters", "shells", "systems", "laboratory", "commands", "tests",
	}[l]
}

// layers is the table of ARCHITECTURE.md. Add a new package to the lowest layer that is above all its imports. The
// first match counts.
var layers = []place{
	{"test/*", layerTests},

	{"cmd/*", layerCommands},

	{"lab/naive", layerAdapters}, // policies that fail, for the simulator
	{"lab", layerLaboratory}, {"lab/*", layerLaboratory},

	{"cluster", layerSystems}, {"machine", layerSystems}, {"machine/*", layerSystems}, {"bench", layerSystems},
	{"sim/scenario", layerSystems}, {"backup", layerSystems}, {"doctor", layerSystems},
	{"cmd/rubato/internal/manifest", layerSystems},

	{"zonesched/zoned/*", layerShells},
	{"zonesched/zoned", layerShells}, {"coordinator/globald", layerShells}, {"nodeagent/noded", layerShells},
	{"sim", layerShells}, {"messaging/nearbus", layerShells},

	{"messaging/natsbus", layerAdapters}, {"messaging/membus", layerAdapters},
	{"membership/etcdreg", layerAdapters}, {"membership/memreg", layerAdapters},
	{"sandbox/process", layerAdapters}, {"sandbox/wasm", layerAdapters},
	{"sandbox/fake", layerAdapters}, {"sandbox/attached", layerAdapters}, {"sandbox/s3cache", layerAdapters},
	{"objectstore/jsstore", layerAdapters},
	{"objectstore/memstore", layerAdapters}, {"objectstore/sitestore", layerAdapters},
	{"objectstore/tidy", layerAdapters}, {"objectstore/deadletter", layerAdapters},
	{"cluster/health", layerAdapters},
	{"coordinator/raftlog", layerAdapters}, {"zonesched/asyncq", layerAdapters}, {"zonesched/admin", layerAdapters},
	{"cluster/servers", layerAdapters}, {"client", layerAdapters}, {"dashboard", layerAdapters},
	{"gateway", layerAdapters}, {"gateway/lambda", layerAdapters}, {"gateway/internal/*", layerCores},

	{"zonesched", layerCores}, {"zonesched/policy", layerCores}, {"zonesched/baseline", layerCores},
	{"zonesched/activity", layerCores},
	{"zonesched/breaker", layerCores}, {"zonesched/hour", layerCores}, {"zonesched/record", layerCores},
	{"zonesched/takeover", layerCores}, {"zonesched/callers", layerCores}, {"zonesched/courier", layerCores},
	{"zonesched/term", layerCores}, {"zonesched/schedule", layerCores}, {"zonesched/reuse", layerCores},
	{"zonesched/followup", layerCores},
	{"coordinator", layerCores}, {"coordinator/catalog", layerCores}, {"nodeagent", layerCores},
	{"messaging", layerCores}, {"membership", layerCores}, {"sandbox", layerCores}, {"objectstore", layerCores},
	{"sandbox/process/runtimes", layerCores},
	{"sandbox/internal/rootfs", layerNouns},
	{"sandbox/internal/prepare", layerNouns}, // runs before all others
	{"sandbox/internal/*", layerCores},       // what several sandboxes share

	{"learner", layerLearner},

	{"api", layerNouns}, {"api/wire", layerNouns}, {"internal/*", layerNouns},
}

// beside lists imports that are allowed although they do not go down: from, to, reason.
var beside = [][3]string{
	{"api/wire", "api", "it encodes the types of api"},
	{"internal/daemon", "internal/conf", "all commands share its flags and configuration"},
	{"internal/daemon", "internal/ops", "all commands share its logging and signals"},
	{"internal/sketch", "api", "it makes an api.Sketch"},
	{"internal/keyring", "internal/durable", "a lost key file would make all secrets unreadable"},
	{"internal/pack", "api", "it enforces the limits of artifacts"},
	{"internal/profile", "api", "its errors are answers of daemons"},
	{"internal/etcdtest", "internal/freeport", "an etcd that restarts needs the same port again"},
	{"zonesched", "zonesched/*", "the core is made of its parts"},
	{"zonesched/zoned", "zonesched/zoned/*", "the daemon wires its components"},
	{"zonesched/zoned/session", "zonesched/zoned/catalogcache", "a call names a function, a version or an alias"},
	{"gateway", "zonesched/admin", "its routes for operators serve the admin API"},
	{"gateway", "objectstore/deadletter", "it lists, resends and deletes dead letters"},
	{"zonesched/asyncq", "objectstore/deadletter", "calls that fail for good become dead letters"},
	{"gateway", "sandbox/wasm", "it rejects modules that no node can run"},
	{"zonesched/baseline", "zonesched/policy", "baselines are policies"},
	{"zonesched/record", "zonesched/policy", "records contain candidates and clauses"},
	{"coordinator", "coordinator/catalog", "the planner reads the catalog's state"},
	{"sandbox/internal/*", "sandbox", "shared parts of sandboxes use the interface's types"},
	{"sandbox/internal/*", "sandbox/internal/stage", "it has what all parts need around a call"},
	{"sandbox/internal/prepare", "sandbox/internal/rootfs", "it mounts into images"},
	{"internal/image", "internal/decompress", "archives can be compressed"},
	{"sandbox/internal/*", "sandbox/internal/sockdiag", "it looks up the other end of a local connection"},
	{"sandbox/internal/netns", "sandbox/internal/launch", "it takes over the sockets of a launched process"},
	{"sandbox/internal/netns", "sandbox/internal/outbound", "it runs the proxy of each private network"},
	{
		"examples/functions", "api",
		"the list of demo functions is for programs that deploy them; the functions themselves import nothing",
	},
	{"gateway/lambda", "gateway", "it builds a second API from the gateway's components"},
	{"dashboard", "client", "its server asks the cluster as the command line does"},
	{"bench", "cluster", "the suites measure whole clusters"},
	{"machine", "cluster", "it runs the daemons of one machine"},
	{"backup", "cluster", "it opens the cluster's buckets"},
	{"backup", "machine", "it finds the servers in the configuration of machines"},
	{"backup", "machine/setup", "it saves and restores the directory of rubato init"},
	{"doctor", "cluster", "it reads the reports of schedulers"},
	{"machine/setup", "machine", "it writes the configuration of machines"},
	{"lab", "lab/*", "the laboratory's commands run its parts"},
}

// never lists imports that the layers would allow: from, to, what to do instead and why.
var never = [][3]string{
	{
		"zonesched", "learner",
		"declare a Predictor and take each new forest as an event, because a replay must see the same forests",
	},
	{"zonesched/policy", "learner", "pass estimates in (api.Estimate), because cores share only api"},
	{"coordinator", "learner", "let globald call the merge on the leader, because cores share only api"},
	{
		"coordinator/catalog", "learner",
		"store manifests, not trees, because what is replicated must not depend on the learner's version",
	},
	{"nodeagent", "learner", "echo what the dispatch carried (api.Echo), because cores share only api"},
	{"sim", "messaging", "hand actions from core to core in virtual time, because a bus has goroutines and real time"},
	{"sim", "messaging/*", "hand actions from core to core in virtual time, because a bus has goroutines and real time"},
	{"sim", "membership/*", "feed epochs as events, because an election has goroutines and real time"},
	{"sim", "objectstore/*", "model fetches by size and link, because a store does I/O"},
	{"sim", "sandbox/process", "use sandbox/fake, because a simulation starts nothing real"},
	{"sim", "sandbox/wasm", "use sandbox/fake, because a simulation starts nothing real"},
	{"sim", "coordinator/raftlog", "apply changes to the catalog directly, because raft has goroutines and real time"},
	{"sim", "gateway", "generate arrivals as events, because a gateway does I/O"},
}

// pure lists the packages without goroutines, clock and I/O.
var pure = []string{
	"zonesched", "zonesched/policy", "zonesched/baseline", "zonesched/breaker", "zonesched/hour",
	"zonesched/record", "zonesched/takeover", "zonesched/term", "zonesched/callers", "zonesched/courier",
	"coordinator", "coordinator/catalog", "nodeagent", "learner", "zonesched/schedule", "zonesched/reuse",
	"zonesched/followup", "zonesched/activity",
}

// technology lists the packages that may import a technology. So it can be replaced in one place.
var technology = []struct {
	module string
	by     []string
}{
	{
		"go.etcd.io/etcd/client/v3",
		[]string{"membership/etcdreg", "cluster", "cluster/servers", "cmd/*", "internal/etcdtest", "test/*"},
	},
	{"github.com/nats-io/nats.go", []string{
		"messaging/natsbus", "objectstore/jsstore", "zonesched/asyncq", "cluster", "cluster/servers", "machine/setup",
		"backup", "bench", "internal/dedup", "internal/natstest", "cmd/*", "test/*",
	}},
	{"github.com/hashicorp/raft", []string{"coordinator/raftlog"}},
	{"github.com/vmihailenco/msgpack/v5", []string{"api/wire", "learner", "coordinator/catalog", "test/releases"}},
}

// layerOf returns the layer of a package, or noLayer if the table does not have it.
func layerOf(pkg string) layer {
	for _, p := range layers {
		if match(p.pattern, pkg) {
			return p.layer
		}
	}
	return noLayer
}

func match(pattern, pkg string) bool {
	ok, err := path.Match(pattern, pkg)
	if err != nil {
		panic(err) // the patterns are constants of this file
	}
	return ok
}

func matchAny(patterns []string, pkg string) bool {
	for _, p := range patterns {
		if match(p, pkg) {
			return true
		}
	}
	return false
}

// isHelper reports whether a package has helpers for tests: its name, or that of a parent, ends in "test". The package
// test itself is not one.
func isHelper(pkg string) bool {
	for name := range strings.SplitSeq(pkg, "/") {
		if strings.HasSuffix(name, "test") && name != "test" {
			return true
		}
	}
	return false
}

// isBeside reports whether beside allows the import.
func isBeside(from, to string) bool {
	for _, p := range beside {
		if match(p[0], from) && match(p[1], to) {
			return true
		}
	}
	return false
}

// isExample reports whether a package is an example. Examples are programs of their own, written as a user would.
func isExample(pkg string) bool { return pkg == "examples" || strings.HasPrefix(pkg, "examples/") }

// sharedExamples are the parts of the examples that demos, benchmarks and tests use.
var sharedExamples = []string{"examples/inputs", "examples/functions", "examples/functions/*"}
