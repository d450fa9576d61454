package lint

import (
	"path"
	"strings"
)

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
// first match counts. All tables here omit the leading "internal/".
var layers = []struct {
	layer    layer
	patterns []string // as path.Match takes them
}{
	{layerTests, []string{"test/*"}},
	{layerCommands, []string{"cmd/*"}},
	{layerLaboratory, []string{"cli/lab", "bench/*", "sim/experiments", "sim/disasters", "sim/ablation"}},
	{layerShells, []string{"cli/build", "cli/compile", "cli/manifest"}},
	{layerAdapters, []string{"cli/foreign", "cli/input", "cli/install", "cli/rollout", "cli/watch"}},
	{layerSystems, []string{"daemons", "daemons/allinone", "daemons/report", "cli/*", "bench", "sim/scenario"}},
	{layerShells, []string{
		"zonesched/zoned", "zonesched/zoned/*", "coordinator/globald", "nodeagent/noded", "sim", "messaging/nearbus",
		"source/sourced", "siterelay", "siterelay/confine",
	}},
	{layerAdapters, []string{
		"messaging/*", "membership/*", "objectstore/*", "sandbox/*", "gateway", "gateway/lambda", "client", "dashboard",
		"daemons/health", "daemons/servers", "coordinator/raftlog", "zonesched/asyncq", "zonesched/admin", "sim/naive",
		"broker/*", "gateway/manage", "nodeagent/peers", "daemons/renewal",
	}},
	{layerNouns, []string{"sandbox/internal/rootfs", "sandbox/internal/prepare"}}, // prepare runs before all others
	{layerCores, []string{
		"zonesched", "zonesched/*", "zonesched/internal/*", "coordinator", "coordinator/catalog", "nodeagent",
		"messaging", "membership", "source", "source/batch",
		"objectstore", "sandbox", "sandbox/process/runtimes", "sandbox/internal/*", "gateway/internal/*",
		"daemons/servers/fsck",
	}},
	{layerLearner, []string{"learner", "meter", "broker", "switchback"}},
	{layerNouns, []string{"api", "api/*", "base/*", "artifact/*", "daemons/cmdline", "setting", "lint"}},
}

// beside lists imports that are allowed although they do not go down: from, to, reason.
var beside = [][3]string{
	{"api/wire", "api", "it encodes the types of api"},
	{"api/wire", "base/httpstatus", "the messages and records of 0.11.0 lack a handler's status"},
	{"siterelay", "siterelay/confine", "the relay applies the policy"},
	{"api/zoneview", "api", "views contain the types of api"},
	{"api/zoneview", "api/wire", "a node's view contains parts of its heartbeat"},
	{"daemons/cmdline", "base/conf", "all commands share its flags and configuration"},
	{"daemons/cmdline", "base/ops", "all commands share its logging and signals"},
	{"daemons/cmdline", "api", "it prints the detail of errors"},
	{"setting", "api", "it describes the fields of api.Function"},
	{"setting", "base/*", "settings have durations, and the table has invariants"},
	{"artifact/*", "base/bom", "they read users' files"},
	{"base/keyring", "base/bom", "editors add a byte order mark to key files"},
	{"base/ops", "api", "it logs the detail of errors"},
	{"base/conf", "base/duration", "settings have durations"},
	{"base/nearest", "base/tasks", "it checks connections at an interval"},
	{"base/cron", "base/duration", "@every has a duration"},
	{"base/callid", "api", "it copies an api.Invocation"},
	{"base/httpevent", "api", "it matches the routes of an api.Function"},
	{"base/httpevent", "base/httptext", "events have decoded text"},
	{"base/hubclock", "base/durable", "it keeps the time across a power cut"},
	{"base/places", "api", "it interprets an api.SiteRole"},
	{"base/sketch", "api", "it makes an api.Sketch"},
	{"base/keyring", "base/durable", "a lost key file would make all secrets unreadable"},
	{"artifact/pack", "api", "it enforces the limits of artifacts"},
	{"artifact/workerd", "api", "it recognizes a deployed Worker"},
	{"artifact/workerd", "artifact/pack", "it reads the user's files with the same limits"},
	{"base/profile", "api", "its errors are answers of daemons"},
	{"broker/mqttbroker", "broker/spool", "it stores messages before it acknowledges them"},
	{"testkit/etcdtest", "base/freeport", "an etcd that restarts needs the same port again"},
	{"testkit/kubetest", "testkit/polltest", "it polls the API server"},
	{"testkit/kubetest", "testkit/etcdtest", "the API server needs etcd"},
	{"testkit/mqtttest", "base/freeport", "a broker that restarts needs the same port again"},
	{"testkit/mqtttest", "testkit/*", "it needs Mosquitto, and polls its port"},
	{"testkit/vmtest", "testkit/*", "it needs root, and caches its image"},
	{"zonesched", "zonesched/*", "the core is made of its parts"},
	{"zonesched", "zonesched/internal/*", "likewise"},
	{"zonesched/callers", "zonesched/internal/recent", "it caches the results of calls with a key"},
	{"zonesched/zoned", "zonesched/zoned/*", "the daemon wires its components"},
	{"zonesched/zoned", "source/sourced", "likewise"},
	{"source/batch", "source", "it encodes the core's records, and decodes its results"},
	{"zonesched/zoned/session", "zonesched/zoned/catalogcache", "a call names a function, a version or an alias"},
	{"zonesched/admin", "objectstore/deadletter", "leaders serve dead letters to other places"},
	{"gateway", "zonesched/admin", "it reports calls, and asks the leader for models"},
	{"gateway/manage", "gateway", "it adds routes to the gateway; the path of calls never imports it"},
	{"gateway/manage", "client", "it responds with the client's types"},
	{"gateway/manage", "zonesched/admin", "its routes for operators serve the admin API"},
	{"gateway/manage", "objectstore/usagestore", "it serves usage reports"},
	{"gateway/manage", "objectstore/deadletter", "it lists, resends and deletes dead letters"},
	{"zonesched/asyncq", "objectstore/deadletter", "calls that fail for good become dead letters"},
	{"gateway/manage", "sandbox/wasm", "it rejects modules that no node can run"},
	{"zonesched/async", "zonesched/followup", "it applies the policy for retries and destinations"},
	{"zonesched/async", "zonesched/term", "it resumes the calls that a new leader inherits"},
	{"zonesched/baseline", "zonesched/policy", "baselines are policies"},
	{"zonesched/record", "zonesched/policy", "records contain candidates and clauses"},
	{"coordinator", "coordinator/catalog", "the planner reads the catalog's state"},
	{"sandbox/internal/*", "sandbox", "shared parts of sandboxes use the interface's types"},
	{"sandbox/internal/*", "sandbox/internal/stage", "it has what all parts need around a call"},
	{"sandbox/internal/prepare", "sandbox/internal/rootfs", "it mounts into images"},
	{"artifact/image", "artifact/decompress", "archives can be compressed"},
	{"sandbox/internal/*", "sandbox/internal/sockdiag", "it looks up the other end of a local connection"},
	{"sandbox/internal/netns", "sandbox/internal/launch", "it takes over the sockets of a launched process"},
	{"sandbox/internal/netns", "sandbox/internal/outbound", "it runs the proxy of each private network"},
	{
		"examples/functions", "api",
		"the list of demo functions is for programs that deploy them; the functions themselves import nothing",
	},
	{"gateway/lambda", "gateway", "it builds a second API from the gateway's components"},
	{"gateway/lambda", "gateway/manage", "it deploys functions in the same way"},
	{"dashboard", "client", "its server asks the cluster as the command line does"},
	{"bench", "daemons", "the suites measure whole clusters"},
	{"daemons/allinone", "daemons", "it runs the daemons of one machine"},
	{"cli/backup", "daemons", "it opens the cluster's buckets"},
	{"cli/backup", "daemons/allinone", "it finds the servers in the configuration of machines"},
	{"cli/backup", "cli/setup", "it saves and restores the directory of rubato init"},
	{"cli/build", "cli/compile", "it packs what that has built"},
	{"cli/dev", "cli/deploy", "it deploys what it watches"},
	{"daemons", "daemons/report", "schedulers write the reports"},
	{"cli/doctor", "daemons/report", "it reads the reports of schedulers"},
	{"cli/setup", "daemons/allinone", "it writes the configuration of machines"},
	{"sim/ablation", "sim/*", "it runs the workloads of experiments and disasters"},
	{"cli/lab", "*/*", "the laboratory's commands run its parts"},
}

const viewsOnly = "use api/zoneview, because readers of a zone's state must not depend on how it is kept"

// never lists imports that the layers would allow: from, to, what to do instead and why.
var never = [][3]string{
	{
		"zonesched", "learner",
		"declare a Predictor and take each new forest as an event, because a replay must see the same forests",
	},
	{"gateway", "zonesched", viewsOnly},
	{"gateway/*", "zonesched", viewsOnly},
	{"zonesched/admin", "zonesched", viewsOnly},
	{"cli/doctor", "zonesched", viewsOnly},
	{"cmd/*", "zonesched", viewsOnly},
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
	"zonesched", "zonesched/policy", "zonesched/baseline", "zonesched/breaker",
	"zonesched/record", "zonesched/takeover", "zonesched/term", "zonesched/callers", "zonesched/delivery",
	"coordinator", "coordinator/catalog", "nodeagent", "learner", "zonesched/schedule", "zonesched/reuse",
	"zonesched/async", "zonesched/followup", "zonesched/activity", "setting", "meter", "source", "source/batch",
	"switchback", "base/eta", "base/minheap", "zonesched/internal/recent",
}

// technology lists the packages that may import a technology. So it can be replaced in one place.
var technology = []struct {
	module string
	by     []string
}{
	{
		"go.etcd.io/etcd/client/v3",
		[]string{"membership/etcdreg", "daemons", "daemons/servers", "cmd/*", "testkit/etcdtest", "test/*"},
	},
	{"github.com/nats-io/nats.go", []string{
		"messaging/natsbus", "objectstore/jsstore", "zonesched/asyncq", "daemons", "daemons/servers", "cli/setup",
		"cli/backup", "bench", "base/dedup", "testkit/natstest", "cmd/*", "test/*",
		"broker/natsbroker", "broker/spool", "daemons/servers/fsck", "siterelay", "daemons/allinone",
	}},
	{"github.com/twmb/franz-go", []string{"broker/kafkabroker", "bench", "cmd/*", "test/*"}},
	{"github.com/hashicorp/raft", []string{"coordinator/raftlog"}},
	{"github.com/vmihailenco/msgpack/v5", []string{"api/wire", "learner", "coordinator/catalog", "test/releases"}},
}

// layerOf returns the layer of a package, or noLayer if the table does not have it.
func layerOf(pkg string) layer {
	for _, p := range layers {
		if matchAny(p.patterns, pkg) {
			return p.layer
		}
	}
	return noLayer
}

func match(pattern, pkg string) bool {
	ok, err := path.Match(pattern, strings.TrimPrefix(pkg, "internal/"))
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
