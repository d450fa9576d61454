package importer

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/cli/input"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
)

// addSource adds a Kafka source, or says why it is invalid. cluster says where its broker is, and group names the
// consumer group that had its position. The other platforms keep the order of each partition.
func (a *application) addSource(name string, s api.EventSource, cluster, group string) error {
	if len(a.sources) == manage.MaxSources {
		return fmt.Errorf("a tenant can have at most %d sources", manage.MaxSources)
	}
	name, s.Broker, s.Zone, s.ID = validName(name, "source"), "any", "any", strings.Repeat("0", api.SourceIDLen)
	if err := (&api.Resource{Kind: api.KindSource, Tenant: "any", Name: name, Source: &s}).Validate(); err != nil {
		return err
	}
	e := &entry{name: a.unique("source", name)}
	e.set("broker", a.broker(cluster))
	e.set("topics", s.Topics)
	e.set("function", s.Function)
	e.set("order", api.OrderPartition)
	e.set("start", s.Start)
	if s.BatchSize > 0 {
		e.set("batch-size", s.BatchSize)
	}
	a.sources = append(a.sources, e)
	consequence := "starts at the latest message: apply before you stop the old consumer, or messages are missed"
	if s.Start == api.StartEarliest {
		consequence = "delivers all messages that the topics still have, also those that were handled"
	}
	a.note(needed, "source "+e.name, "it does not continue at the offsets of %s, and %s", group, consequence)
	return nil
}

// broker returns the name for a Kafka cluster. Only operators can give it addresses.
func (a *application) broker(cluster string) string {
	if a.brokers[cluster] == "" {
		if a.brokers == nil {
			a.brokers = map[string]string{}
		}
		a.brokers[cluster] = a.unique("broker", "kafka")
		a.note(needed, "broker "+a.brokers[cluster], "before apply, an operator must add it to the schedulers' setting "+
			"brokers, with the kind kafka and %s", cluster)
	}
	return a.brokers[cluster]
}

// describeServers returns the same text for each order of a cluster's bootstrap servers.
func describeServers(servers any) string {
	addresses, err := texts(servers)
	if err != nil {
		return "the addresses of its bootstrap servers (left out: " + err.Error() + ")"
	}
	return "the addresses " + strings.Join(addresses, ", ")
}

// texts returns the distinct elements of a list of text, sorted. An empty list is an error.
func texts(list any) (all []string, _ error) {
	for _, v := range asList(list) {
		if asText(v) == "" {
			return nil, errors.New(reason(v))
		}
		all = append(all, asText(v))
	}
	if len(all) == 0 {
		return nil, errors.New(reason(list))
	}
	return slices.Compact(slices.Sorted(slices.Values(all))), nil
}

// addKafkaTriggers translates triggers.kafka of ol.yaml. OpenLambda makes one call for each message.
func (a *application) addKafkaTriggers(function string, triggers []any) {
	for _, trigger := range triggers {
		s := api.EventSource{Function: function, BatchSize: 1}
		if at(trigger, "auto_offset_reset") == "earliest" {
			s.Start = api.StartEarliest
		}
		var err error
		if s.Topics, err = texts(at(trigger, "topics")); err != nil {
			err = fmt.Errorf("no topics: %w", err)
		} else {
			err = a.addSource(function, s, describeServers(at(trigger, "bootstrap_servers")), "OpenLambda's consumer group")
		}
		if err != nil {
			a.note(omitted, "triggers.kafka", "left out: %s", input.Message(err))
		} else if rest := otherKeys(trigger, "bootstrap_servers", "topics", "auto_offset_reset"); len(rest) > 0 {
			a.note(ignored, "triggers.kafka", "ignored: %s", strings.Join(rest, ", "))
		}
	}
	if len(a.sources) == 0 {
		return
	}
	a.note(omitted, "triggers.kafka", `change the code before apply: it gets Lambda's Kafka event, not a message's `+
		`value. If event.get("eventSource") == "SelfManagedKafka", handle json.loads(base64.b64decode(r["value"])) for `+
		`each r in the lists of event["records"].values(). r["topic"], r["partition"] and r["offset"] replace the `+
		`X-Kafka headers`)
	a.note(needed, "triggers.kafka", "a message whose call fails is retried, and then becomes a dead letter; "+
		"OpenLambda skips it")
}

// addKafka translates the events SelfManagedKafka and MSK of a template.
func (f *function) addKafka(name, kind string, p any) (err error) {
	s := api.EventSource{Function: f.entry.name}
	if enabled := at(p, "Enabled"); isUnknown(enabled) {
		return fmt.Errorf("no Enabled: %s", reason(enabled))
	} else if enabled != nil && !isTrue(enabled) {
		return errors.New("it is disabled")
	}
	if at(p, "FilterCriteria") != nil {
		return errors.New("a source has no FilterCriteria: filter in the code, and remove them from the template")
	}
	if s.Topics, err = texts(at(p, "Topics")); err != nil {
		return fmt.Errorf("no Topics: %w", err)
	}
	switch position := at(p, "StartingPosition"); {
	case position == "TRIM_HORIZON":
		s.Start = api.StartEarliest
	case position != nil && position != "LATEST":
		return errors.New("StartingPosition: want LATEST or TRIM_HORIZON")
	}
	if size := at(p, "BatchSize"); size != nil {
		if s.BatchSize, err = strconv.Atoi(asText(size)); err != nil {
			return fmt.Errorf("no BatchSize: %s", reason(size))
		}
	}
	cluster := describeServers(at(p, "KafkaBootstrapServers"))
	if stream := at(p, "Stream"); kind == "MSK" {
		u, _ := stream.(unknown)
		cluster = "the addresses of the MSK cluster " + cmp.Or(asText(stream), u.resource, "of "+f.id+"'s event "+name)
	}
	if err := f.addSource(f.entry.name+"-"+name, s, cluster, "Lambda's consumer group"); err != nil {
		return err
	}
	if kind == "MSK" {
		f.notef(needed, "event %s has the eventSource SelfManagedKafka, not aws:kafka, and cannot use IAM "+
			"authentication", name)
	}
	if at(p, "SourceAccessConfigurations") != nil {
		f.notef(needed, "SourceAccessConfigurations of event %s left out: the operator sets TLS and credentials, or "+
			"the source's key secret names a secret with USER:PASSWORD", name)
	}
	if rest := otherKeys(p, "Enabled", "Topics", "StartingPosition", "BatchSize", "KafkaBootstrapServers", "Stream",
		"SourceAccessConfigurations"); len(rest) > 0 {
		f.notef(ignored, "ignored in event %s: %s", name, strings.Join(rest, ", "))
	}
	return nil
}
