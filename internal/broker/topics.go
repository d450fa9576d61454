package broker

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/rubato-faas/rubato/api"
)

// tenantVariable in a topic prefix stands for the tenant's name.
const tenantVariable = "{tenant}"

// maxKafkaTopicLen is Kafka's own limit.
const maxKafkaTopicLen = 249

var (
	kafkaTopicRE = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)
	// openTenantRE matches a {tenant} that a longer name could continue: "acme" is a prefix of "acme-labs".
	openTenantRE = regexp.MustCompile(regexp.QuoteMeta(tenantVariable) + `([a-z0-9_{-]|$)`)
)

func separator(kind Kind) string {
	if kind == MQTT {
		return "/"
	}
	return "."
}

// checkTopic checks the syntax of a topic. It also rejects the wildcards of other kinds: the broker would take them
// literally, and the source would never get a message.
func checkTopic(kind Kind, topic string) error {
	switch kind {
	case MQTT:
		return checkFilter(topic)
	case NATS:
		return checkSubject(topic)
	}
	switch {
	case strings.ContainsAny(topic, "*+#>?^$["):
		return errors.New("a Kafka topic has no wildcards or patterns: list each topic")
	case !kafkaTopicRE.MatchString(topic) || len(topic) > maxKafkaTopicLen || topic == "." || topic == "..":
		return fmt.Errorf("want one Kafka topic, with 1-%d letters, digits, '.', '_' and '-'", maxKafkaTopicLen)
	}
	return nil
}

func checkFilter(filter string) error {
	const wildcards = "MQTT's wildcards are + for one level and # for all further ones, as in sensors/+/temp or sensors/#"
	levels := strings.Split(filter, "/")
	if strings.TrimSpace(filter) != filter {
		return errors.New("want no space at its beginning or end")
	}
	if levels[0] == "$share" && (len(levels) < 3 || levels[1] == "" || strings.ContainsAny(levels[1], "+#")) {
		return errors.New("a shared subscription is $share/GROUP/FILTER")
	}
	for i, level := range levels {
		switch {
		case strings.Contains(level, "*") || level == ">" || strings.HasSuffix(level, ".>"):
			return errors.New(wildcards)
		case len(level) > 1 && strings.ContainsAny(level, "+#"):
			return errors.New("a wildcard must be a whole level, between slashes. " + wildcards)
		case level == "#" && i < len(levels)-1:
			return errors.New("# must be the last level. " + wildcards)
		}
	}
	return nil
}

func checkSubject(subject string) error {
	const wildcards = "NATS's wildcards are * for one token and > for all further ones, as in sensors.*.temp or sensors.>"
	tokens := strings.Split(subject, ".")
	for i, token := range tokens {
		levels := strings.Split(token, "/")
		switch {
		case token == "" || strings.ContainsFunc(token, unicode.IsSpace):
			return errors.New("want a NATS subject: tokens without spaces, separated by single dots")
		case slices.Contains(levels, "+") || slices.Contains(levels, "#"):
			return errors.New(wildcards)
		case len(token) > 1 && strings.ContainsAny(token, "*>"):
			return errors.New("a wildcard must be a whole token, between dots. " + wildcards)
		case token == ">" && i < len(tokens)-1:
			return errors.New("> must be the last token. " + wildcards)
		}
	}
	return nil
}

// checkPrefix accepts only literal prefixes. So whatever a topic with such a prefix matches has the prefix, too. That
// is not so after a leading '$', where brokers have their own syntax: $share/GROUP/#, $queue/#.
func checkPrefix(kind Kind, prefix string) error {
	literal := strings.ReplaceAll(prefix, tenantVariable, "t")
	switch {
	case strings.ContainsAny(literal, "{}"):
		return errors.New("the only variable is " + tenantVariable)
	case openTenantRE.MatchString(prefix):
		return fmt.Errorf("want %q after %s, or the tenant acme could read the topics of acme-labs", separator(kind),
			tenantVariable)
	case strings.ContainsAny(literal, "+#*>"):
		return errors.New(`want a prefix without wildcards, or "" for all topics`)
	case strings.HasPrefix(literal, "$"):
		return errors.New("a prefix cannot begin with $, since such topics can stand for others")
	case len(literal) >= api.MaxTopicLen || strings.ContainsFunc(literal, unicode.IsControl):
		return fmt.Errorf("want less than %d bytes, without control characters", api.MaxTopicLen)
	}
	return checkTopic(kind, literal+"t")
}

// prefixes returns those of a tenant, or nil if it may use every topic.
func (c *Config) prefixes(tenant string) (out []string) {
	if slices.Contains(c.TopicPrefixes, "") {
		return nil
	}
	for _, prefix := range c.TopicPrefixes {
		out = append(out, strings.ReplaceAll(prefix, tenantVariable, tenant))
	}
	return out
}

// checkTopics reports whether a tenant may subscribe to topics.
func (c *Config) checkTopics(tenant string, topics []string) error {
	var v api.Validator
	prefixes := c.prefixes(tenant)
	for _, topic := range topics {
		if err := checkTopic(c.kind(), topic); err != nil {
			v.Require(false, "topic %.80q: %v", topic, err)
			continue
		}
		allowed := slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(topic, prefix) })
		v.Require(allowed || prefixes == nil, "topic %.80q: at the broker %s, this tenant's topics must begin with %s",
			topic, c.Name, alternatives(prefixes))
	}
	return v.Err()
}

func alternatives(prefixes []string) string {
	quoted := make([]string, len(prefixes))
	for i, prefix := range prefixes {
		quoted[i] = fmt.Sprintf("%q", prefix)
	}
	return strings.Join(quoted, " or ")
}
