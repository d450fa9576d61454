package importer

import (
	"errors"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/cli/input"
)

// timeZoneRE matches a cron expression that begins with its time zone.
var timeZoneRE = regexp.MustCompile(`^(?:CRON_)?TZ=(\S+)\s+(.*)$`)

// fromOpenLambda translates ol.yaml. Its environment stays there, since each deployment reads it.
func (a *application) fromOpenLambda(doc object) error {
	f := &entry{name: validName(filepath.Base(a.dir), "function")}
	f.set("path", ".")
	if declaresDependencies(a.dir, pack.Python) {
		f.set("install", true)
	}
	routes, err := methods(asList(at(doc, "triggers", "http")))
	if err != nil {
		return err
	}
	f.set("route", routes)
	a.functions = []*entry{f}
	for _, trigger := range asList(at(doc, "triggers", "cron")) {
		s := api.Schedule{Cron: asText(at(trigger, "schedule")), Function: f.name, Payload: "{}"}
		if found := timeZoneRE.FindStringSubmatch(s.Cron); found != nil {
			s.TimeZone, s.Cron = found[1], found[2]
		}
		if err := a.addSchedule(f.name, s); err != nil {
			a.note(omitted, "triggers.cron", "left out: %s", input.Message(err))
		}
	}
	a.addKafkaTriggers(f.name, asList(at(doc, "triggers", "kafka")))
	for _, key := range otherKeys(doc["triggers"], "http", "cron", "kafka") {
		a.note(omitted, "triggers."+key, "Rubato has no such trigger")
	}
	for _, key := range otherKeys(doc, "triggers", "environment") {
		if key != "reuse-sandbox" {
			a.note(ignored, key, "ignored")
		} else if !isTrue(doc[key]) {
			a.note(access, key, "sandboxes are always reused, so apply rejects the function until you remove this key")
		}
	}
	return nil
}

// methods returns the routes for HTTP triggers, or none if they allow every method. An invalid trigger is an error:
// without it, the list could be empty, and so allow everything.
func methods(triggers []any) (routes []string, _ error) {
	for _, trigger := range triggers {
		method := strings.ToUpper(asText(at(trigger, "method")))
		if method == "*" {
			return nil, nil
		}
		if strings.Contains(method, " ") || api.CheckRoute(method) != nil {
			return nil, errors.New(`triggers.http: want entries such as "method: POST", with an HTTP method or "*"`)
		}
		if !slices.Contains(routes, method) {
			routes = append(routes, method)
		}
	}
	return routes, nil
}
