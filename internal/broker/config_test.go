package broker

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/base/conf"
)

type settings struct {
	Brokers []Config `koanf:"brokers"`
}

func (s *settings) Validate() error {
	return ValidateAll(s.Brokers, []string{"127.0.0.1:4222", "Etcd1:2379"})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(name, []byte(text), 0o600))
	return name
}

func load(t *testing.T, yaml string) (s settings, err error) {
	t.Helper()
	err = conf.Load(&s, conf.Options{File: write(t, yaml)})
	return s, err
}

// expect checks that err has a text, or is nil if that is empty. No error may have the tests' password.
func expect(t *testing.T, what string, err error, want string) {
	t.Helper()
	got := fmt.Sprint(err)
	if (err == nil) != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "hunter") {
		t.Errorf("%s: got %v, want %q", what, err, want)
	}
}

func TestInvalidSettingsNameTheirCause(t *testing.T) {
	const (
		mqtt   = "kind: mqtt, addresses: [h], tenants: [a], "
		kafka  = "kind: kafka, addresses: [h], tenants: [a], "
		nats   = "kind: nats, addresses: [h], tenants: [a], "
		at     = "kind: nats, tenants: [a], addresses: "
		shared = "kind: mqtt, addresses: [h], tenants: [a, b], "
	)
	for _, c := range [][2]string{
		{"kind: mqtts", "want mqtt, kafka or nats"},
		{"kind: mqtt, tenants: [a]", "addresses: want"},
		{"kind: mqtt, addresses: [h]", "tenants: want"},
		{"kind: mqtt, addresses: [h], tenants: [Acme]", "in lower case"},
		{at + `["nats://u:hunter2@h"]`, "not a URL"},
		{at + `["u:hunter2@h"]`, "credentials belong"},
		{at + `["h:1,i:1"]`, "each item"},
		{at + `["h:70000"]`, "want a port"},
		{at + `[":4222"]`, "host name"},
		{at + `["0.0.0.0:1"]`, "unspecified"},
		{at + `[localhost]`, "cluster's own servers"},
		{at + `["etcd1.:2379"]`, "cluster's own servers"},
		{at + `["localhost:4223"]`, ""},
		{mqtt + "password: hunter2", "user: want"},
		{mqtt + "user: u", ""},
		{mqtt + "user: u, password: 0123", "put it in quotes"},
		{mqtt + "user: u, password: hunter2, password_file: f", "only one"},
		{mqtt + "user: u, password_file: missing", "password_file: open missing"},
		{mqtt + "user: u, password_file: " + write(t, "\n"), "is empty"},
		{mqtt + "user: u, password_file: " + write(t, "u\nhunter2\n"), "several lines"},
		{mqtt + "user: u, password_file: " + write(t, "h\xfcnter2"), "not UTF-8"},
		{mqtt + "pasword: hunter2", "invalid keys: pasword"},
		{mqtt + "mechanism: plain", "only Kafka"},
		{mqtt + "credentials_file: f", "only NATS"},
		{mqtt + "tls: {cert: f}", "tls: cert and key: want both"},
		{mqtt + "tls: {ca: " + write(t, "text") + "}", "has no certificate"},
		{kafka + "user: u", "want one for the user"},
		{kafka + "mechanism: gssapi", "want one of plain"},
		{nats + "password: hunter2", ""},
		{nats + "credentials_file: " + write(t, "hunter2"), "no user JWT"},
		{shared, ""},
		{shared + "user: u", "could read each other's"},
		{shared + "tls: {cert: c, key: k}", "could read each other's"},
		{`kind: nats, addresses: [h], tenants: ["*"], credentials_file: f`, `Set ["{tenant}."]`},
		{shared + `user: u, topic_prefixes: [""]`, ""},
		{shared + `user: u, topic_prefixes: ["{tenant}/", "sites/{tenant}/in"]`, ""},
		{shared + `topic_prefixes: ["{tenant}"]`, "acme-labs"},
		{shared + `topic_prefixes: ["{tenant}-"]`, "acme-labs"},
		{shared + `topic_prefixes: ["{tenant}{tenant}/"]`, "acme-labs"},
		{shared + `topic_prefixes: ["{Tenant}/"]`, "only variable"},
		{shared + `topic_prefixes: ["+/{tenant}/"]`, "without wildcards"},
		{shared + `topic_prefixes: ["$share/{tenant}/"]`, "begin with $"},
		{kafka + `topic_prefixes: ["{tenant}/"]`, "Kafka topic"},
		{kafka + `topic_prefixes: ["{tenant}_"]`, `want "." after`},
		{mqtt + "}, {name: b, " + mqtt, "two brokers"},
	} {
		_, err := load(t, "brokers: [{name: b, "+c[0]+"}]")
		expect(t, c[0], err, c[1])
	}
}

func TestSpellingsOfABroker(t *testing.T) {
	password := write(t, "\ufeffp w\r\n")
	for _, c := range [][2]string{
		{"b=mqtt://h", "mqtt [h:1883] false :"},
		{"b=MQTTS://u:p%2C@w@H/", "mqtt [h:8883] true u:p,@w"},
		{"b=mqtt+tls://[::1]:1", "mqtt [[::1]:1] true :"},
		{"b=mqtt://h,server-name=n", "mqtt [h:8883] true :"},
		{"b=kafka://h,i:1", "kafka [h:9092 i:1] false :plain"},
		{"b=kafka+tls://u@h,mechanism=scram-sha-256,password-file=" + password, "kafka [h:9093] true u:p wscram-sha-256"},
		{"b=nats://token@h", "nats [h:4222] false :token"},
		{"b=nats+tls://u@h,password-file=" + password, "nats [h:4222] true u:p w"},
		{"{kind: MQTT, addresses: h}", "mqtt [h:1883] false :"},
		{`{kind: Kafka, addresses: ["::1", " h:1"], mechanism: PLAIN}`, "kafka [[::1]:9092 h:1] false :plain"},
	} {
		var s struct {
			Brokers []Config `koanf:"brokers"`
		}
		must(t, conf.Load(&s, conf.Options{File: write(t, "brokers:\r\n- "+c[0]+"\r\n")}))
		b := s.Brokers[0]
		b.Name, b.Tenants = "b", []string{"a"}
		must(t, b.Validate())
		e, err := b.endpoint()
		must(t, err)
		got := fmt.Sprintf("%s %v %t %s:%s%s", b.kind(), e.Addresses, e.TLS != nil, e.User, e.Password, e.Mechanism)
		if got != c[1] {
			t.Errorf("%s: got %s, want %s", c[0], got, c[1])
		}
	}
}

func TestInvalidURLs(t *testing.T) {
	for text, want := range map[string]string{
		"mqtt://u:hunter2@h":             "want NAME=URL",
		"mqtt://u:hunter2=@h":            "want NAME=URL",
		"b=h:1883":                       "want NAME=URL",
		"b=tcp://u:hunter2@h":            "want the scheme",
		"b=mqtt://h/sensors":             "sources name the topics",
		"b=mqtt://u:hunter/2@h":          "percent-encode",
		"b=mqtt://u:1#hunter2@h":         "percent-encode",
		"b=mqtt://u:1,hunter2@h":         "percent-encode",
		"b=mqtt://h,password=hunter2":    "unknown option",
		"b=mqtt://h,ca-file=a,ca-file=b": "want one value",
	} {
		expect(t, text, new(Config).UnmarshalText([]byte(text)), want)
	}
}

func TestPrintedSettingsHaveNoPassword(t *testing.T) {
	s, err := load(t, `brokers: ["b=mqtt://u:hunter2@h,tenant=*,topic-prefix=,server-name=n"]`)
	must(t, err)
	var printed bytes.Buffer
	must(t, conf.WriteYAML(&printed, &s))
	encoded, err := json.Marshal(s)
	must(t, err)
	if all := fmt.Sprintf("%s %s %+v", &printed, encoded, s); strings.Contains(all, "hunter2") {
		t.Error(all)
	}
	_, err = load(t, printed.String())
	expect(t, "the printed settings", err, "--print-config prints in place")
	again, err := load(t, strings.Replace(printed.String(), conf.Redacted, "hunter2", 1))
	must(t, err)
	if got, want := fmt.Sprintf("%#v", again), fmt.Sprintf("%#v", s); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
