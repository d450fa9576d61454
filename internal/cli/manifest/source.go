package manifest

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// Source is an entry of "sources".
type Source struct {
	Entry
	Spec api.EventSource
}

// sourceKeys are the flags of "rubato source add", and topics, which reads better before a list. There is no key
// paused: a pause belongs to the operation of a source, and no plan changes it.
var sourceKeys = []key{
	{"broker", kindText, "broker to consume, as the operator has named it; it cannot change"},
	{"topics", kindList, "MQTT topic filters, Kafka topics, or subjects of one JetStream stream"},
	{"topic", kindList, "the same as topics"},
	{"function", kindText, "function to call, as NAME or NAME:ALIAS"},
	{"zone", kindText, "zone that consumes; it cannot change (default: the gateway chooses one that has the broker)"},
	{"all-zones", kindBool, "consume in every zone that has the broker; it cannot change"},
	{"order", kindText, "which messages are delivered in order: key, partition or none (default: key)"},
	{"start", kindText, "where a new source begins: latest or earliest (default: latest)"},
	{"batch-size", kindInt, fmt.Sprintf("most messages in one call (default: %d)", api.DefaultBatchSize)},
	{"retry-for", kindText, "how long to retry a failing message: a duration, or forever (default: 8s)"},
	{"secret", kindText, "secret with USER:PASSWORD for the broker (default: the operator's credentials)"},
}

func (f *File) source(p pair) *Source {
	s := &Source{Entry: f.entry(p, sourceKeys)}
	s.Spec = api.EventSource{
		Broker: s.Value("broker"), Function: s.Value("function"), Zone: s.Value("zone"), Order: s.Value("order"),
		Start: s.Value("start"), Secret: s.Value("secret"), RetryFor: s.Value("retry-for"),
	}
	if topics := cmp.Or(s.setting("topics"), s.setting("topic")); topics != nil {
		s.Spec.Topics = topics.Values
	}
	if !s.complete() && !s.Broken {
		f.Reject(&s.Entry, s.Line, "a source needs the keys broker, topics and function")
	}
	if s.setting("topics") != nil && s.setting("topic") != nil {
		f.Reject(&s.Entry, s.LineOf("topic"), "want only one of topics and topic")
	}
	if s.Value("all-zones") == "true" {
		if s.Spec.Zone != "" {
			f.Reject(&s.Entry, s.LineOf("all-zones"), "want only one of zone and all-zones")
		}
		s.Spec.Zone = api.AllZones
	}
	if size := s.setting("batch-size"); size != nil {
		if n, err := strconv.Atoi(size.Values[0]); err == nil && n >= 1 && n <= api.MaxBatchSize {
			s.Spec.BatchSize = n
		} else {
			f.Reject(&s.Entry, size.Line, "batch-size %.80q: want 1-%d", size.Values[0], api.MaxBatchSize)
		}
	}
	return s
}

func (s *Source) complete() bool {
	return s.Spec.Broker != "" && len(s.Spec.Topics) > 0 && s.Spec.Function != ""
}

func (s *Source) validate(without string) error {
	spec := s.Spec
	fields := map[string]*string{
		"broker": &spec.Broker, "function": &spec.Function, "zone": &spec.Zone, "order": &spec.Order,
		"start": &spec.Start, "secret": &spec.Secret, "retry-for": &spec.RetryFor,
	}
	if field := fields[without]; field != nil {
		*field = ""
	} else if without != "" {
		spec.Topics = nil
	}
	spec.Zone, spec.ID = cmp.Or(spec.Zone, anyName), strings.Repeat("0", api.SourceIDLen)
	return (&api.Resource{Kind: api.KindSource, Tenant: anyName, Name: s.Name, Source: &spec}).Validate()
}

// checkSource is the part of checkState that only sources need.
func (f *File) checkSource(want *Source, s *State) {
	before, exists := s.Sources[want.Name]
	switch {
	case want.Broken:
	case exists:
		if key, problem := want.conflict(&before); problem != "" {
			f.Reject(&want.Entry, want.LineOf(key, "all-zones"), "%s", problem)
		}
	default:
		if key, problem := want.missingBroker(s.Brokers); problem != "" && !f.OptionalBrokers {
			f.Reject(&want.Entry, want.LineOf(key), "%s", problem)
		}
	}
}

// conflict says why an existing source cannot become this one, and names the key. Its position belongs to its broker,
// and its spool to its zone.
func (s *Source) conflict(before *api.EventSource) (key, problem string) {
	var from string
	switch zone := s.Spec.Zone; {
	case s.Spec.Broker != before.Broker:
		key, from = "broker", before.Broker
	case before.Zone == api.AllZones && zone != api.AllZones && (zone != "" || s.Value("all-zones") == "false"):
		key, from = "zone", "all zones"
	case zone != "" && zone != before.Zone:
		key, from = "zone", before.Zone
	default:
		return "", ""
	}
	return key, fmt.Sprintf("a source's %s cannot change (it is %s): use another name, or first run rubato source "+
		"rm %s, which discards %s", key, from, s.Name, sourceState)
}

// sourceState is what a source loses when it is deleted.
const sourceState = "its position at the broker and its spooled MQTT messages"

// missingBroker says which broker a new source lacks, and names the key.
func (s *Source) missingBroker(brokers []api.Broker) (key, problem string) {
	var names, zones []string
	for _, b := range brokers {
		if names = append(names, b.Name); b.Name == s.Spec.Broker {
			zones = append(zones, b.Zone)
		}
	}
	switch zone := s.Spec.Zone; {
	case len(zones) == 0:
		return "broker", fmt.Sprintf("no reachable zone has a broker %s%s: an operator names it in the schedulers' "+
			"setting brokers, or with rubato up --broker", s.Spec.Broker, suggest(s.Spec.Broker, names))
	case zone != "" && zone != api.AllZones && !slices.Contains(zones, zone):
		return "zone", fmt.Sprintf("zone %s is unreachable or has no broker %s, which is in %s", zone, s.Spec.Broker,
			strings.Join(zones, ", "))
	}
	return "", ""
}

func (p *Plan) addSource(want *Source, s *State) {
	before, exists := s.Sources[want.Name]
	var from settings
	if exists {
		p.warnOfPause(KindSource, want.Name, before.Paused)
		from, want.Spec.Zone = sourceSettings(before), cmp.Or(want.Spec.Zone, before.Zone)
	}
	p.add(Change{Kind: KindSource, Name: want.Name, Fields: diff(from, sourceSettings(want.Spec)), Source: want}, exists)
}

// sourceSettings leaves out the defaults, and what a plan does not change.
func sourceSettings(spec api.EventSource) settings {
	spec.ID, spec.Paused = "", false
	s := settingsOf(spec)
	for key, value := range (settings{
		"order": api.OrderKey, "start": api.StartLatest, "retry-for": api.DefaultRetryFor, "zone": `""`,
	}) {
		if s[key] == value {
			delete(s, key)
		}
	}
	if spec.Zone == api.AllZones {
		delete(s, "zone")
		s["all-zones"] = "true"
	}
	var topics []string
	for _, topic := range slices.Sorted(slices.Values(spec.Topics)) {
		topics = append(topics, strconv.Quote(topic))
	}
	s["topics"] = strings.Join(topics, ", ")
	return s
}
