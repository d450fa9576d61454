package daemons

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/rubato-faas/rubato/api"
)

func TestAcceleratorDevicesReachTheRuntime(t *testing.T) {
	c := DefaultNodeConfig()
	c.Node.Zone, c.Node.Name, c.Node.Dir = "z", "n", "x"
	c.AcceleratorDevices = []string{"/dev/nvidia1", "/dev/nvidia-uvm*"}
	got := c.process(nil).AcceleratorDevices
	if err := c.Validate(); err != nil || !slices.Equal(got, c.AcceleratorDevices) {
		t.Errorf("the runtime gets %v: %v", got, err)
	}
	for _, bad := range []string{"nvidia1", "/dev/nvidia[1", "/dev/*/card[1"} {
		c.AcceleratorDevices = []string{bad}
		if err := c.Validate(); !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), "accelerator_devices") {
			t.Errorf("%s: %v", bad, err)
		}
	}
}

func TestGVisorExcludesAnAccelerator(t *testing.T) {
	c := DefaultNodeConfig()
	c.Node.Zone, c.Node.Name, c.Node.Dir, c.GVisor = "z", "n", "x", "runsc"
	if err := c.Validate(); err != nil || c.process(nil).GVisor != "runsc" {
		t.Errorf("the runtime gets %q: %v", c.process(nil).GVisor, err)
	}
	c.Node.Node.Accelerator = "gpu-a100"
	if err := c.Validate(); !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), "gvisor") {
		t.Errorf("with an accelerator: %v", err)
	}
}

func TestGVisorForbidsFunctionsWithoutIsolation(t *testing.T) {
	c := DefaultNodeConfig()
	c.MinIsolation = api.IsolationProcess
	fn := &api.Function{Runtime: api.RuntimeProcess}
	fn.Isolation = api.IsolationProcess
	if why := c.restrictions().Forbids(fn); why != "" {
		t.Errorf("without gVisor: %s", why)
	}
	c.GVisor = "runsc"
	if c.restrictions().Forbids(fn) == "" {
		t.Error("a node with gVisor admits the function")
	}
}

func TestAcceleratorFilesReachTheRuntime(t *testing.T) {
	c := DefaultNodeConfig()
	c.AcceleratorFiles = []string{"libcuda.so.1"}
	if got := c.process(nil).AcceleratorFiles; !slices.Equal(got, c.AcceleratorFiles) {
		t.Errorf("the runtime gets %v", got)
	}
	if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "accelerator_files") {
		t.Errorf("a relative path: %v", err)
	}
}

func TestAcceleratorRemarks(t *testing.T) {
	rebooted := fstest.MapFS{"proc/driver/nvidia/version": {}}
	ready := fstest.MapFS{"proc/driver/nvidia/version": {}, "dev/nvidia-uvm": {}}
	for _, c := range []struct {
		accelerator, isolation string
		root                   fstest.MapFS
		want                   string
	}{
		{"gpu", "landlock,cgroup", ready, "Landlock denies"},
		{"gpu", "users", rebooted, "without /dev/nvidia-uvm"},
		{"gpu", "namespaces", ready, ""},
		{"gpu", "users", fstest.MapFS{"dev/kfd": {}}, ""},
		{"", "landlock", rebooted, ""},
	} {
		var cfg NodeConfig
		cfg.Node.Node.Accelerator = c.accelerator
		got := ""
		for _, r := range cfg.acceleratorRemarks(c.isolation, c.root) {
			got += r.Problem
		}
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
