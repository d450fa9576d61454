package nodeagent

import (
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// Sandboxes lists the sandboxes of all versions of the function "tenant/name", oldest first.
func (n *Node) Sandboxes(now time.Time, function string) (out wire.Sandboxes) {
	prefix := function + "@"
	for _, s := range n.pool.all {
		rest, ok := strings.CutPrefix(s.fnKey, prefix)
		if !ok {
			continue
		}
		if out.Truncated = len(out.List) == wire.MaxListedSandboxes; out.Truncated {
			break
		}
		number, _, _ := strings.Cut(rest, "~") // see api.Function.SandboxKey
		v := wire.Sandbox{State: s.phase(), AgeMs: now.Sub(s.health.createdAt).Milliseconds()}
		v.Version, _ = api.ParseVersion(number)
		for _, r := range s.runs {
			if !r.m.Prewarm {
				v.Running++
			}
		}
		if v.State == wire.SandboxIdle {
			v.IdleMs = now.Sub(s.idleAt).Milliseconds()
		}
		out.List = append(out.List, v)
	}
	return out
}

func (s *sandboxState) phase() wire.SandboxPhase {
	switch {
	case s.health.draining:
		return wire.SandboxDraining
	case !s.up:
		return wire.SandboxStarting
	case s.idle():
		return wire.SandboxIdle
	}
	return wire.SandboxBusy
}
