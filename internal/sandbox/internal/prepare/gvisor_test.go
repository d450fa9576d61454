package prepare

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/opencontainers/runtime-spec/specs-go"
)

func TestOCIConfig(t *testing.T) {
	const odd = "/a\"},{\\\n\x01ü" // an image's links decide the destinations
	binds := []Mount{{From: "/0", To: odd}, {From: "/1", To: "/tmp", Write: true}}
	text, err := ociConfig([]string{"/ld.so", GuestInit}, binds)
	if err != nil {
		t.Fatal(err)
	}
	var got specs.Spec
	d := json.NewDecoder(bytes.NewReader(text))
	if d.DisallowUnknownFields(); d.Decode(&got) != nil {
		t.Fatalf("not an OCI configuration: %s", text)
	}
	want := []specs.Mount{
		{Type: "tmpfs", Destination: "/dev/shm", Options: []string{"mode=1777"}},
		{Type: "bind", Source: "/0", Destination: odd, Options: []string{"rbind", "ro"}},
		{Type: "bind", Source: "/1", Destination: "/tmp", Options: []string{"rbind", "rw"}},
	}
	if diff := cmp.Diff(want, got.Mounts); diff != "" {
		t.Error(diff)
	}
	setfcap := []string{"CAP_SETFCAP"}
	capabilities := &specs.LinuxCapabilities{Bounding: setfcap, Permitted: setfcap, Effective: setfcap}
	if p := got.Process; !slices.Equal(p.Args, []string{"/ld.so", GuestInit}) || !p.NoNewPrivileges ||
		!cmp.Equal(p.Capabilities, capabilities) || got.Root.Path != rootfsDir {
		t.Errorf("%s", text)
	}
	if _, err := ociConfig(nil, []Mount{{To: "/\xff"}}); err == nil {
		t.Error("a path that JSON would change was accepted")
	}
}

func TestRunscGetsNothingThatTheFunctionChooses(t *testing.T) {
	s := &Spec{
		Root: "/box/root", Path: "secret", Args: []string{"secret"}, Env: []string{"A=secret"}, Dir: "/secret", User: 7,
		Mounts: []Mount{
			{From: "/box/tmp", To: "/tmp", Write: true}, {From: "/etc/hosts", To: "/etc/hosts"},
			{From: "/box/inputs", To: "/var/inputs"},
		},
		GVisor: &GVisor{ID: "id", Shared: []string{"/var/inputs", "/tmp"}},
	}
	outer, binds := s.runscSpec(map[string]string{"/var/inputs": "linked/inputs", "/tmp": "tmp"})
	if text := outer.Encode(); bytes.Contains(text, []byte("secret")) || bytes.Contains(text, []byte("linked")) {
		t.Errorf("runsc's sandbox: %s", text)
	}
	want := []Mount{
		{From: "/box/root", To: "/rootfs", Write: true}, {From: "/box/root/tmp", To: "/shared/0", Write: true},
		{From: "/box/inputs", To: "/shared/1"},
	}
	if diff := cmp.Diff(want, outer.Mounts); diff != "" || outer.User != s.User {
		t.Errorf("user %d, mounts %s", outer.User, diff)
	}
	want = []Mount{{From: "/shared/0", To: "/tmp", Write: true}, {From: "/shared/1", To: "/linked/inputs"}}
	if diff := cmp.Diff(want, binds); diff != "" {
		t.Error(diff)
	}
}
