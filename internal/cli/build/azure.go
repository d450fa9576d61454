package build

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/base/httpevent"
)

// With request forwarding, an Azure custom handler serves its queue, timer and disabled functions at paths too. Azure
// forwards only the requests of enabled HTTP triggers. Routes do the same for a public function here.

// Entries of api.Extras.Named.
const (
	// namedDerived, followed by a hash of the routes, says that they are not the owner's. The hash reveals routes that
	// were set later, without a deployment of code.
	namedDerived = "derived-routes="
	// namedNoRoutes says that the owner has asked for all requests, with --route "".
	namedNoRoutes = "no-routes"
)

// noTriggerRoute stands for no route, since a function without any accepts all requests.
const noTriggerRoute = "OPTIONS /no-enabled-http-trigger"

func derivedMark(routes []string) string {
	return namedDerived + strconv.FormatUint(api.Hash(strings.Join(routes, "\n")), 16)
}

// deriveRoutes gives f the routes of its enabled HTTP triggers, if it needs them and has none of its owner's.
func (b *Build) deriveRoutes(previous, f *api.Function) {
	inherits := previous != nil && !b.patch.Reset && !b.patch.Has("route")
	wasDerived := inherits && slices.Contains(previous.Named, derivedMark(f.Routes))
	if wasDerived {
		f.Routes = nil
	}
	wantsAll := b.patch.Has("route") || inherits && slices.Contains(previous.Named, namedNoRoutes)
	switch {
	case len(b.forwarded) == 0:
	case len(f.Routes) > 0: // the owner's choice
		for _, name := range b.reachable(f) {
			b.warnf("visitors can reach %s through the routes of --route", name)
		}
	case wantsAll:
		f.Named = append(f.Named, namedNoRoutes)
	case f.IsPublic():
		b.hideFunctions(f)
	}
	if wasDerived && len(f.Routes) == 0 {
		b.notef(Info, "", "dropped the routes that were derived from Azure's HTTP triggers: all requests now pass")
	}
}

// hideFunctions sets f's routes, if some of its Azure functions are not for visitors.
func (b *Build) hideFunctions(f *api.Function) {
	var routes, names []string
	for _, function := range b.forwarded {
		if b.isForVisitors(function, f.Env) {
			routes = append(routes, function.Routes...)
		} else {
			names = append(names, function.Name)
		}
	}
	if len(names) == 0 {
		return
	}
	routes = fitRoutes(routes)
	if len(routes) <= api.MaxRoutes {
		f.Routes = routes
		f.Named = append(f.Named, derivedMark(routes))
		b.notef(Info, "", "since %s must not be public, the function's URL accepts only these routes, also from "+
			"schedules (override with --route): %s", strings.Join(names, ", "), strings.Join(routes, ", "))
	}
	if names := b.reachable(f); len(names) > 0 {
		b.objectf("visitors could run %s: change the routes of the HTTP triggers, or name others with --route",
			pack.Abridged(names))
	}
}

func (b *Build) isForVisitors(function pack.Forwarded, env map[string]string) bool {
	return function.Enabled && !b.isDisabled(function.Name, env)
}

// reachable returns the functions that are not for visitors, but that f's routes accept.
func (b *Build) reachable(f *api.Function) (names []string) {
	for _, function := range b.forwarded {
		isAccepted := len(f.Routes) == 0 || isReachable(function, f.Routes)
		if f.IsPublic() && !b.isForVisitors(function, f.Env) && isAccepted {
			names = append(names, function.Name)
		}
	}
	return names
}

// checkKeys objects to a public version with Azure functions whose keys nothing would check.
func (b *Build) checkKeys(f *api.Function) {
	var names []string
	for _, function := range b.keyed {
		isAccepted := len(f.Routes) == 0 || len(function.Routes) == 0 || isReachable(function, f.Routes)
		isOff := len(function.Routes) > 0 && b.isDisabled(function.Name, f.Env) // without routes, its name is a file's
		if isAccepted && !isOff {
			names = append(names, function.Name)
		}
	}
	if len(names) > 0 && f.IsPublic() {
		b.objectf("the authLevel of %s asks for a key, but visitors would need none. Deploy without --public, so "+
			"that callers need a token, or set authLevel to anonymous", pack.Abridged(names))
	}
}

// fitRoutes returns at least one route, in order. If they are too many, it allows all methods.
func fitRoutes(routes []string) []string {
	if len(routes) == 0 {
		return []string{noTriggerRoute}
	}
	for i := 0; i < len(routes) && len(routes) > api.MaxRoutes; i++ {
		_, path := api.SplitRoute(routes[i])
		routes[i] = api.AnyMethod + " " + path
	}
	slices.Sort(routes)
	return slices.Compact(routes)
}

// isReachable reports whether routes accept a request of a function's trigger. Without an HTTP trigger, Azure's host
// posts to the function's name.
func isReachable(f pack.Forwarded, routes []string) bool {
	requests := f.Routes
	if len(requests) == 0 {
		requests = []string{"POST /" + f.Name}
	}
	return slices.ContainsFunc(requests, func(request string) bool {
		method, path := api.SplitRoute(request)
		_, err := httpevent.Match(routes, method, path)
		var otherMethods *httpevent.MethodError
		return err == nil || method == api.AnyMethod && errors.As(err, &otherMethods)
	})
}

// hostVariable begins the variables that override host.json, in lower case. They have "__" between its keys.
const hostVariable = "azurefunctionsjobhost__"

// listVariable, followed by an index, overrides an entry of the list of functions.
const listVariable = hostVariable + "functions__"

// checkHostSettings names the variables for Azure's host that are not applied, and a timeout that is not.
func (b *Build) checkHostSettings(f *api.Function) {
	if b.azure == nil {
		return
	}
	var keys []string
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(f.Env)), slices.Sorted(maps.Keys(f.Secrets))) {
		lower := strings.ToLower(name)
		isApplied := strings.HasPrefix(lower, listVariable) && f.Secrets[name] == ""
		if key, ok := strings.CutPrefix(lower, hostVariable); ok && !isApplied && !strings.EqualFold(f.Env[name], "false") {
			keys = append(keys, strings.ReplaceAll(key, "__", "."))
		}
	}
	for _, e := range pack.IgnoredHostKeys("the variables AzureFunctionsJobHost__*", keys) {
		if e.Stops == pack.IfPublic && f.IsPublic() {
			b.objectf("%s", e.Warning)
		} else {
			b.warnf("%s", e.Warning)
		}
	}
	switch wanted := b.azure.Timeout; {
	case wanted == 0 || wanted == f.Timeout || b.patch.Has("run-timeout"):
	case wanted > f.Timeout && f.Timeout == api.MaxTimeout:
		b.warnf("functionTimeout in host.json is above the limit, so calls get %v", f.Timeout)
	default:
		b.notef(Info, "", "the function keeps its --run-timeout of %v: functionTimeout in host.json is only the default "+
			"for a new one", f.Timeout)
	}
}

// isUnlisted reports whether Azure's host has a list of functions, which lacks this one.
func (b *Build) isUnlisted(name string, env map[string]string) bool {
	listed := map[string]string{}
	for i, entry := range cmp.Or(b.azure, &pack.AzureSettings{}).Functions {
		listed[listVariable+strconv.Itoa(i)] = entry
	}
	for key, entry := range env {
		if key = strings.ToLower(key); strings.HasPrefix(key, listVariable) {
			listed[key] = entry
		}
	}
	for _, entry := range listed {
		if strings.EqualFold(entry, name) {
			return false
		}
	}
	return len(listed) > 0
}

// isDisabled reads the settings of Azure that turn a function off. On Linux they may have '_' in place of '.'.
func (b *Build) isDisabled(name string, env map[string]string) bool {
	for key, value := range env {
		isSetting := strings.EqualFold(key, "AzureWebJobs."+name+".Disabled") ||
			strings.EqualFold(key, "AzureWebJobs_"+name+"_Disabled")
		if isSetting && (value == "1" || strings.EqualFold(value, "true")) {
			return true
		}
	}
	return b.isUnlisted(name, env)
}
