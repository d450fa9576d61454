package sim

import "math/rand/v2"

// network carries the messages of one zone: between its scheduler and its nodes, and to other shards.
type network struct {
	loop         *eventLoop
	w            *World
	zone         int32
	rng          *rand.Rand  // for latencies and losses
	starting     bool        // messages take no time
	queues       []linkQueue // by zone
	linkBytes    int64       // sent to other zones after the warm-up
	linkMessages int         // likewise
}

// delay draws the latency of a message between the scheduler and a node. ok is false if the message is lost.
func (net *network) delay(n *node) (d int64, ok bool) {
	if net.starting {
		return 0, true
	}
	if net.rng.Float64() < net.w.cfg.Loss {
		return 0, false
	}
	return int64(n.group.Distance) + int64(net.rng.ExpFloat64()*float64(net.w.cfg.Latency)), true
}

func (net *network) toNode(n *node, k kind, body any) {
	if d, ok := net.delay(n); ok {
		net.loop.at(net.loop.now+d, event{kind: k, node: n.index, ref: net.loop.payloads.put(body)})
	}
}

func (net *network) toZone(n *node, k kind, body any) {
	if d, ok := net.delay(n); ok {
		if !net.starting {
			d += int64(net.w.cfg.Late)
		}
		net.loop.at(net.loop.now+d, event{kind: k, node: n.index, ref: net.loop.payloads.put(body)})
	}
}

// toCoordinator sends a message that is never lost.
func (net *network) toCoordinator(k kind, body any) { net.postAt(net.loop.now, -1, k, body) }

// postAt delivers a message that leaves this zone at a time.
func (net *network) postAt(leftAt int64, to int32, k kind, body any) {
	at := leftAt + net.w.path(net.zone, to).latency
	net.loop.outbox = append(net.loop.outbox, message{at: at, to: to, kind: k, body: body})
}
