package main

import (
	"bytes"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/internal/base/conf"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

// initKubernetes runs the command, and writes each Secret into a directory, as a volume has it.
func initKubernetes(t *testing.T, out, args string) (secrets map[string]string, stderr string) {
	t.Helper()
	var stdout, errOut bytes.Buffer
	run(t.Context(), append([]string{"init", "kubernetes", "--out", out}, strings.Fields(args)...),
		func(string) string { return "" }, strings.NewReader(""), &stdout, &errOut)
	secrets = map[string]string{}
	for d := yaml.NewDecoder(&stdout); ; {
		var o struct {
			Metadata struct{ Name, Namespace string }
			Data     map[string]string
		}
		if d.Decode(&o) != nil {
			return secrets, errOut.String()
		}
		dir := t.TempDir()
		secrets[o.Metadata.Namespace+"/"+o.Metadata.Name] = dir
		for name, text := range o.Data {
			b, _ := base64.StdEncoding.DecodeString(text)
			if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// loadPod returns the configuration of a pod with a Secret, whose certificate must have the names.
func loadPod(t *testing.T, dir, pod string, names ...string) allinone.Config {
	t.Helper()
	cfg := allinone.DefaultConfig()
	options := conf.Options{File: filepath.Join(dir, "site.yaml"), Values: map[string]any{"name": pod}}
	if err := conf.Load(&cfg, options); err != nil {
		t.Fatal(err)
	}
	cert, err := tls.LoadX509KeyPair(cfg.TLS().Cert, cfg.TLS().Key)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range append(names, cfg.Address) {
		if err := cert.Leaf.VerifyHostname(name); err != nil {
			t.Error(pod, err)
		}
	}
	return cfg
}

func TestInitKubernetes(t *testing.T) {
	t.Parallel()
	out := t.TempDir()
	hub, said := initKubernetes(t, out, "-n prod --create-namespace")
	if got := fmt.Sprint(slices.Sorted(maps.Keys(hub))); got !=
		"[/prod prod/rubato-gateway prod/rubato-node prod/rubato-server]" || !strings.Contains(said,
		"helm install rubato") {
		t.Fatalf("%s\n%s", got, said)
	}
	for i := range 3 {
		cfg := loadPod(t, hub["prod/rubato-server"], fmt.Sprint("rubato-server-", i), "rubato.prod.svc")
		if !cfg.Coordinates() || cfg.Runs(allinone.RoleNode) || cfg.Listen != "0.0.0.0" {
			t.Errorf("server %d: %+v", i, cfg)
		}
	}
	loadPod(t, hub["prod/rubato-gateway"], "rubato-gateway-x", "rubato.prod.svc")
	loadPod(t, hub["prod/rubato-node"], "rubato-node-x")
	files, _ := filepath.Glob(hub["prod/rubato-node"] + "/*")
	if len(files) != 5 { // no tokens, and no key for secrets
		t.Errorf("a node gets %v", files)
	}

	for args, want := range map[string]string{
		"--site shop": "--host NAME", "-n other": "cannot change", "second": "--site", "Shop --site shop": `release "Shop"`,
		"--site shop --zone main": "zone main already exists",
	} {
		if secrets, said := initKubernetes(t, out, args); len(secrets) > 0 || !strings.Contains(said, want) {
			t.Errorf("%s: %s, want an error with %q", args, said, want)
		}
	}

	renewed, _ := initKubernetes(t, out, "--host hub.example.com --domain fn.example.com")
	for secret, pod := range map[string]string{"server": "rubato-server-0", "gateway": "rubato-gateway-x"} {
		cfg := loadPod(t, renewed["prod/rubato-"+secret], pod, "hub.example.com", "shop.fn.example.com")
		if cfg.Scheduler.Gateway.Domain != "fn.example.com" {
			t.Errorf("%s has the domain %q", pod, cfg.Scheduler.Gateway.Domain)
		}
	}
	site, said := initKubernetes(t, out, "--site shop")
	cfg := loadPod(t, site["rubato/rubato-shop-server"], "rubato-shop-server-2", "rubato-shop.rubato.svc")
	if _, err := os.Stat(cfg.Scheduler.Zone.SecretsKeyFile); err == nil || cfg.Site != "shop" ||
		fmt.Sprint(cfg.Hub) != "[hub.example.com:7422]" {
		t.Errorf("site %q with the hub %v; its key for secrets: %v\n%s", cfg.Site, cfg.Hub, err, said)
	}
}

func TestReleasesAndPlainMachinesFormOneCluster(t *testing.T) {
	t.Parallel()
	initIn := func(out, args string) (code int, said string) {
		var text bytes.Buffer
		code = run(t.Context(), append([]string{"init", "--out", out}, strings.Fields(args)...),
			func(string) string { return "" }, strings.NewReader(""), &text, &text)
		return code, text.String()
	}
	plain, pods := t.TempDir(), t.TempDir()
	initIn(plain, "a=10.0.0.1")
	site, said := initKubernetes(t, plain, "--site shop")
	if cfg := loadPod(t, site["rubato/rubato-shop-server"], "rubato-shop-server-0"); cfg.Hub[0] != "10.0.0.1:7422" ||
		!strings.Contains(said, "root@10.0.0.1") {
		t.Errorf("the hub is at %v\n%s", cfg.Hub, said)
	}
	initKubernetes(t, pods, "--host hub.example.com")
	if code, said := initIn(pods, "add d=10.0.0.4"); code != 2 || !strings.Contains(said, "cannot reach the pods") {
		t.Errorf("exit code %d: %s", code, said)
	}
	initIn(pods, "add --unconfined --site shop till=10.1.0.1")
	if cfg := loadPod(t, filepath.Join(pods, "till"), "till"); cfg.Hub[0] != "hub.example.com:7422" {
		t.Errorf("the hub is at %v", cfg.Hub)
	}
}
