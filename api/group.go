package api

import "slices"

// Limits of a batch of calls that one request submits.
const (
	MaxMapLines = 10_000
	MaxMapBytes = MaxPayloadBytes
)

// Group is an asynchronous call's part in groups. A group is the tree of asynchronous calls below a root call or a
// batch, and has its ID. A Group is never modified once a call has it. The methods accept nil.
type Group struct {
	// Path has the groups of which the call is a member, outermost first.
	Path []string `msgpack:"p,omitempty"`
	// Root is the group that the call begins, if any. Then is the function of that group's final call.
	Root string `msgpack:"r,omitempty"`
	Then string `msgpack:"t,omitempty"`
	// After is the group of which it is the final call, if any. With Incomplete, it runs although members have failed.
	After      string `msgpack:"a,omitempty"`
	Incomplete bool   `msgpack:"i,omitempty"`
	// SinceMs is the Unix time at which the outermost group began.
	SinceMs int64 `msgpack:"s"`
	// Replaces is the ID of the dead letter that the call repeats, if any.
	Replaces string `msgpack:"rp,omitempty"`
}

// All returns the groups that fail if the call does, outermost first.
func (g *Group) All() []string {
	if g == nil {
		return nil
	}
	all := slices.Concat(g.Path, []string{g.After, g.Root})
	return slices.DeleteFunc(all, func(id string) bool { return id == "" })
}

// Innermost returns the last group of Path, or "".
func (g *Group) Innermost() string {
	if g == nil || len(g.Path) == 0 {
		return ""
	}
	return g.Path[len(g.Path)-1]
}

// Beside returns the Group of the call's destination, which is a member of the same groups.
func (g *Group) Beside() *Group {
	if g.Innermost() == "" {
		return nil
	}
	return &Group{Path: g.Path, SinceMs: g.SinceMs}
}

// Below returns the Group of the call's nested asynchronous calls.
func (g *Group) Below() *Group {
	if g == nil || g.Root == "" {
		return g.Beside()
	}
	return &Group{Path: slices.Concat(g.Path, []string{g.Root}), SinceMs: g.SinceMs}
}

// GroupStatus is the progress of a group.
type GroupStatus struct {
	ID   string `json:"id"`
	Zone string `json:"zone"`
	// Pending counts its unfinished calls, including its root, its final call and those of inner groups.
	Pending int `json:"pending"`
	// Failed counts those that have become dead letters, and have not succeeded since.
	Failed int `json:"failed"`
	// Lost means that at least one call was canceled, or has failed without a dead letter, so it cannot be resent.
	Lost bool `json:"lost"`
	// Canceled means that the whole group was canceled.
	Canceled bool `json:"canceled"`
	// Then is the ID of the final call, while that is queued or has a result.
	Then string `json:"then,omitempty"`
}

// Succeeded reports whether all calls of the group have succeeded.
func (s *GroupStatus) Succeeded() bool {
	return s.Pending == 0 && s.Failed == 0 && !s.Lost && !s.Canceled
}
