package process

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/internal/prepare"
)

// isolation describes how functions can be isolated on this machine.
type isolation struct {
	level string // an api.Isolation...
	why   error  // what prevents a higher level
	// Why functions cannot have a private network with outbound access, and why images cannot run; nil if they can.
	outboundErr, imageErr error
	filter                []prepare.Instruction
	sessionDir            string // has the sockets of the user's login session, whose bus can start any program
	initBytes             int64  // the memory of a sandbox's init, which depends on how this binary was built

	last atomic.Uint32 // number of the last sandbox that got a user
}

// UIDs of sandboxes. Few systems assign such high ones.
const (
	firstUser = 0x70000000
	maxUsers  = 1 << 24
	// imageUser runs all images on nodes that run as root, and owns their files. Elsewhere, the node's user does.
	imageUser = firstUser - 1
)

// isolates reports whether fn gets its own namespaces here.
func (i *isolation) isolates(fn *api.Function) bool {
	required := fn.Package == api.PackageImage || fn.Network == api.NetworkNone || fn.Network == api.NetworkOutbound
	return (wantsIsolation(fn) || required) &&
		(i.level == api.IsolationNamespaces || i.level == api.IsolationUsers)
}

// network returns what fn may reach here: one of api.Network...
func (i *isolation) network(fn *api.Function) string {
	switch {
	case !i.isolates(fn):
		return api.NetworkHost
	case fn.Network == "" && i.outboundErr == nil:
		return api.NetworkOutbound
	}
	return cmp.Or(fn.Network, api.NetworkHost)
}

// restricts reports whether fn is confined to its files by Landlock here, without namespaces.
func (i *isolation) restricts(fn *api.Function) bool {
	return wantsIsolation(fn) && i.level == api.IsolationLandlock
}

func wantsIsolation(fn *api.Function) bool {
	return fn.Isolation != api.IsolationProcess && (fn.Isolated || fn.Isolation != "")
}

// newUser returns the UID that a sandbox runs as, or 0 for the node's own.
func (i *isolation) newUser() int {
	if i.level != api.IsolationUsers {
		return 0
	}
	return firstUser + int(i.last.Add(1)%maxUsers)
}

// imageUser returns the user for images, or 0 for the node's own.
func (i *isolation) imageUser() int {
	if i.level != api.IsolationUsers {
		return 0
	}
	return imageUser
}

// allows fails if fn requires more isolation than the node has. Placement respects that, so it happens only during a
// change.
func (i *isolation) allows(fn *api.Function) error {
	caps := i.capabilities()
	for _, need := range fn.Requires().Runs {
		if (slices.Contains(levels, need) || need == api.NetworkOutbound) && !slices.Contains(caps, need) {
			return fmt.Errorf("%w: this node has no isolation %s", api.ErrUnavailable, need)
		}
	}
	return nil
}

// levels are the isolation levels that a function can require, weakest first.
var levels = []string{api.IsolationLandlock, api.IsolationNamespaces, api.IsolationUsers}

// capabilities returns the level, those below it, and api.NetworkOutbound and api.RunsImage if they work here.
func (i *isolation) capabilities() []string {
	caps := slices.Clone(levels[:slices.Index(levels, i.level)+1])
	if i.outboundErr == nil {
		caps = append(caps, api.NetworkOutbound)
	}
	if i.imageErr == nil {
		caps = append(caps, api.RunsImage)
	}
	return caps
}
