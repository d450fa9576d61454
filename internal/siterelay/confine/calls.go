package confine

import (
	"regexp"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// callID matches the IDs of calls. They become parts of subjects and keys.
var callID = regexp.MustCompile(`^[\w-]{1,64}$`)

// maxGrantMs limits the validity of a site's grant, so that none outlasts a revocation for long.
const maxGrantMs = 10_000

// allowsCall checks what calls in both directions must have.
func (s *Scope) allowsCall(m *Message, c *api.Invocation) bool {
	m.Tenant, m.ID = c.Tenant, c.ID
	hasTenant := s.Hosts(c.Tenant)
	hasModel := c.ModelOwner == "" || s.Hosts(c.ModelOwner)
	return s.maySend(m, c.Forwarded) && hasTenant && hasModel && callID.MatchString(c.ID)
}

func callUp(s *Scope, m *Message, v *wire.Invoke) bool {
	c := &v.Call
	c.Exempt = false
	c.Group = nil       // a group lives in one zone
	if c.Keyed != nil { // otherwise it could name the result of another tenant
		c.Keyed.Key, c.Keyed.Tenant = api.NewKeyed(c).Key, c.Tenant
	}
	for _, input := range c.Inputs {
		tenant, name, _, err := input.Split()
		place := input.Place()
		ofTenant := err == nil && tenant == c.Tenant && api.CheckInput(name) == nil
		reachable := place == "" || place == s.Name || s.trusts(place)
		if !ofTenant || !reachable {
			return false
		}
	}
	ownBody := c.PayPlace == s.Name && strings.HasPrefix(c.PayRef, objectstore.BodyKey(c.Tenant, ""))
	inlineBody := c.PayRef == "" && c.PayPlace == ""
	if !ownBody && !inlineBody {
		return false
	}
	return s.allowsCall(m, c)
}

func callDown(s *Scope, m *Message, v *wire.Invoke) bool {
	c := &v.Call
	if c.Keyed != nil {
		c.Keyed.Proof = s.Prove("kept", c.Forwarded, c.Keyed.Tenant, c.Keyed.Key)
	}
	return s.allowsCall(m, c)
}

func responseDown(s *Scope, m *Message, r *wire.Response) bool {
	if r.Streams || r.Exchange {
		r.StreamProof = s.Prove("stream", m.receiver(), r.ID)
	}
	return s.Hosts(m.Tenant)
}

func responseUp(s *Scope, m *Message, r *wire.Response) bool {
	r.ID, r.Timing.Zone = m.ID, m.receiver()
	return s.allowsResult(m.Tenant, r)
}

// allowsResult checks a site's response. Its receiver copies ResultRef from the site that it names, to the same key.
func (s *Scope) allowsResult(tenant string, r *wire.Response) bool {
	r.Timing.Site = s.Name
	r.Proofs = nil
	name, own := strings.CutPrefix(r.ResultRef, objectstore.BodyKey(tenant, ""))
	ownResult := own && strings.Contains(name, "/result-")
	validResult := r.ResultRef == "" || ownResult
	return s.Hosts(tenant) && s.isOwnZone(r.Timing.Zone) && validResult
}

func keptUp(s *Scope, m *Message, k *wire.Kept) bool {
	return k.Call != nil && k.Response != nil && s.allowsResult(k.Call.Tenant, k.Response) &&
		s.Proves(k.Call.Proof, "kept", m.receiver(), k.Call.Tenant, k.Call.Key)
}

func keptDown(s *Scope, _ *Message, k *wire.Kept) bool {
	return k.Call != nil && s.Hosts(k.Call.Tenant)
}

func pullUp(s *Scope, m *Message, p *wire.Pull) bool {
	return s.Proves(p.Proof, "stream", m.receiver(), p.ID)
}

func cancelUp(s *Scope, _ *Message, c *wire.Cancel) bool {
	c.From = strings.Join(s.Zones, " ")
	return true
}

func grant(s *Scope, m *Message, g *wire.Grant) bool {
	if !s.Hosts(s.ModelTenant) {
		g.Models = nil
	}
	g.HomeKinds = nil // a site has no siblings
	if m.FromSite {
		g.Site, g.SiteRole, g.Joined, g.Tenants = s.Name, "", true, s.Tenants
		g.TTLMs = min(g.TTLMs, maxGrantMs)
	}
	return s.maySend(m, g.From)
}

func ping(s *Scope, m *Message, p *wire.Ping) bool { return s.maySend(m, p.From) }

func receipt(s *Scope, m *Message, r *wire.Receipt) bool { return s.maySend(m, r.From) }
