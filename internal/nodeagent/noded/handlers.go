package noded

import (
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/profile"
	"github.com/rubato-faas/rubato/internal/nodeagent"
	"github.com/rubato-faas/rubato/messaging"
)

// subscribe listens to all messages for this node, and to those for all nodes of the zone. Large zones have many nodes,
// so each has only these two subscriptions.
func (d *Daemon) subscribe() (unsubscribe func(), err error) {
	own := func(kind string) string { return wire.SubjectNode(d.cfg.Zone, d.cfg.Name, kind) }
	all := func(kind string) string { return wire.SubjectAllNodes(d.cfg.Zone, kind) }
	c, handlers := d.conn, map[string]messaging.Handler{}
	for _, r := range []messaging.Route{
		messaging.On(c, own("run"), d.onRun), messaging.On(c, own("prewarm"), d.onRun),
		messaging.On(c, own("download"), d.onDownload), messaging.On(c, own("permit"), d.onPermit),
		messaging.On(c, own("cancel"), d.onCancel), messaging.On(c, own("ack"), d.onAck),
		messaging.On(c, own("hello"), d.onHello), messaging.On(c, all("hello"), d.onHello),
		messaging.On(c, own("deny"), d.onDeny), messaging.On(c, all("deny"), d.onDeny),
		messaging.On(c, own("flush"), d.onFlush), messaging.On(c, all("flush"), d.onFlush),
		messaging.On(c, own("retire"), d.onRetire), messaging.OnRequest(c, own("drain"), d.onDrain),
		messaging.OnRequest(c, own("logs"), d.onLogs), messaging.OnRequest(c, own("profile"), d.onProfile),
		messaging.OnRequest(c, own("nested"), d.boxes.nested.onProbe),
		messaging.OnRequest(c, own("sandboxes"), d.onSandboxes), messaging.OnRequest(c, own("purge"), d.onPurge),
		messaging.OnRequest(c, own("certificates"), d.onCertificates),
		{Pattern: own("objects"), Handler: d.onObjects}, messaging.OnRequest(c, own("pull"), d.boxes.streams.onPull),
	} {
		handlers[r.Pattern] = r.Handler
	}
	route := func(m *messaging.Msg) {
		if h := handlers[m.Subject]; h != nil {
			h(m)
		}
	}
	return c.Subscribe(
		messaging.Route{Pattern: own("*"), Handler: route}, messaging.Route{Pattern: all("*"), Handler: route})
}

// onCertificates delays the node's other messages while it writes a file, which happens once in years.
func (d *Daemon) onCertificates(q *wire.Query, replyTo string) {
	if d.deps.Certificates != nil {
		d.conn.Send(replyTo, d.deps.Certificates(q))
	}
}

func (d *Daemon) onRun(r *wire.Run) { d.loop.step(nodeagent.Event{Kind: nodeagent.EvRun, Run: r}) }

func (d *Daemon) onCancel(c *wire.Cancel) {
	d.loop.post(nodeagent.Event{Kind: nodeagent.EvCancel, ID: c.ID, Epoch: c.Epoch, Left: c.Left})
}

func (d *Daemon) onAck(a *wire.Ack) {
	d.loop.step(nodeagent.Event{Kind: nodeagent.EvAck, Epoch: a.Epoch, IDs: a.IDs})
}

func (d *Daemon) onHello(h *wire.Hello) { d.loop.post(nodeagent.HelloEvent(h)) }

func (d *Daemon) onRetire(r *wire.Retire) {
	if r.Function != "" {
		d.loop.post(nodeagent.Event{
			Kind: nodeagent.EvRetire, Key: r.Function, Epoch: r.Epoch, Deleted: r.Deleted, Blocked: r.Blocked,
		})
	}
}

func (d *Daemon) onFlush(*wire.Flush) { d.loop.post(nodeagent.Event{Kind: nodeagent.EvFlush}) }

func (d *Daemon) onObjects(m *messaging.Msg) {
	list := make(chan wire.Objects, 1)
	if d.loop.do(func() { list <- d.core.Objects() }) {
		d.conn.Send(m.Reply, new(<-list))
	}
}

func (d *Daemon) onSandboxes(p *wire.SandboxesPull, replyTo string) {
	var list wire.Sandboxes
	if d.loop.do(func() { list = d.core.Sandboxes(time.Now(), p.Function) }) {
		d.conn.Send(replyTo, &list)
	}
}

// onProfile sends a profile of this process, for an operator.
func (d *Daemon) onProfile(p *wire.ProfilePull, replyTo string) {
	d.loop.do(func() {
		d.loop.tasks.Go(func() {
			b, err := profile.Take(d.loop.ctx, p.Kind, p.Seconds)
			d.conn.Send(replyTo, wire.NewQueryReply(&wire.Query{}, b, err))
		})
	})
}

func (d *Daemon) onLogs(p *wire.LogsPull, replyTo string) {
	switch logs := d.boxes.logs; {
	case p.Filter != nil:
		d.conn.Send(replyTo, logs.find(p.Filter, time.Now()))
	case p.ID != "":
		d.conn.Send(replyTo, &wire.Logs{Lines: logs.ofCall(p.Function, p.ID)})
	default:
		d.conn.Send(replyTo, &wire.Logs{Lines: logs.last(p.Function, p.Last)})
	}
}
