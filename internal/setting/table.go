package setting

import (
	"fmt"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

func processes(f *api.Function) bool  { return f.Runtime != api.RuntimeWasm }
func webServers(f *api.Function) bool { return f.Web != nil }

// Versioned are the settings of a version. Listings have this order. A row follows those that its Fits depends on.
var Versioned = []*Setting{
	// The code, and how it starts.
	{Key: "code", Field: "Artifact", JSON: "artifact", Inherit: Detected},
	{Key: "artifact-bytes", Field: "ArtifactBytes", Inherit: Detected},
	{Key: "sandbox", Field: "Runtime", JSON: "runtime", Inherit: Detected},
	{Key: "package", Field: "Package", Log: 2, Inherit: Detected},
	{
		Key: "runtime", Field: "Interpreter", Option: "Runtime", JSON: "interpreter", Log: 2, Inherit: Detected,
		Help:    "process, wasm, python3 or nodejs; with --build, workerd for a Cloudflare Worker (default: detected)",
		Choices: []string{"process", "wasm", "python3", "nodejs", "workerd"},
	},
	{
		Key: "handler", Field: "Handler", Option: "Handler", Log: 2, Inherit: Detected,
		Help: "handler for python3 or nodejs, as FILE.FUNCTION (app.handler); with --web, a WSGI or ASGI application " +
			"(shop.wsgi.app) or a file with a fetch handler; with --image, replaces the CMD of a Lambda image " +
			"(default: detected)",
	},
	{
		Key: "web", Field: "Web", Option: "Web", Log: 3, Inherit: Detected,
		Help: "deploy a web server that listens on $PORT (--web=false: an AWS Lambda function)",
	},
	{
		Key: "command", Field: "Web.Command", Option: "Command", JSON: "web.command", Log: 3, Inherit: Detected,
		Help: `start command of a web server in a directory or zip, such as "node server.js" (default: from Procfile ` +
			"or package.json)",
	},
	{
		Key: "port", Field: "Web.Port", Option: "Port", JSON: "web.port", Log: 3, Inherit: Detected,
		Help: "port of a web server that ignores $PORT",
	},
	{
		Key: "arch", Field: "Needs.Arch", Option: "Arch", Inherit: Detected,
		Help: "required CPU architecture, such as amd64 (default: that of the executable; scripts and WASM modules " +
			"run on any)",
	},
	{
		Key: "layer", Field: "Layers", Option: "Layers", JSON: "layers", Log: 2, Fits: processes, File: true,
		Help: `directory or zip to add as an AWS Lambda layer (repeatable; "": none)`,
	},
	{Key: "named", Field: "Named", Log: 4, Inherit: Detected},

	// Resources and objective.
	{
		Key: "memory", Field: "MemoryMB", JSON: "memory_mb", Default: "128", syntax: megabytes,
		Help: "memory per sandbox, such as 256 or 1GB",
	},
	{
		Key: "run-timeout", Field: "Timeout", JSON: "timeout_ms", Default: "30s",
		Help: "timeout of a call on its node, including input fetching and sandbox start",
	},
	{
		Key: "concurrency", Field: "Concurrency", Log: 3,
		Fits: func(f *api.Function) bool { return processes(f) || f.Concurrency <= 1 },
		Help: fmt.Sprintf("concurrent calls per sandbox, up to %d; for web servers (default %d), Python handlers, and "+
			"programs built with aws-lambda-go 1.55 or later", api.MaxConcurrency, api.DefaultConcurrency),
	},
	{
		Key: "deadline", Field: "Objective.Deadline", JSON: "objective_deadline_ms",
		Help: "latency objective, from arrival to response (0: none)",
	},
	{
		Key: "share", Field: "Objective.Share", JSON: "objective_share",
		Help: "fraction of calls that should meet --deadline (default 0.95; any higher value counts as 0.99)",
	},
	{
		Key: "price-weight", Field: "Objective.PriceWeight",
		Help: "milliseconds of latency that one unit of price is worth (nodes are priced per slot-hour)",
	},
	{
		Key: "miss-weight", Field: "Objective.MissWeight",
		Help: "penalty for a missed deadline when choosing a node, in milliseconds",
	},

	// Where calls run.
	{
		Key: "accelerator", Field: "Needs.Accelerator",
		Help: "required accelerator: a class such as gpu-a100, or a family such as gpu",
	},
	{Key: "tag", Field: "Needs.Tags", JSON: "tags", Help: `required node tag (repeatable; "": none)`},
	{
		Key: "only-zone", Field: "Sites", JSON: "sites", Log: 4, Label: "Runs only in",
		Help: `zone allowed to run the function, to which others forward its calls; with a pattern like 'shop-*', ` +
			`calls run only where they arrive (repeatable; "": all zones)`,
	},
	{
		Key: "single-server", Field: "SingleServer", Log: 4, Fits: webServers, Label: "Servers", On: "one for all calls",
		Help: "route all calls to one web server process in one zone, for in-memory state such as sessions",
	},
	{
		Key: "batching", Field: "Batching", Log: 9, Fits: webServers, Label: "Batching", On: "on",
		Help: "the web server computes concurrent requests together, so send it up to --concurrency calls before " +
			"another one starts, even if one call uses a whole core",
	},
	{
		Key: "path-prefix", Field: "PathPrefix", Log: 5, Label: "Path prefix", On: "visible to the application",
		Help: "show a WSGI or ASGI application the prefix /function/NAME, so that its links work there; an access " +
			`check that compares the request's whole path with "/admin" then lets /function/NAME/admin pass`,
	},
	{
		Key: "affinity-from", Field: "AffinityFrom", Log: 4, Label: "Affinity key from",
		Help: `source of the affinity key: header:NAME, cookie:NAME, query:NAME, path:N or json:FIELD ("": none)`,
	},

	// What the function can reach.
	{
		Key: "env", Field: "Env", Option: "Env", Inherit: Merged,
		Help: "environment variable, as NAME=VALUE (repeatable)",
	},
	{
		Key: "secret", Field: "Secrets", Option: "Secrets", JSON: "secrets", Log: 4, Inherit: Merged, Label: "Secrets",
		Help: `environment variable with a secret from "rubato secret set", as VARIABLE=NAME, or as NAME if both are ` +
			`equal (repeatable; VARIABLE=: remove it; "": remove all)`,
	},
	{
		Key: "calls", Field: "Calls", Log: 5, Fits: processes, Label: "May call",
		Help: `function that this one may call without a token, at $RUBATO_CALLS_URL (repeatable; "": none)`,
	},
	{
		Key: "s3", Field: "S3", Log: 4, Fits: processes, Label: "S3 store",
		Help: "read and write this S3 store through the nodes' cache, and run calls where their objects are cached; a " +
			`name from the nodes' setting s3_stores ("": none)`,
	},
	{
		Key: "network", Field: "Network", Log: 2, Fits: processes,
		Choices: []string{api.NetworkOutbound, api.NetworkNone, api.NetworkHost},
		Help: "network access of a process function: outbound (TCP to other machines), none, or host (the node's " +
			"network) (default: outbound, if the node supports it)",
	},
	{
		Key: "isolation", Field: "Isolation", Log: 2, Choices: api.Isolations,
		Fits: func(f *api.Function) bool {
			return processes(f) && (f.Package != api.PackageImage || f.Isolation == api.IsolationNamespaces)
		},
		Help: "isolation level of a process function: users, namespaces, landlock or process (default: the strongest " +
			"that the node supports)",
	},

	// Scheduling.
	{Key: "no-delay", Field: "DelayOff", JSON: "delay_off", Help: "never delay a call to wait for a better node"},
	{
		Key: "idempotent", Field: "Idempotent",
		Help: "calls are safe to run twice, so slow calls may be hedged on a second node",
	},
	{
		Key: "min-warm", Field: "MinWarm",
		Help: "sandboxes to keep warm in each zone, even when idle, as long as another slot stays free (0-100)",
	},
	{
		Key: "no-prewarm", Field: "NoPrewarm", Log: 5, Label: "Prewarming ahead of calls", On: "off",
		Help: "do not start sandboxes ahead of predicted or scheduled calls",
	},
	{
		Key: "no-replace", Field: "NoReplace", Log: 7, Label: "Replacement of failing sandboxes", On: "off",
		Help: "do not replace a sandbox after ten failed calls in a row",
	},
	{
		Key: "no-sketch", Field: "NoSketch", Log: 4, Label: "Request sketches", On: "off",
		Help: "do not use request routes and arguments to predict run times",
	},

	// The function URL.
	{
		Key: "public", Field: "HTTP.Public", JSON: "http.public", Log: 2,
		Help: "allow unauthenticated requests to the function URL",
	},
	{
		Key: "cors-origin", Field: "HTTP.Origins", JSON: "http.origins", Log: 2,
		Help: `allowed CORS origin, such as https://www.example.org, or * for any (repeatable; "" clears the list)`,
	},
	{
		Key: "cors-credentials", Field: "HTTP.Credentials", JSON: "http.credentials", Log: 2,
		Help: "allow CORS requests with credentials (cookies)",
	},
	{
		Key: "caller-header", Field: "HTTP.CallerHeaders", JSON: "http.caller_headers", Log: 3,
		Help: "header that identifies the caller, such as X-Shop, and scopes its Idempotency-Key; common ones such as " +
			`Authorization, X-Api-Key and X-Forwarded-User always do (repeatable; "" clears the list)`,
	},
	{
		Key: "route", Field: "Routes", JSON: "http_routes", Log: 6, Label: "Allowed routes",
		Help: `method and path that the function URL accepts, such as "GET /items/{id}" or "ANY /files/{path+}"; a ` +
			`method alone means every path; other requests get 404 or 405 (repeatable; "": all requests)`,
	},
	{
		Key: "event-format", Field: "EventFormat", Log: 6, Label: "Event format",
		Choices: []string{api.EventFormat1, api.EventFormat2},
		Fits:    func(f *api.Function) bool { return f.Web == nil || f.EventFormat != api.EventFormat1 },
		Help: "format of a handler's HTTP events: 1.0, as from a REST API of Amazon API Gateway, or 2.0 (default: " +
			"2.0)",
	},
	{
		Key: "event-header", Field: "EventHeaders", JSON: "event_headers", Log: 7, Label: "Spelling of headers",
		Help: "header name as events of format 1.0 spell it, such as X-GitHub-Event; * puts all others in lower case " +
			`(repeatable; "": all as in X-Github-Event)`,
	},
	{Key: "http.methods", Field: "HTTP.Methods", Log: 2},
	{Key: "http.headers", Field: "HTTP.Headers", Log: 2},
	{Key: "http.exposed", Field: "HTTP.Exposed", Log: 2},
	{Key: "http.max-age-seconds", Field: "HTTP.MaxAgeSeconds", Log: 2},

	// What only the HTTP and Lambda APIs set, or Rubato itself.
	{Key: "description", Field: "Description", Log: 2},
	{Key: "role", Field: "Role", Log: 2},
	{Key: "owner-tags", Field: "Tags", Log: 2},
	{Key: "runtime-name", Field: "RuntimeName", Log: 2},
	{Key: "aws-settings", Field: "Kept", Log: 3},
	{Key: "at-most-once", Field: "AtMostOnce", Log: 2},
	{Key: "hold-memory", Field: "HoldMemory", Log: 2},
	{Key: "isolated", Field: "Isolated", Log: 3},
	{Key: "modified-ms", Field: "ModifiedMs", Log: 2},
	{Key: "app", Field: "App", Log: 4},
	{Key: "model", Field: "Model", Log: 4},
}

// Async are the Controls for asynchronous calls. Their JSON paths are in api.AsyncPolicy.
var Async = []*Setting{
	{
		Key: "retries", Field: "Async.Retries",
		Help: fmt.Sprintf("retries of an asynchronous call after a function error or timeout (0-%d)", api.MaxRetries),
	},
	{
		Key: "retry-delay", Field: "Async.RetryDelayMs", JSON: "retry_delay_ms", syntax: milliseconds,
		Help: fmt.Sprintf("delay before the first retry; doubles with each retry, up to 1h (default %v)",
			api.DefaultRetryDelay),
	},
	{
		Key: "max-age", Field: "Async.MaxAgeMs", JSON: "max_age_ms", syntax: milliseconds,
		Help: "age after which an asynchronous call no longer starts (0: none)",
	},
	{
		Key: "on-success", Field: "Async.OnSuccess",
		Help: `function to call with the result of a successful asynchronous call, as NAME or NAME:ALIAS ("": none)`,
	},
	{
		Key: "on-failure", Field: "Async.OnFailure",
		Help: `function to call after an asynchronous call has failed its last attempt ("": none)`,
	},
	{
		Key: "then", Field: "Async.Then", Log: 11,
		Help: `function to call once an asynchronous call and all asynchronous calls below it have succeeded ("": none)`,
	},
}

// Controls are the settings that hold for all versions of a function. Changing them deploys nothing.
var Controls = slices.Concat([]*Setting{{
	Key: "max-running", Field: "MaxRunning", syntax: limit,
	Help: "limit on running calls per zone, across all versions; further calls wait (0: no call runs; see rubato limit)",
}}, Marks, Async)

// Instructions say what to deploy, and how. No version stores them as they are.
var Instructions = []*Setting{
	{Key: "path", Option: "Path", File: true, Help: "the function's directory, zip or file, relative to this file"},
	{Key: "example", Option: "Example", Help: "deploy this built-in example (see rubato examples)"},
	{
		Key: "image", Option: "Image",
		Help: `container image: a registry reference, a "docker save" archive, or an OCI archive or directory ` +
			"(PATH:TAG selects one of several images; -: standard input)",
	},
	{
		Key: "env-file", Option: "EnvFiles", File: true,
		Help: "file of variables in the format of Docker Compose, but $ is literal (repeatable; -: standard input)",
	},
	{
		Key: "build", Option: "Build",
		Help: "build a copy of the project on this machine, which runs its code, and deploy the output with its " +
			"dependencies: a build script in package.json, a TypeScript handler or Worker, or a Go program (not inherited)",
	},
	{
		Key: "build-command", Option: "BuildCommand",
		Help: `like --build, with this shell command, such as "make dist" (not inherited)`,
	},
	{
		Key: "build-output", Option: "BuildOutput",
		Help: "directory or file to deploy after a build script or command, relative to the project (default: the " +
			"whole project)",
	},
	{
		Key: "build-external", Option: "BuildExternal",
		Help: "package that esbuild leaves out of a bundle; it is installed if it is a dependency (repeatable; not " +
			"inherited)",
	},
	{
		Key: "build-format", Option: "BuildFormat", Choices: []string{"esm", "cjs"},
		Help: "module format of a bundled handler: esm or cjs (default: as package.json says; not inherited)",
	},
	{
		Key: "legacy-bundle", Option: "LegacyBundle",
		Help: "bundle TypeScript servers too, and let classes get other names (default: as the " +
			"previous version; off for a new function)",
	},
	{
		Key: "install", Option: "Install",
		Help: "install the dependencies in requirements.txt, pyproject.toml or package.json for the nodes, with this " +
			"machine's pip, uv or npm",
	},
	{
		Key: "install-scripts", Option: "InstallScripts",
		Help: "like --install, and let packages run code on this machine: npm's install scripts, and builds of Python " +
			"packages without a wheel (not inherited)",
	},
	{
		Key: "interpreter-version", Option: "InterpreterVersion",
		Help: "version of Python or Node.js to install for, such as 3.12 or 22 (default: that of the nodes)",
	},
	{Key: "reset", Option: "Reset", Help: "do not inherit settings from the previous version"},
	{Key: "no-check", Option: "NoCheck", Help: "deploy without checking that the new version starts"},
}

// Options are the values of rows with an Option, as they were written. The table's Help describes them.
type Options struct {
	Path, Example, Image           string
	Runtime, Handler, Command      string
	Arch, InterpreterVersion       string
	BuildCommand, BuildOutput      string
	BuildFormat                    string
	BuildExternal                  []string
	LegacyBundle                   bool
	Port                           int
	Layers, Env, EnvFiles, Secrets []string
	Web, Install, InstallScripts   bool
	Build, Reset, NoCheck          bool
}
