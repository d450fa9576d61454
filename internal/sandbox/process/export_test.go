package process

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
)

// Lacks returns why this machine does not have a capability, or nil if it has.
func Lacks(capability string) error {
	i, err := findIsolation()
	if err != nil {
		return err
	}
	if slices.Contains(i.capabilities(), capability) {
		return nil
	}
	return fmt.Errorf("no %s: %w", capability, errors.Join(i.why, i.outboundErr, i.imageErr))
}

// Reaches checks a machine against a floor. why is what keeps it from a higher level, and from private networks.
func Reaches(level string, why error, floor *api.Restrictions) error {
	return (&isolation{level: level, why: why, outboundErr: why}).reaches(floor)
}

// AwaitPrestart waits until the interpreter that is being started waits for a function.
func (r *Runtime) AwaitPrestart() { r.pool.Wait() }

// Prestarted reports whether a handler runs in an interpreter that was started before it.
func Prestarted(s sandbox.Sandbox) bool {
	if web, ok := s.(*webServer); ok {
		s = web.box
	}
	b := s.(*box)
	return filepath.Dir(b.prog.Root) == b.dir
}

// SampledPeak returns the peak of a sandbox's memory without taking a sample.
func SampledPeak(s sandbox.Sandbox) int64 {
	m := &s.(*box).meter
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.peak
}

// WithoutOutbound makes the machine look like one that has namespaces, but no private networks.
func (r *Runtime) WithoutOutbound() {
	i := r.isolation
	r.isolation = &isolation{level: i.level, filter: i.filter, initBytes: i.initBytes, outboundErr: errors.ErrUnsupported}
}

// LandlockOnly makes the machine look like a container without privileges.
func (r *Runtime) LandlockOnly() error {
	i := r.isolation
	r.isolation = &isolation{level: api.IsolationLandlock, filter: i.filter, sessionDir: i.sessionDir}
	return (&prober{isolation: r.isolation, start: (*exec.Cmd).Start}).probe(0, nil)
}

// SetSessionDir replaces /run/user/UID, after LandlockOnly.
func (r *Runtime) SetSessionDir(dir string) { r.isolation.sessionDir = dir }
