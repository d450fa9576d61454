package api

const (
	// WholeSlot is a slot, in the unit in which calls share slots. A call that computes all the time needs one.
	WholeSlot = 1000
	// LightCall is the share below which a call may start although all slots are in use, as long as light calls take no
	// more than one slot beyond them. So calls that mostly wait need not wait for those that compute.
	LightCall = WholeSlot / 10
	// callsPerSlot limits the calls of a node that share slots.
	callsPerSlot = 64
	// MaxRunning is how many calls a node runs at most: it names all of them in its reports.
	MaxRunning = 4096
)

// MaxCalls is how many calls may share these slots.
func MaxCalls(slots int) int { return min(slots*callsPerSlot, MaxRunning) }

// SlotFor reports whether a node on which calls share slots may start one more call. taken is the sum of the shares of
// those that run there. The last one may exceed the slots by a part of its share.
func SlotFor(slots, calls, taken, share int) bool {
	if share < LightCall {
		taken -= WholeSlot
	}
	return taken < slots*WholeSlot && calls < MaxCalls(slots)
}

// MaxExpressLoad limits the shares of all calls on a node that takes express calls, in multiples of its slots.
const MaxExpressLoad = 4
