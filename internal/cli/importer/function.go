package importer

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// function translates an AWS::Serverless::Function.
type function struct {
	*template
	entry      *entry
	id         string
	properties any
}

// translatedProperties are those that are not listed as ignored: they are translated, have a note of their
// own, or do not change what runs.
var translatedProperties = []string{
	"FunctionName", "CodeUri", "Handler", "Runtime", "PackageType", "ImageUri", "Layers", "MemorySize", "Timeout",
	"ReservedConcurrentExecutions", "ProvisionedConcurrencyConfig", "EventInvokeConfig", "Environment", "Events",
	"FunctionUrlConfig", "Policies", "Description", "Tags", "Architectures",
}

func (f *function) get(path ...string) any { return at(f.properties, path...) }

func (f *function) notef(r rank, format string, args ...any) { f.note(r, f.id, format, args...) }

// translate adds all but the code.
func (f *function) translate() {
	f.setLayers()
	f.setLimits()
	f.setEvents()
	f.setVariables()
	rest := otherKeys(f.properties, translatedProperties...)
	if !f.setCalls() {
		rest = append(rest, "Policies")
	}
	if len(rest) > 0 {
		f.notef(ignored, "ignored: %s", strings.Join(rest, ", "))
	}
}

// maxMemoryMB is more than Lambda allows.
const maxMemoryMB = 1 << 16

func (f *function) setLimits() {
	for _, l := range []struct {
		key, unit string
		from, to  int
		path      []string
	}{
		{"memory", "MB", 1, maxMemoryMB, []string{"MemorySize"}},
		{"run-timeout", "s", 1, int(api.MaxTimeout / time.Second), []string{"Timeout"}},
		{"max-running", "", 0, api.MaxMaxRunning, []string{"ReservedConcurrentExecutions"}},
		{"min-warm", "", 0, api.MaxMinWarm, []string{"ProvisionedConcurrencyConfig", "ProvisionedConcurrentExecutions"}},
		{"retries", "", 0, api.MaxRetries, []string{"EventInvokeConfig", "MaximumRetryAttempts"}},
		{"max-age", "s", 1, int(api.MaxAsyncAge / time.Second), []string{"EventInvokeConfig", "MaximumEventAgeInSeconds"}},
	} {
		v, property := f.get(l.path...), l.path[len(l.path)-1]
		switch n, err := strconv.Atoi(asText(v)); {
		case v == nil:
		case isUnknown(v):
			f.notef(needed, "%s left out: %s", property, reason(v))
		case err != nil || n < l.from || n > l.to:
			f.notef(needed, "%s left out: want a number from %d to %d", property, l.from, l.to)
		case l.unit == "":
			f.entry.set(l.key, n)
		default:
			f.entry.set(l.key, fmt.Sprint(n, l.unit))
		}
	}
	for _, d := range [][2]string{{"on-success", "OnSuccess"}, {"on-failure", "OnFailure"}} {
		destination := f.get("EventInvokeConfig", "DestinationConfig", d[1])
		if target := at(destination, "Destination"); f.isFunction(target) {
			f.entry.set(d[0], target)
		} else if destination != nil {
			f.notef(omitted, "destination %s left out: it is not one of the functions", d[1])
		}
	}
}

var variableRE = regexp.MustCompile(`^[A-Za-z_]\w{0,255}$`)

// setVariables translates the environment. Confidential values become secrets, which the user must store.
func (f *function) setVariables() {
	variables := f.get("Environment", "Variables")
	if isUnknown(variables) {
		f.notef(needed, "Environment left out: %s", reason(variables))
	}
	env, secrets := map[string]string{}, map[string]string{}
	for _, name := range otherKeys(variables) {
		v := at(variables, name)
		text, isText := v.(string)
		switch u, _ := v.(unknown); {
		case !variableRE.MatchString(name) || strings.ContainsRune(text, 0):
			f.notef(needed, "variable %.80q left out: it is invalid", name)
		case api.CheckReservedEnv(api.RuntimeProcess, map[string]string{name: ""}) != nil:
			f.notef(ignored, "variable %s left out: the runtime sets it", name)
		case isText:
			env[name] = text
		case u.confidential && len(secrets) < api.MaxSecrets:
			secrets[name] = f.secretName(name, u)
			f.notef(needed, "variable %s depends on %s: store its value with rubato secret set %s", name, u.why,
				secrets[name])
		default:
			f.notef(needed, "variable %s left out: %s", name, reason(v))
		}
	}
	f.entry.set("env", env)
	f.entry.set("secret", secrets)
}

// secretName returns the name of the secret for a variable. Those with the same parameter share one.
func (f *function) secretName(variable string, u unknown) string {
	key, name := u.parameter, u.parameter
	if u.parameter == "" {
		key, name = f.id+"\n"+variable, variable+"-"+f.entry.name
	}
	if f.secrets[key] == "" { // secrets belong to the tenant, so the name includes the application's
		f.secrets[key] = f.unique("secret", validName(f.name+"-"+name, "secret"))
	}
	return f.secrets[key]
}

// setCalls translates the policies that let a function call others. It reports whether there are no other policies.
func (f *function) setCalls() (complete bool) {
	var calls []string
	complete = true
	for _, policy := range asList(f.get("Policies")) {
		target := at(policy, "LambdaInvokePolicy", "FunctionName")
		if !f.isFunction(target) || len(calls) == api.MaxCallees {
			complete = false
		} else if !slices.Contains(calls, asText(target)) {
			calls = append(calls, asText(target))
		}
	}
	f.entry.set("calls", calls)
	return complete
}
