package importer

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/cli/input"
)

// endpoints collects the HTTP events of a function.
type endpoints struct {
	format   string
	routes   []string
	checks   []string // what protects them on AWS
	present  bool     // there is an event, translated or not
	withCORS bool
	isREST   bool // a route is of a REST API, which passes header names on as callers spell them
}

func (f *function) setEvents() {
	events := f.get("Events")
	if isUnknown(events) {
		f.notef(access, "Events left out, with any authorizers: %s", reason(events))
	}
	var e endpoints
	for _, name := range otherKeys(events) {
		event := at(events, name)
		var err error
		switch kind, p := asText(at(event, "Type")), at(event, "Properties"); kind {
		case "Api", "HttpApi":
			err = f.addRoute(&e, name, kind, p)
		case "Schedule", "ScheduleV2":
			err = f.addTimer(name, p)
		case "SelfManagedKafka", "MSK":
			err = f.addKafka(name, kind, p)
		case "":
			err = errors.New(reason(event))
		default:
			err = fmt.Errorf("the type %s is not translated", kind)
		}
		if err != nil {
			f.notef(omitted, "event %s left out: %s", name, input.Message(err))
		}
	}
	if url := f.get("FunctionUrlConfig"); url != nil {
		f.addURL(&e, url)
	}
	f.entry.set("event-format", e.format)
	if e.format == api.EventFormat1 && !e.isREST {
		f.entry.set("event-header", []string{"*"})
	}
	f.hasREST = f.hasREST || e.isREST
	f.entry.set("route", e.routes)
	if len(e.checks) > 0 {
		f.notef(access, "nothing replaces its %s: keep it private, or check callers in its code",
			strings.Join(e.checks, ", "))
	}
	if e.present && len(e.routes) == 0 {
		f.notef(omitted, "it has no route, so its URL takes every request")
	}
	if e.withCORS {
		f.notef(needed, "CORS settings left out: name the origins with the key cors-origin")
	}
}

func (f *function) addRoute(e *endpoints, name, kind string, p any) error {
	e.present = true
	f.addChecks(e, kind, p)
	format, method, path := api.EventFormat1, at(p, "Method"), at(p, "Path")
	if kind == "HttpApi" {
		version := at(p, "PayloadFormatVersion")
		if format = cmp.Or(asText(version), api.EventFormat2); isUnknown(version) ||
			format != api.EventFormat1 && format != api.EventFormat2 {
			return fmt.Errorf("no PayloadFormatVersion: %s", reason(version))
		}
	}
	route := strings.ToUpper(asText(method))
	if route == "X-AMAZON-APIGATEWAY-ANY-METHOD" {
		route = api.AnyMethod
	}
	switch {
	case kind == "HttpApi" && (path == nil || path == "$default"):
		route = api.AnyMethod
	case route == "":
		return fmt.Errorf("no Method: %s", reason(method))
	case asText(path) == "":
		return fmt.Errorf("no Path: %s", reason(path))
	default:
		route += " /" + strings.TrimPrefix(asText(path), "/")
	}
	if e.format = cmp.Or(e.format, format); e.format != format {
		return fmt.Errorf("it has the event format %s, but the function already has %s", format, e.format)
	}
	if err := api.CheckRoute(route); err != nil || slices.Contains(e.routes, route) {
		return err
	}
	if len(e.routes) == api.MaxRoutes {
		return fmt.Errorf("a function can have at most %d routes", api.MaxRoutes)
	}
	e.routes = append(e.routes, route)
	e.isREST = e.isREST || kind == "Api"
	if rest := otherKeys(p, "Method", "Path", "Auth", "RestApiId", "ApiId", "PayloadFormatVersion"); len(rest) > 0 {
		f.notef(ignored, "ignored in event %s: %s", name, strings.Join(rest, ", "))
	}
	return nil
}

// addChecks collects the access control of an event and of its API.
func (f *function) addChecks(e *endpoints, kind string, p any) {
	id := at(p, "RestApiId")
	if kind == "HttpApi" {
		id = at(p, "ApiId")
	}
	u, _ := id.(unknown)
	resource := cmp.Or(u.resource, asText(id))
	gateway, ok := f.apis[[2]string{kind, resource}]
	if !ok {
		gateway = f.withGlobals(kind, at(f.doc, "Resources", resource, "Properties"))
		f.apis[[2]string{kind, resource}] = gateway
	}
	e.withCORS = e.withCORS || at(gateway, "Cors") != nil || at(gateway, "CorsConfiguration") != nil
	add := func(check string) {
		if !slices.Contains(e.checks, check) && len(e.checks) < api.MaxRoutes {
			e.checks = append(e.checks, check)
		}
	}
	if id != nil && at(f.doc, "Resources", resource) == nil {
		add("authorizers, if the API outside the template has any")
	}
	if authorizer := merge(at(gateway, "Auth", "DefaultAuthorizer"), at(p, "Auth", "Authorizer")); authorizer != nil &&
		authorizer != "NONE" {
		add(strings.TrimSpace("authorizer " + asText(authorizer)))
	}
	if key := merge(at(gateway, "Auth", "ApiKeyRequired"), at(p, "Auth", "ApiKeyRequired")); key != nil && !isFalse(key) {
		add("API key")
	}
	if at(gateway, "Auth", "ResourcePolicy") != nil || at(p, "Auth", "ResourcePolicy") != nil ||
		at(gateway, "Policy") != nil {
		add("resource policy")
	}
	if endpoint := at(gateway, "EndpointConfiguration"); endpoint == "PRIVATE" || at(endpoint, "Type") == "PRIVATE" {
		add("private endpoint")
	}
	if at(gateway, "Domain", "MutualTlsAuthentication") != nil {
		add("client certificates")
	}
}

// addURL is for a Lambda function URL, which is like Rubato's.
func (f *function) addURL(e *endpoints, url any) {
	if at(url, "AuthType") != "NONE" {
		e.checks = append(e.checks, "authorizer AWS_IAM")
	}
	e.withCORS = e.withCORS || at(url, "Cors") != nil
	if e.present {
		f.notef(omitted, "FunctionUrlConfig left out: the function's URL takes the routes of its events")
	}
}

// addTimer translates the events Schedule and ScheduleV2.
func (f *function) addTimer(name string, p any) error {
	for _, key := range []string{
		"Enabled", "State", "Schedule", "ScheduleExpression", "ScheduleExpressionTimezone", "Input",
	} {
		if v := at(p, key); v != nil {
			if _, ok := v.(string); !ok {
				return fmt.Errorf("no %s: %s", key, reason(v))
			}
		}
	}
	enabled, state := at(p, "Enabled"), asText(at(p, "State"))
	switch {
	case enabled != nil && !isTrue(enabled) || state != "" && !strings.HasPrefix(state, "ENABLED"):
		return errors.New("the schedule is disabled")
	case at(p, "StartDate") != nil || at(p, "EndDate") != nil:
		return errors.New("a schedule cannot have a StartDate or an EndDate")
	}
	expression, err := awsSchedule(cmp.Or(asText(at(p, "Schedule")), asText(at(p, "ScheduleExpression"))))
	if err != nil {
		return err
	}
	if err := f.addSchedule(cmp.Or(asText(at(p, "Name")), f.entry.name+"-"+name), api.Schedule{
		Cron: expression, TimeZone: asText(at(p, "ScheduleExpressionTimezone")), Function: f.entry.name,
		Payload: asText(at(p, "Input")),
	}); err != nil {
		return err
	}
	if rest := otherKeys(p, "Enabled", "State", "Schedule", "ScheduleExpression", "ScheduleExpressionTimezone", "Input",
		"Name", "Description", "FlexibleTimeWindow"); len(rest) > 0 {
		f.notef(ignored, "ignored in event %s: %s", name, strings.Join(rest, ", "))
	}
	return nil
}
