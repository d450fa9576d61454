package zonesched

import (
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// A call that a model server fails runs on another one. Servers also respond with 500 to some invalid requests, so a
// failure counts against a server only if another one then serves the call. Several in a row eject the server for that
// model. An ejection is a preference: the last server of a model keeps its calls.

const (
	// maxServers is on how many servers one call runs. Each may have to load the model for it.
	maxServers = 3
	// ejectAfter is how many failures in a row eject a server.
	ejectAfter = 3
)

// failure is a server that has failed a call. Without blame, it only lacks the call's route.
type failure struct {
	n     *node
	blame bool
}

func (f *function) ejected(now time.Time, n *node) bool { return now.Before(f.outliers[n].until) }

// anyServer reports whether a server in service has the model, and meets a condition.
func (f *function) anyServer(meets func(*node) bool) bool {
	return slices.ContainsFunc(f.on, func(p *profile) bool {
		return slices.ContainsFunc(p.nodes, func(n *node) bool { return n.health.serves() && meets(n) })
	})
}

// avoids reports whether n is ejected for f, and another server is not.
func (f *function) avoids(now time.Time, n *node) bool {
	return f.ejected(now, n) && f.anyServer(func(o *node) bool { return !f.ejected(now, o) })
}

// loadFailed ejects n at once: the model's file may be damaged there, or too large. It reports whether another server
// may do better.
func (f *function) loadFailed(now time.Time, n *node) bool {
	f.setOutlier(n, outlier{failures: ejectAfter, ejection: maxEjection, until: now.Add(maxEjection)})
	return f.avoids(now, n)
}

// objection is a reason not to run a call on a server. Higher ones weigh more.
type objection uint8

const (
	noObjection objection = iota
	isEjected
	hasFailedCall
	hasOtherWeights // embeddings of different weights cannot be compared
	lacksPath
)

func (c *call) objection(now time.Time, n *node) objection {
	switch weights := c.embeddingWeights(n); {
	case c.inv.HTTP != nil && n.spec.server != nil && !n.spec.server.Serves(c.inv.HTTP.Target):
		return lacksPath
	case weights != "" && c.fn.weights != "" && weights != c.fn.weights:
		return hasOtherWeights
	case slices.ContainsFunc(c.failures, func(f failure) bool { return f.n == n }):
		return hasFailedCall
	case c.fn.ejected(now, n):
		return isEjected
	}
	return noObjection
}

// embeddingWeights returns the weights with which n would compute c's embeddings. It is "" if they are not known, and
// for other calls.
func (c *call) embeddingWeights(n *node) string {
	if c.inv.HTTP == nil || c.inv.HTTP.Target != api.PathEmbeddings || n.spec.server == nil {
		return ""
	}
	if m := n.spec.server.Find(c.fn.model); m != nil {
		return m.Weights
	}
	return ""
}

// avoids reports whether c has less of an objection to another server than to n.
func (c *call) avoids(now time.Time, n *node) bool {
	own := c.objection(now, n)
	return own != noObjection && c.fn.anyServer(func(o *node) bool { return c.objection(now, o) < own })
}

// failsOver notes n's response to a model's call, and reports whether the call runs on another server instead.
func (c *call) failsOver(now time.Time, n *node, m *wire.Completion) bool {
	switch status := m.HTTP.Status; {
	case status == 200:
		c.served(now, n)
		return false
	case status == 404, status == 501:
		c.failures = append(c.failures, failure{n, false})
	case status == 429, status >= 500:
		c.failures = append(c.failures, failure{n, true})
	default:
		return false
	}
	return !m.Streams && len(c.failures) < maxServers &&
		c.fn.anyServer(func(o *node) bool { return c.objection(now, o) < hasFailedCall })
}

// served counts c against the servers that have failed it before n has served it.
func (c *call) served(now time.Time, n *node) {
	f := c.fn
	if !f.ejected(now, n) { // otherwise the call may be from before the ejection
		delete(f.outliers, n)
	}
	for _, failed := range c.failures {
		if !failed.blame || failed.n == n || f.ejected(now, failed.n) {
			continue
		}
		o := f.outliers[failed.n]
		o.failures++
		if o.failures >= ejectAfter {
			o.eject(now)
		}
		f.setOutlier(failed.n, o)
	}
}
