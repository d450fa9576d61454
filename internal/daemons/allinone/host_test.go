package allinone

import (
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestDefaultNames(t *testing.T) {
	servers := map[string]string{"a": "10.0.0.1"}
	pool := &Config{Servers: servers}
	for _, c := range []struct {
		cfg        *Config
		host, want string
	}{
		{pool, "Web-1.eu.example.org.", "web-1-eu-example-org"},
		{pool, "a.other.example", "a-other-example"},
		{pool, "a", "a"},
		{&Config{Servers: servers, Address: "10.0.0.1"}, "a.example.org", "a"},
		{&Config{Servers: map[string]string{"a": "127.0.0.1"}}, "a.example.org", "a"},
		{&Config{}, "laptop.local", "laptop"},
	} {
		if got := c.cfg.nameOn(c.host); got != c.want {
			t.Errorf("%s: %s, want %s", c.host, got, c.want)
		}
	}
	long := strings.Repeat("label.", 12)
	one, other := pool.nameOn(long+"eu"), pool.nameOn(long+"us")
	if err := api.CheckName("name", one); err != nil || one == other {
		t.Errorf("%s and %s: %v", one, other, err)
	}
}
