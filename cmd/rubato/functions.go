package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/artifact/image"
)

func newDeploy(g *globals) *cobra.Command { return new(deployOptions).newCommand(g) }

// newCommand returns "rubato deploy" with its flags bound to o. They are also the keys of "rubato apply".
func (o *deployOptions) newCommand(g *globals) *cobra.Command {
	cmd := &cobra.Command{
		Use: "deploy NAME [PATH]", Short: "Deploy a new function or version", Args: o.args,
		Long: `Upload a file, directory or zip as the latest version of a function. Running calls complete on
the version they started with. The runtime is detected from the content:

  directory, zip    a bootstrap executable, a handler or a web application
  program, script   an AWS Lambda Runtime API client, or a web server (--web)
  WASM module       a command or reactor module, run in wazero
  --image           a web server or Lambda function in a container image

A new version inherits every setting that you do not specify, and --env and --env-file add to its environment.
Detected settings are detected again. An inherited --handler or --command that does not apply to the new code is
dropped. With --reset, nothing is inherited.

An update of an existing function, and any web server, is first started on a node and receives no calls until
it is ready. If it fails to start, or no node can run it, the deployment fails and the previous version keeps
serving.

With --example, deploy a built-in function. NAME is then optional, and PATH is omitted.`,
		Example: "  rubato deploy --example wordcount\n" +
			"  rubato deploy hello ./hello --memory 256 --deadline 2s\n" +
			"  rubato deploy api ./api --install\n" +
			"  rubato deploy shop ./server --web\n" +
			"  rubato deploy blog ./blog --command \"node server.js\"\n" +
			"  rubato deploy web --image nginx:stable\n" +
			"  rubato deploy resize ./resize --handler app.run --layer pillow.zip\n" +
			"  rubato deploy render bin/functions/htmlrender.wasm --min-warm 2\n" +
			"  rubato deploy shop ./shop --public --cors-origin https://www.example.org\n" +
			"  rubato deploy crm ./crm --affinity-from header:X-Customer --only-zone core\n" +
			"  rubato deploy thumbnail ./thumbnail --s3 minio\n" +
			"  rubato deploy infer bin/functions/infer --accelerator gpu --tag ssd\n" +
			"  rubato deploy mail bin/mail --env-file mail.env --secret SMTP_PASSWORD",
		RunE: func(cmd *cobra.Command, a []string) error {
			defer o.close()
			if err := o.prepare(cmd, g, a); err != nil {
				return err
			}
			if given := cmd.Flags().Changed; given("timeout") && !given("run-timeout") {
				fmt.Fprintln(cmd.ErrOrStderr(),
					"--timeout applies to this command; use --run-timeout to set the function's timeout")
			}
			attempt := func() error {
				return g.withClient(cmd, func(ctx context.Context, c *client.Client) error { return deploy(ctx, cmd, g, c, o) })
			}
			err := untilCurrent(cmd, "merging again", attempt)
			if errors.Is(err, api.ErrFunction) && o.dropInherited(cmd, a, o.inapplicable()) {
				return untilCurrent(cmd, "merging again", attempt)
			}
			return err
		},
	}
	fl, f := cmd.Flags(), &o.named
	fl.StringVar(&o.example, "example", "", "deploy this built-in example (see rubato examples)")
	complete(cmd, "example", exampleNames()...)
	fl.StringVar(&o.runtime, "runtime", "", "process, wasm, python3 or nodejs (default: detected)")
	complete(cmd, "runtime", "process", "wasm", "python3", "nodejs")
	fl.StringVar(&o.handler, "handler", "",
		"handler for python3 or nodejs, as FILE.FUNCTION (app.handler); with --web, a WSGI or ASGI application "+
			"(shop.wsgi.app) or a file with a fetch handler; with --image, replaces the CMD of a Lambda image "+
			"(default: detected)")
	fl.StringVar(&o.image, "image", "",
		`container image: a registry reference, a "docker save" archive, or an OCI archive or directory (PATH:TAG `+
			"selects one of several images; -: standard input)")
	fl.BoolVar(&o.web, "web", false,
		"deploy a web server that listens on $PORT (--web=false: an AWS Lambda function)")
	fl.StringVar(&o.command, "command", "",
		`start command of a web server in a directory or zip, such as "node server.js" (default: from Procfile or `+
			"package.json)")
	fl.IntVar(&o.port, "port", 0, "port of a web server that ignores $PORT")
	fl.IntVar(&f.Concurrency, "concurrency", 0,
		fmt.Sprintf("concurrent calls per sandbox, up to %d; for web servers (default %d), Python handlers, and "+
			"programs built with aws-lambda-go 1.55 or later", api.MaxConcurrency, api.DefaultConcurrency))
	fl.Var(&o.maxRunning, "max-running",
		"limit on running calls per zone, across all versions; further calls wait (0: no call runs; see rubato limit)")
	fl.StringArrayVar(&o.layers, "layer", nil,
		`directory or zip to add as an AWS Lambda layer (repeatable; "": none)`)
	o.install.addFlags(cmd)
	f.MemoryMB = 128
	fl.Var(memory{&f.MemoryMB}, "memory", "memory per sandbox, such as 256 or 1GB")
	fl.DurationVar(&o.timeout, "run-timeout", 30*time.Second,
		"timeout of a call on its node, including input fetching and sandbox start")
	fl.DurationVar(&o.deadline, "deadline", 0,
		"latency objective, from arrival to response (0: none)")
	fl.Float64Var(
		&f.ObjectiveShare, "share", 0,
		"fraction of calls that should meet --deadline (default 0.95; any higher value counts as 0.99)",
	)
	fl.Float64Var(
		&f.PriceWeight, "price-weight", 0,
		"milliseconds of latency that one unit of price is worth (nodes are priced per slot-hour)",
	)
	fl.Float64Var(&f.MissWeight, "miss-weight", 0,
		"penalty for a missed deadline when choosing a node, in milliseconds")
	fl.BoolVar(&f.DelayOff, "no-delay", false, "never delay a call to wait for a better node")
	fl.StringVar(&f.Arch, "arch", "",
		"required CPU architecture, such as amd64 (default: that of the executable; scripts and WASM modules run on "+
			"any)")
	fl.StringVar(&f.Accelerator, "accelerator", "",
		"required accelerator: a class such as gpu-a100, or a family such as gpu")
	fl.StringArrayVar(&f.Tags, "tag", nil, "required node tag (repeatable)")
	fl.StringArrayVar(&f.Sites, "only-zone", nil,
		`zone allowed to run the function; other zones forward its calls (repeatable; "": all zones)`)
	fl.StringVar((*string)(&f.AffinityFrom), "affinity-from", "",
		`source of the affinity key: header:NAME, cookie:NAME, query:NAME, path:N or json:FIELD ("": none)`)
	fl.BoolVar(&f.SingleServer, "single-server", false,
		"route all calls to one web server process in one zone, for in-memory state such as sessions")
	fl.BoolVar(&f.PathPrefix, "path-prefix", false,
		"show a WSGI or ASGI application the prefix /function/NAME, so that its links work there; an access check that "+
			`compares the request's whole path with "/admin" then lets /function/NAME/admin pass`)
	fl.BoolVar(&f.NoPrewarm, "no-prewarm", false, "do not start sandboxes ahead of predicted or scheduled calls")
	fl.BoolVar(&f.NoSketch, "no-sketch", false, "do not use request routes and arguments to predict run times")
	fl.IntVar(
		&f.MinWarm, "min-warm", 0,
		"sandboxes to keep warm in each zone, even when idle, as long as another slot stays free (0-100)",
	)
	fl.BoolVar(
		&f.Idempotent, "idempotent", false,
		"calls are safe to run twice, so slow calls may be hedged on a second node",
	)
	fl.StringVar(&f.Isolation, "isolation", "",
		"isolation level of a process function: users, namespaces, landlock or process (default: the strongest that "+
			"the node supports)")
	complete(cmd, "isolation", api.Isolations...)
	fl.StringVar(&f.Network, "network", "",
		"network access of a process function: outbound (TCP to other machines), none, or host (the node's network) "+
			"(default: outbound, if the node supports it)")
	complete(cmd, "network", api.NetworkOutbound, api.NetworkNone, api.NetworkHost)
	fl.StringVar(&f.S3, "s3", "",
		`read and write this S3 store through the nodes' cache, and run calls where their objects are cached; a name `+
			`from the nodes' setting s3_stores ("": none)`)
	fl.StringArrayVar(&f.Calls, "calls", nil,
		`function that this one may call without a token, at $RUBATO_CALLS_URL (repeatable; "": none)`)
	fl.StringArrayVar(&o.environ, "env", nil, "environment variable, as NAME=VALUE (repeatable)")
	fl.StringArrayVar(&o.envFiles, "env-file", nil,
		"file of variables in the format of Docker Compose, but $ is literal (repeatable; -: standard input)")
	fl.StringArrayVar(&o.secrets.args, "secret", nil,
		`environment variable with a secret from "rubato secret set", as VARIABLE=NAME, or as NAME if both are equal `+
			`(repeatable; VARIABLE=: remove it; "": remove all)`)
	urlFlags(cmd, &o.address)
	o.async.add(cmd)
	fl.BoolVar(&o.reset, "reset", false, "do not inherit settings from the previous version")
	addNoCheck(cmd, &o.noCheck)
	return cmd
}

// prepare checks the flags, and reads or packs the code.
func (o *deployOptions) prepare(cmd *cobra.Command, g *globals, a []string) error {
	env, err := environment(cmd.InOrStdin(), o.envFiles, o.environ)
	if err != nil {
		return err
	}
	if err := o.secrets.check(env); err != nil {
		return err
	}
	if err := o.named.AffinityFrom.Validate(); err != nil { // before the upload
		return err
	}
	if s3 := o.named.S3; s3 != "" && api.CheckName("store", s3) != nil {
		return usage("--s3: want the name of a store in the nodes' setting s3_stores, such as minio: " +
			"in lower case, and not a URL")
	}
	if err := o.async.check(cmd); err != nil {
		return err
	}
	if err := o.repeatNamed(cmd, g, a); err != nil {
		return err
	}
	o.named.Env, o.named.Sites, o.named.Calls = env, nonEmpty(o.named.Sites), nonEmpty(o.named.Calls)
	o.named.TimeoutMs, o.named.ObjectiveDeadlineMs = o.timeout.Milliseconds(), o.deadline.Milliseconds()
	omit, err := o.findProject(cmd, a)
	if err != nil {
		return err
	}
	o.omit = slices.Concat(o.omit, omit)
	if err := o.readCode(cmd, a); err != nil {
		return err
	}
	return o.installDependencies(cmd, g)
}

// close releases what prepare has opened.
func (o *deployOptions) close() {
	if o.openedImage != nil {
		_ = o.openedImage.Close()
	}
}

// deployOptions are the settings from the command line.
type deployOptions struct {
	named             client.Function
	runtime, example  string
	handler, command  string
	image             string
	openedImage       *image.Image // of image
	web               bool
	port              int
	maxRunning        limitFlag
	layers            []string // files and directories
	timeout, deadline time.Duration
	environ, envFiles []string
	secrets           secretFlags
	address           api.HTTP
	async             asyncFlags
	install           installer
	reset, noCheck    bool
	stateful          string        // see pack.Artifact
	omit              []fs.FileInfo // files that are not packed

	content       []byte            // of the artifact
	layerContents map[string][]byte // of new layers, by digest

	inheritance
}

// settings copies the value of each flag to a function.
var settings = map[string]func(to, named *client.Function){
	"memory":        func(to, named *client.Function) { to.MemoryMB = named.MemoryMB },
	"run-timeout":   func(to, named *client.Function) { to.TimeoutMs = named.TimeoutMs },
	"deadline":      func(to, named *client.Function) { to.ObjectiveDeadlineMs = named.ObjectiveDeadlineMs },
	"share":         func(to, named *client.Function) { to.ObjectiveShare = named.ObjectiveShare },
	"price-weight":  func(to, named *client.Function) { to.PriceWeight = named.PriceWeight },
	"miss-weight":   func(to, named *client.Function) { to.MissWeight = named.MissWeight },
	"no-delay":      func(to, named *client.Function) { to.DelayOff = named.DelayOff },
	"arch":          func(to, named *client.Function) { to.Arch = named.Arch },
	"accelerator":   func(to, named *client.Function) { to.Accelerator = named.Accelerator },
	"tag":           func(to, named *client.Function) { to.Tags = named.Tags },
	"only-zone":     func(to, named *client.Function) { to.Sites = named.Sites },
	"affinity-from": func(to, named *client.Function) { to.AffinityFrom = named.AffinityFrom },
	"no-prewarm":    func(to, named *client.Function) { to.NoPrewarm = named.NoPrewarm },
	"no-sketch":     func(to, named *client.Function) { to.NoSketch = named.NoSketch },
	"path-prefix":   func(to, named *client.Function) { to.PathPrefix = named.PathPrefix },
	"single-server": func(to, named *client.Function) { to.SingleServer = named.SingleServer },
	"min-warm":      func(to, named *client.Function) { to.MinWarm = named.MinWarm },
	"idempotent":    func(to, named *client.Function) { to.Idempotent = named.Idempotent },
	"network":       func(to, named *client.Function) { to.Network = named.Network },
	"isolation":     func(to, named *client.Function) { to.Isolation = named.Isolation },
	"s3":            func(to, named *client.Function) { to.S3 = named.S3 },
	"calls":         func(to, named *client.Function) { to.Calls = named.Calls },
	"concurrency":   func(to, named *client.Function) { to.Concurrency = named.Concurrency },
}

// updated returns the previous version with the flags that were set.
func updated(before, named *client.Function, changed func(flag string) bool) client.Function {
	f := *before
	f.Name, f.Runtime = named.Name, named.Runtime
	if f.Package == api.PackageImage || named.Package == api.PackageImage {
		f.Layers = nil // what the other kind has
	}
	f.Package, f.Interpreter, f.Handler = named.Package, named.Interpreter, named.Handler
	// A handler or an image without Web is one for AWS Lambda.
	if named.Web != nil || named.Handler != "" || changed("web") || f.Package == api.PackageImage {
		f.Web = named.Web
	}
	if f.Web != nil && before.Web != nil && f.Package != api.PackageImage {
		web := *f.Web
		if web.Port == 0 && !changed("port") && before.Package != api.PackageImage { // only an image's port is detected
			web.Port = before.Web.Port
		}
		if f.Web = &web; f.Package == api.PackageFile {
			web.Command = "" // a program starts by itself
		}
	}
	forks := before.Forks() && f.Forks() // a handler forks only on request, not because it was a web server
	if !forks && f.Web == nil && (f.Interpreter != "" || before.Web != nil && f.Package == api.PackageImage) {
		f.Concurrency = 0
	}
	f.SingleServer = f.SingleServer && f.Web != nil
	for flag, set := range settings {
		if changed(flag) {
			set(&f, named)
		}
	}
	f.Env = map[string]string{}
	maps.Copy(f.Env, before.Env)
	maps.Copy(f.Env, named.Env)
	return f
}

// maxConflicts limits how often a command starts over because others have changed its functions. In each round, one of
// the concurrent commands succeeds.
const maxConflicts = 50

// untilCurrent calls attempt until what it has read is still current when it writes. again says what it does then.
func untilCurrent(cmd *cobra.Command, again string, attempt func() error) error {
	for conflicts := 0; ; conflicts++ {
		err := attempt()
		e, ok := errors.AsType[*client.Error](err)
		if !ok || e.Code != api.CodePrecondition || conflicts == maxConflicts {
			return err
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "concurrent change: %s; %s\n",
			strings.TrimPrefix(e.Message, api.ErrPrecondition.Error()+": "), again)
	}
}

func deploy(ctx context.Context, cmd *cobra.Command, g *globals, c *client.Client, o *deployOptions) error {
	f := o.named
	before, err := c.Function(ctx, f.Name)
	exists := err == nil
	if !exists && !errors.Is(err, api.ErrNotFound) {
		return err
	}
	if exists && !o.reset {
		if !isScript(o.content) && f.Runtime != api.RuntimeWasm || f.Runtime != before.Runtime {
			before.Arch = "" // the new program determines it
		}
		f = updated(&before, &f, cmd.Flags().Changed)
		if f.Package != api.PackageFile {
			f.Arch = o.named.Arch // of the flag or of the content
		}
	}
	o.dropUnusable(cmd, &f)
	f.App, f.IfVersion = before.App, &before.Version // also with --reset: App is no setting
	if err := o.finish(cmd, &f); err != nil {
		return err
	}
	if f, err = o.deploy(ctx, cmd, c, f, exists); err != nil {
		return err
	}
	if f.App != "" {
		fmt.Fprintf(cmd.ErrOrStderr(), "%s belongs to the application %s: rubato apply will reset it to that file\n",
			f.Name, f.App)
	}
	if err := o.maxRunning.apply(cmd, c, &f); err != nil {
		return err
	}
	setting, cancelSetting := g.withTimeout(cmd.Context()) // the check may have outlasted ctx
	defer cancelSetting()
	if err := o.async.set(setting, cmd, c, f.Name); err != nil {
		return fmt.Errorf("version %d is deployed, but its retries and destinations are unchanged: %w", f.Version, err)
	}
	f.Controls.Async = o.async.over(cmd, f.Controls.Async)
	printFunctionURL(cmd, g, &f)
	return showDeployed(cmd, g, f)
}

// finish adds to f what is neither copied from a flag nor inherited as it is. It uploads nothing.
func (o *deployOptions) finish(cmd *cobra.Command, f *client.Function) error {
	if err := o.secrets.apply(f); err != nil {
		return err
	}
	f.Named, f.WithMaxRunning = o.namedFlags(f), o.maxRunning.limit
	setHTTP(f, o.address, cmd.Flags().Changed)
	if err := o.setDigests(cmd, f); err != nil {
		return err
	}
	o.addInstalled(f)
	return nil
}

// deploy uploads the code of a finished f, and deploys it as deployVersion does. exists: it replaces a version.
func (o *deployOptions) deploy(
	ctx context.Context, cmd *cobra.Command, c *client.Client, f client.Function, exists bool,
) (client.Function, error) {
	if err := o.uploadAll(ctx, cmd, c, &f); err != nil {
		return f, err
	}
	// The first version of another function replaces nothing, and its first call shows the same error.
	check := !o.noCheck && (exists || f.Web != nil)
	f, err := deployVersion(ctx, cmd, c, f, check)
	if errors.Is(err, api.ErrFunction) {
		return f, o.install.withHint(o.withRepeated(err), &f)
	} else if err != nil {
		return f, err
	}
	if hint := o.install.hint(&f); hint != "" && !check { // otherwise it has started without them
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", hint)
	}
	if o.stateful != "" && !f.SingleServer {
		fmt.Fprintf(cmd.ErrOrStderr(),
			"warning: %s need a single process: deploy again with --single-server\n", o.stateful)
	}
	return f, nil
}

// deployVersion deploys f, and returns it with the fields that the gateway and the coordinators set. With check, f
// is deployed only if it starts.
func deployVersion(
	ctx context.Context, cmd *cobra.Command, c *client.Client, f client.Function, check bool,
) (_ client.Function, err error) {
	var warnings []string
	if check {
		f.Version, warnings, err = deployChecked(ctx, cmd, c, f)
		var cancel context.CancelFunc // the check may have outlasted ctx
		ctx, cancel = context.WithTimeout(cmd.Context(), readBackTimeout)
		defer cancel()
	} else {
		f.Version, warnings, err = c.DeployWithWarnings(ctx, f, "")
	}
	if err != nil {
		return f, err
	}
	for _, w := range warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", w)
	}
	if stored, err := c.Function(ctx, f.Name); err == nil && stored.Version == f.Version {
		return stored, nil
	}
	return f, nil
}

func showDeployed(cmd *cobra.Command, g *globals, f client.Function) error {
	return show(cmd, g.output, f, "FUNCTION\tVERSION\tRUNTIME\tARTIFACT\tMEMORY\tNEEDS\tENVIRONMENT",
		oneRow(f.Name, f.Version, runtimeOf(&f), short(f.Artifact), fmt.Sprintf("%d MB", f.MemoryMB),
			labels(needs(&f)), masked(variablesOf(&f))))
}

// runtimeOf says what runs a function: web, python3, nodejs, process or wasm.
func runtimeOf(f *client.Function) string {
	if f.Web != nil {
		return api.RunsWeb
	}
	return cmp.Or(f.Interpreter, string(f.Runtime))
}

// needs returns the labels that a function needs from its node.
func needs(f *client.Function) api.Labels {
	return api.Labels{Arch: f.Arch, Accelerator: f.Accelerator, Tags: f.Tags}
}

// masked lists the names in an environment without their values, because tables end up in logs.
func masked(env map[string]string) string {
	var s []string
	for _, k := range slices.Sorted(maps.Keys(env)) {
		s = append(s, k+"=***")
	}
	return cmp.Or(strings.Join(s, " "), "-")
}

// labels formats labels for a table: "amd64 gpu-a100 ssd python3 (3.12)", or "-" if there are none.
func labels(l api.Labels) string {
	var s []string
	runs := slices.Clone(l.Runs)
	for name, version := range l.Interpreters() {
		if at := slices.Index(runs, api.VersionLabel(name, version)); at >= 0 {
			runs[at] = "(" + version + ")" // it follows the name
		}
	}
	for _, v := range slices.Concat([]string{l.Arch, l.Accelerator}, l.Tags, runs) {
		usual := v == api.RunsZip || v == api.RunsSecrets || v == api.RunsCalls || // most nodes have these
			slices.Contains(api.Isolations, v)
		if v != "" && !usual {
			s = append(s, v)
		}
	}
	return cmp.Or(strings.Join(s, " "), "-")
}

func newPrewarm(g *globals) *cobra.Command {
	count := 1
	cmd := &cobra.Command{
		Use: "prewarm NAME", Short: "Start sandboxes or load a model ahead of calls", Args: cobra.ExactArgs(1),
		ValidArgsFunction: g.functionNames,
		Long: `Start sandboxes in this zone now, as many as fit alongside running calls. They are evicted like
any other idle sandbox. To keep sandboxes warm permanently, use deploy --min-warm.

If NAME is a model of attached servers, load it on --count more of them.`,
		Example: "  rubato prewarm wordcount --count 4\n  rubato prewarm llama3.2",
		RunE: g.run(func(ctx context.Context, cmd *cobra.Command, c *client.Client, a []string) error {
			n, err := c.Prewarm(ctx, a[0], count)
			if err != nil {
				return err
			}
			if n == 0 {
				fmt.Fprintln(cmd.ErrOrStderr(),
					"nothing was started: no node of this zone has free capacity, or the model is already loaded")
			}
			return show(cmd, g.output, map[string]any{"name": a[0], "begun": n}, "FUNCTION\tSTARTING", oneRow(a[0], n))
		}),
	}
	cmd.Flags().IntVar(&count, "count", count, "number of sandboxes to start (1-8)")
	return cmd
}

func newDelete(g *globals) *cobra.Command {
	return &cobra.Command{
		Use: "delete NAME", Short: "Delete a function", Args: cobra.ExactArgs(1), ValidArgsFunction: g.functionNames,
		Long: `Delete a function and all its versions. Running calls complete. Queued calls fail with not_found.
A model can be deleted once no attached server has it.`,
		Example: "  rubato delete wordcount",
		RunE: g.run(func(ctx context.Context, _ *cobra.Command, c *client.Client, a []string) error {
			err := c.Delete(ctx, a[0])
			if function, ok := modelInstead(ctx, c, a[0], err); ok {
				return c.Delete(ctx, function)
			}
			return err
		}),
	}
}
