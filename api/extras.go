package api

import (
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// Extras are the optional settings of a function. Each needs coordinators that read its version of the replicated log:
// see docs/internals/protocol.md.
type Extras struct {
	// Package is the form of the artifact. PackageFile is one file; the content of a PackageZip is unpacked into a
	// directory, where the function runs.
	Package Package `msgpack:"pk,omitempty" json:"package,omitempty"`
	// Interpreter runs packages that have source code instead of a program: python3 or nodejs. Handler names what it
	// calls, like "app.handler".
	Interpreter string `msgpack:"ip,omitempty" json:"interpreter,omitempty"`
	Handler     string `msgpack:"h,omitempty" json:"handler,omitempty"`
	// Web makes the function a web server. Concurrency is how many calls it takes at once; 0 means DefaultConcurrency.
	Web         *Web `msgpack:"wb,omitempty" json:"web,omitempty"`
	Concurrency int  `msgpack:"cc,omitempty" json:"concurrency,omitempty"`
	// Layers are zips that are unpacked into one directory, in this order.
	Layers []Layer `msgpack:"ly,omitempty" json:"layers,omitempty"`
	// HoldMemory makes MemoryMB a limit. Without it, as for functions of the first release, it only counts for placement.
	HoldMemory bool `msgpack:"hm,omitempty" json:"hold_memory,omitempty"`
	// AtMostOnce: no call runs a second time, not even if the first attempt may not have run.
	AtMostOnce bool `msgpack:"amo,omitempty" json:"at_most_once,omitempty"`
	// HTTP configures the function URL.
	HTTP *HTTP `msgpack:"ht,omitempty" json:"http,omitempty"`
	// EventFormat is that of the events that a handler gets for HTTP requests: EventFormat1, or by default EventFormat2.
	EventFormat string `msgpack:"evf,omitempty" json:"event_format,omitempty"`
	// EventHeaders are header names as events of EventFormat1 spell them. "*" puts all others in lower case.
	EventHeaders []string `msgpack:"evh,omitempty" json:"event_headers,omitempty"`
	// Routes are the only HTTP requests that reach the function, like "GET /items/{id}"; empty means all. See CheckRoute.
	Routes []string `msgpack:"rts,omitempty" json:"http_routes,omitempty"`
	// Network is what the function may reach: NetworkNone, NetworkOutbound or NetworkHost; empty means the node's default.
	Network string `msgpack:"nw,omitempty" json:"network,omitempty"`
	// Isolated requests the strongest isolation that the node supports. Functions of earlier releases do not have it.
	// Isolation demands a specific level: see IsolationProcess.
	Isolated  bool   `msgpack:"iso,omitempty" json:"isolated,omitempty"`
	Isolation string `msgpack:"is,omitempty" json:"isolation,omitempty"`
	// Sites are the zones where the function may run; empty means all. Other zones forward its calls.
	Sites []string `msgpack:"si,omitempty" json:"sites,omitempty"`
	// AffinityFrom says where a request has its affinity key, unless the caller sets X-Affinity-Key.
	AffinityFrom AffinitySource `msgpack:"afr,omitempty" json:"affinity_from,omitempty"`
	// NoSketch keeps gateways from deriving a Sketch and a route from the function's requests.
	NoSketch bool `msgpack:"nsk,omitempty" json:"no_sketch,omitempty"`
	// SingleServer sends all calls of a web server to one process, for state in its memory. Sites has one zone then.
	SingleServer bool `msgpack:"one,omitempty" json:"single_server,omitempty"`
	// Batching says that a web server computes concurrent requests together. With usage-based accounting, it then gets
	// up to its concurrency, whatever one call uses.
	Batching bool `msgpack:"bat,omitempty" json:"batching,omitempty"`
	// PathPrefix makes /function/NAME a part of the path that a WSGI or ASGI application sees, so that its links work
	// there. An access check that compares that path with "/admin" then lets /function/NAME/admin pass.
	PathPrefix bool `msgpack:"pfx,omitempty" json:"path_prefix,omitempty"`
	// NoPrewarm keeps zones from starting the function's sandboxes ahead of predicted and scheduled calls.
	NoPrewarm bool `msgpack:"npw,omitempty" json:"no_prewarm,omitempty"`
	// NoReplace keeps nodes from replacing sandboxes whose calls fail, for state in their memory or in /tmp.
	NoReplace bool `msgpack:"nrp,omitempty" json:"no_replace,omitempty"`
	// Named lists settings that the owner has chosen, although "rubato deploy" can detect them, like "command". That
	// command keeps them in the next version, and detects the others again. See also NamedCloses.
	Named []string `msgpack:"nmd,omitempty" json:"named,omitempty"`
	// S3 names a store in the nodes' settings. The function reaches it through their caching proxy.
	S3 string `msgpack:"s3,omitempty" json:"s3,omitempty"`
	// Secrets maps environment variables to the names of the tenant's secrets that they get.
	Secrets map[string]string `msgpack:"sec,omitempty" json:"secrets,omitempty"`
	// Calls names the functions of its tenant that the function may call, at the URL in CallsURLVariable.
	Calls []string `msgpack:"cls,omitempty" json:"calls,omitempty"`
	// App names the file of "rubato apply" that deployed this version. That command prunes only its own functions.
	App string `msgpack:"app,omitempty" json:"app,omitempty"`
	// Model is the name of the model of a function of RuntimeModel, as the first server listed it.
	Model string `msgpack:"mdl,omitempty" json:"model,omitempty"`
	// Description, Role and Tags are the owner's. Rubato stores them and does not use them.
	Description string            `msgpack:"de,omitempty" json:"description,omitempty"`
	Role        string            `msgpack:"ro,omitempty" json:"role,omitempty"`
	Tags        map[string]string `msgpack:"tg,omitempty" json:"tags,omitempty"`
	// RuntimeName is the owner's name for the runtime in the AWS Lambda API, like python3.12. ModifiedMs is the Unix time
	// of the deployment; 0 if it had an idempotency key, and in some stored versions.
	RuntimeName string `msgpack:"rn,omitempty" json:"runtime_name,omitempty"`
	ModifiedMs  int64  `msgpack:"mo,omitempty" json:"modified_ms,omitempty"`
	// Kept are settings of the AWS Lambda API that have no effect here, by their names there. The values are JSON. Clients
	// compare them with what they want.
	Kept map[string]string `msgpack:"kp,omitempty" json:"aws_settings,omitempty"`
}

// Web says how a web server starts, and where it listens.
type Web struct {
	// Command is what a shell runs in the directory of a zip. Without it, the server is the artifact itself or its
	// bootstrap; or else Rubato's own, for the application that Handler names: a module with a fetch handler, like
	// worker.js, or one for WSGI or ASGI, like app.app.
	Command string `msgpack:"c,omitempty" json:"command,omitempty"`
	// Port is for servers that do not obey the variable PORT.
	Port int `msgpack:"p,omitempty" json:"port,omitempty"`
}

// Package is the form of an artifact.
type Package string

// StreamSeparator is between the two parts of a streamed response of AWS Lambda: a JSON document with the status and
// the headers, and the body.
const StreamSeparator = "\x00\x00\x00\x00\x00\x00\x00\x00"

// The forms of artifacts.
const (
	PackageFile Package = ""
	PackageZip  Package = "zip"
	// PackageImage is a container image: the artifact is its configuration (OCI), and Layers are its layers.
	PackageImage Package = "image"
)

// Layer is a zip that several functions can share.
type Layer struct {
	// Artifact is the SHA-256 (hex) of the zip.
	Artifact string `msgpack:"a" json:"artifact"`
	Bytes    int64  `msgpack:"b" json:"bytes"`
	// Name is chosen by its owner.
	Name string `msgpack:"n,omitempty" json:"name,omitempty"`
}

// HTTP are the settings of a function URL.
type HTTP struct {
	// Public: callers need no token.
	Public bool `msgpack:"p,omitempty" json:"public,omitempty"`
	// The next fields configure CORS.
	Origins       []string `msgpack:"o,omitempty" json:"origins,omitempty"`
	Methods       []string `msgpack:"m,omitempty" json:"methods,omitempty"`
	Headers       []string `msgpack:"h,omitempty" json:"headers,omitempty"`
	Exposed       []string `msgpack:"e,omitempty" json:"exposed,omitempty"`
	Credentials   bool     `msgpack:"c,omitempty" json:"credentials,omitempty"`
	MaxAgeSeconds int      `msgpack:"a,omitempty" json:"max_age_seconds,omitempty"`
	// CallerHeaders identify the caller, besides those that the gateway recognizes by name. Calls of different callers
	// never share an idempotency key. A header that differs between the attempts of one call makes each attempt run.
	CallerHeaders []string `msgpack:"i,omitempty" json:"caller_headers,omitempty"`
}

// What a function may reach over the network.
const (
	NetworkNone     = "none"
	NetworkOutbound = "outbound"
	NetworkHost     = "host"
)

// How a function is isolated from its node and from other functions.
const (
	// IsolationProcess: it is a process of the node's user, and sees what that user sees.
	IsolationProcess = "process"
	// IsolationLandlock: it may use only its own files and the node's programs, and signal only its own processes.
	IsolationLandlock = "landlock"
	// IsolationNamespaces: it sees only its own files and processes, and has no privileges.
	IsolationNamespaces = "namespaces"
	// IsolationUsers: besides, each sandbox runs as a dedicated user. Only nodes that run as root can do it.
	IsolationUsers = "users"
)

// Isolations are the values of Extras.Isolation.
var Isolations = []string{IsolationProcess, IsolationLandlock, IsolationNamespaces, IsolationUsers}

// Interpreters are the values of Extras.Interpreter.
var Interpreters = []string{"python3", "nodejs"}

// Limits of the extras.
const (
	MaxLayers = 5
	// MaxImageLayers and MaxLayerBytes are for container images.
	MaxImageLayers = 127
	MaxLayerBytes  = 2 << 30
	// MaxConcurrency is how many calls a sandbox takes at once at most.
	MaxConcurrency = 200
	// DefaultConcurrency is for web servers.
	DefaultConcurrency = 50
	maxCommand         = 4096
	maxOwnerTags       = 50
	maxText            = 256 // bytes of a handler, description, role, tag, origin, method or header
	maxOrigins         = 64  // also methods, headers and sites
	maxKept            = 2048
)

var (
	handlerRE  = regexp.MustCompile(`^[A-Za-z0-9_./-]+$`)
	variableRE = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)
)

// Used reports whether any of the settings is set. It is not called IsZero, because Function would get that method,
// too, and encoders would leave functions out.
func (e *Extras) Used() bool { return !reflect.ValueOf(e).Elem().IsZero() }

// KeptBytes returns the size of Kept for limits. Replicas must agree on it, so it is a part of the log's format.
func (e *Extras) KeptBytes() (n int) {
	for k, v := range e.Kept {
		n += len(k) + len(v) + 4
	}
	return n
}

func (e *Extras) validate(rt Runtime) error {
	var v Validator
	v.Require(slices.Contains([]Package{PackageFile, PackageZip, PackageImage}, e.Package),
		"package %q: want zip, image or nothing", clip(string(e.Package)))
	most, largest := MaxLayers, int64(MaxArtifactBytes)
	if e.Package == PackageImage {
		most, largest = MaxImageLayers, MaxLayerBytes
		v.Require(len(e.Layers) > 0, "an image without layers")
		v.Require(e.Isolation != IsolationProcess && e.Isolation != IsolationLandlock && e.Isolation != IsolationUsers,
			"isolation %s: images always have %s", e.Isolation, IsolationNamespaces)
	}
	v.Require(rt == RuntimeProcess || e.Package == PackageFile && len(e.Layers) == 0,
		"runtime %s takes no zip and no layers", rt)
	if e.Interpreter != "" {
		v.Require(slices.Contains(Interpreters, e.Interpreter), "interpreter %q: want one of %s",
			clip(e.Interpreter), strings.Join(Interpreters, ", "))
		v.Require(e.Package == PackageZip, "interpreter %s: want a zip with the source code", clip(e.Interpreter))
		v.Require(e.Web != nil || handlerRE.MatchString(e.Handler) && strings.Contains(e.Handler, "."),
			"handler %q: want FILE.FUNCTION, like app.handler", clip(e.Handler))
	}
	v.Require(len(e.Layers) <= most, "%d layers: want at most %d", len(e.Layers), most)
	for _, l := range e.Layers {
		v.Require(len(l.Artifact) == 64 && l.Bytes > 0 && l.Bytes <= largest,
			"layer %q of %d bytes: want the SHA-256 of a zip in hex, and 1-%d bytes", clip(l.Artifact), l.Bytes, largest)
	}
	if w := e.Web; w != nil {
		v.Require(rt == RuntimeProcess, "web: only for process functions")
		v.Require(e.Package != PackageFile || w.Command == "",
			"web command: want a zip or an image with the files that it needs")
		v.Require(len(w.Command) <= maxCommand && !strings.ContainsRune(w.Command, 0),
			"web command of %d bytes: want at most %d, and no NUL", len(w.Command), maxCommand)
		v.Require(w.Port >= 0 && w.Port < 1<<16, "web port %d: want 1-65535, or 0 for the variable PORT", w.Port)
		v.Require(e.Isolation != IsolationProcess || e.Network == NetworkHost,
			"a web server without isolation listens on the node's network: want network host")
	}
	v.Require(e.Concurrency >= 0 && e.Concurrency <= MaxConcurrency,
		"concurrency %d: want 1-%d", e.Concurrency, MaxConcurrency)
	v.Require(e.Concurrency <= 1 || rt == RuntimeProcess && (e.Web != nil || e.Interpreter == "" || e.Forks()),
		"concurrency %d: only web servers, programs and Python handlers take several calls at once", e.Concurrency)
	if e.Network != "" {
		v.Require(e.Network == NetworkNone || e.Network == NetworkOutbound || e.Network == NetworkHost,
			"network %q: want none, outbound or host", clip(e.Network))
		v.Require(rt == RuntimeProcess, "network: only for process functions")
		v.Require(e.Network == NetworkHost || e.Isolation != IsolationProcess,
			"network %s: it needs isolation", e.Network)
	}
	if e.Isolation != "" {
		v.Require(rt == RuntimeProcess, "isolation: only for process functions")
		v.Require(slices.Contains(Isolations, e.Isolation), "isolation %q: want one of %s",
			clip(e.Isolation), strings.Join(Isolations, ", "))
	}
	for _, zone := range e.Sites[:min(len(e.Sites), maxOrigins)] {
		v.Add(CheckZonePattern(zone))
	}
	v.Require(!e.SingleServer || e.Web != nil, "single server: only for web servers")
	v.Require(!e.SingleServer || len(e.Sites) == 1, "single server in %d zones: want one zone", len(e.Sites))
	v.Require(!e.Batching || e.Web != nil, "batching: only for web servers")
	v.Add(e.AffinityFrom.Validate())
	e.validateCalls(&v, rt)
	e.validateRoutes(&v)
	if e.S3 != "" {
		v.Add(CheckName("s3 store", e.S3))
	}
	if e.App != "" {
		v.Add(CheckName("app", e.App))
	}
	v.Require(len(e.Secrets) <= MaxSecrets, "%d secrets: want at most %d", len(e.Secrets), MaxSecrets)
	for _, k := range slices.Sorted(maps.Keys(e.Secrets)) {
		v.Require(len(k) <= maxText && variableRE.MatchString(k),
			"variable %q for a secret: want letters, digits and '_', not beginning with a digit", clip(k))
		v.Add(CheckResourceName(KindSecret, e.Secrets[k]))
	}
	v.Require(e.Model == "" || rt == RuntimeModel, "model: only attached servers have models")
	v.Require(len(e.Tags) <= maxOwnerTags, "%d tags: want at most %d", len(e.Tags), maxOwnerTags)
	kept := e.KeptBytes()
	v.Require(kept <= maxKept, "aws_settings with %d bytes: want at most %d", kept, maxKept)
	lists := [][]string{e.Sites, e.Named, e.EventHeaders, {e.Handler, e.Description, e.Role, e.RuntimeName}}
	if h := e.HTTP; h != nil {
		lists = append(lists, h.Origins, h.Methods, h.Headers, h.Exposed, h.CallerHeaders)
		v.Add(h.validate())
	}
	for _, k := range slices.Sorted(maps.Keys(e.Tags)) {
		lists = append(lists, []string{k, e.Tags[k]})
	}
	for _, l := range lists {
		v.Require(len(l) <= maxOrigins, "a list with %d elements: want at most %d", len(l), maxOrigins)
		for _, s := range l {
			v.Require(len(s) <= maxText, "%q has %d bytes: want at most %d", clip(s), len(s), maxText)
		}
	}
	return v.Err()
}
