package broker

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

type idleDriver struct{ Driver }

type idleSpooler struct {
	Driver
	Spooler
}

func directory(t *testing.T, own []string, brokers ...string) Directory {
	t.Helper()
	configs := make([]Config, len(brokers))
	for i, text := range brokers {
		must(t, configs[i].UnmarshalText([]byte(text)))
	}
	drivers := map[Kind]Driver{MQTT: idleSpooler{}, Kafka: idleDriver{}, NATS: idleDriver{}}
	d, err := NewDirectory(configs, drivers, func() []string { return own })
	must(t, err)
	return d
}

func resolve(d Directory, tenant, broker, topic string) (Endpoint, error) {
	_, _, e, err := d.Resolve(tenant, &api.EventSource{Broker: broker, Topics: []string{topic}}, nil)
	return e, err
}

func TestTenantsSeeOnlyTheirBrokers(t *testing.T) {
	d := directory(t, nil, "z=mqtt://h,tenant=a,tenant=b,topic-prefix={tenant}/", "own=kafka://h,tenant=a,tenant=b",
		"hidden=nats://h,tenant=b")
	if got, want := fmt.Sprint(d.List("a")), "[{own  kafka [] true} {z  mqtt [a/] false}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	_, hidden := resolve(d, "a", "hidden", "t")
	_, missing := resolve(d, "a", "missing", "t")
	expect(t, "another tenant's broker", hidden, strings.ReplaceAll(missing.Error(), "missing", "hidden"))
	expect(t, "a missing broker", missing, "this tenant has own, z.")
	_, none := resolve(d, "c", "z", "t")
	expect(t, "a tenant without brokers", none, "rubato up --broker z=")
	if !errors.Is(hidden, api.ErrNotFound) || !errors.Is(none, api.ErrNotFound) {
		t.Errorf("%v and %v: want ErrNotFound", hidden, none)
	}
	if n := len(directory(t, nil).Spoolers()); n != 1 {
		t.Errorf("%d spoolers without brokers, want 1", n)
	}
}

func TestTopics(t *testing.T) {
	d := directory(t, nil, "mqtt=mqtt://h,tenant=acme", "kafka=kafka://h,tenant=acme", "nats=nats://h,tenant=acme",
		"m=mqtt://h,tenant=*,topic-prefix={tenant}/,topic-prefix=public/", "k=kafka://h,tenant=*,topic-prefix={tenant}.",
		"n=nats://h,tenant=*,topic-prefix={tenant}.", "all=mqtt://h,tenant=*,topic-prefix=x/,topic-prefix=")
	for _, c := range []struct {
		broker, want string
		topics       []string
	}{
		{"mqtt", "", []string{"#", "+/a/+", "/", "a b/ü.c", "$SYS/#", "$share/g/a/#"}},
		{"mqtt", "wildcards are + for one level", []string{"sensors/*", "sensors.*", "sensors.>", "a+", "a/b#", "#/a"}},
		{"mqtt", "$share/GROUP/FILTER", []string{"$share/g", "$share/+/a"}},
		{"mqtt", "no space", []string{"a/b "}},
		{"kafka", "", []string{"Orders.eu_1-a"}},
		{"kafka", "no wildcards", []string{"orders.*", "orders/#", "^orders"}},
		{"kafka", "want one Kafka topic", []string{"a,b", "a/b", "..", strings.Repeat("a", 250)}},
		{"nats", "", []string{">", "a.*.b.>", "a/b", "c++"}},
		{"nats", "wildcards are * for one token", []string{"sensors/+", "sensors.#", "sensors/*", "a*", ">.a"}},
		{"nats", "single dots", []string{"a..b", "a.", "a b"}},
		{"m", "", []string{"acme/#", "acme/+/a", "public/a"}},
		{"m", `begin with "acme/" or "public/"`, []string{
			"#", "+/a", "acme", "acme-labs/a", "/acme/a", "ACME/a", "$SYS/#", "$share/acme/#", "$share/g/acme/a", "$queue/#",
		}},
		{"k", "", []string{"acme.orders"}},
		{"k", "begin with", []string{"acme_orders", "__consumer_offsets"}},
		{"n", "", []string{"acme.>"}},
		{"n", "begin with", []string{">", "*.a", "$JS.API.>", "$KV.acme.>", "_INBOX.>"}},
		{"all", "", []string{"#", "$SYS/#"}},
	} {
		for _, topic := range c.topics {
			_, err := resolve(d, "acme", c.broker, topic)
			expect(t, c.broker+" "+topic, err, c.want)
			if err != nil && !errors.Is(err, api.ErrInvalid) {
				t.Errorf("%v: want ErrInvalid", err)
			}
		}
	}
}

func TestSecretsReplaceTheOperatorsCredentials(t *testing.T) {
	d := directory(t, nil, "own=mqtt://h,tenant=*", "m=mqtt://op:pw@h,tenant=a",
		"n=nats://h,tenant=a,credentials-file="+write(t, "NATS USER JWT"))
	for _, c := range []struct{ broker, secret, want, err string }{
		{"own", "u:p:q\r\n", "u p:q ", ""},
		{"m", "u:p", "u p ", ""},
		{"n", "token\n", " token ", ""},
		{"n", ":to:ken", " to:ken ", ""},
		{"own", "hunter2", "", "the secret s lacks a user or a password: want USER:PASSWORD"},
		{"own", ":hunter2", "", "lacks a user"},
		{"m", "u:", "", "lacks a user"},
		{"m", "", "", "is empty"},
		{"n", "u\nhunter2", "", "several lines"},
	} {
		source := &api.EventSource{Broker: c.broker, Topics: []string{"t"}, Secret: "s"}
		_, _, e, err := d.Resolve("a", source, []byte(c.secret))
		expect(t, c.secret, err, c.err)
		if got := e.User + " " + e.Password + " " + e.CredentialsFile; err == nil && got != c.want {
			t.Errorf("%q: got %q, want %q", c.secret, got, c.want)
		}
	}
	_, err := resolve(d, "a", "own", "t")
	expect(t, "no secret", err, "needs this tenant's own credentials")
	if e, err := resolve(d, "a", "n", "t"); err != nil || e.CredentialsFile == "" {
		t.Errorf("after a source with a secret, the next has no credentials: %v", err)
	}
}

func TestFilesAreReadAgain(t *testing.T) {
	file := write(t, "old")
	d := directory(t, nil, "b=mqtt://u@h,tenant=a,password-file="+file)
	must(t, os.WriteFile(file, []byte("new"), 0o600))
	if e, err := resolve(d, "a", "b", "t"); e.Password != "new" {
		t.Errorf("password %q, %v", e.Password, err)
	}
	must(t, os.Remove(file))
	_, err := resolve(d, "a", "b", "t")
	expect(t, "a missing file", err, "an operator must fix")
}
