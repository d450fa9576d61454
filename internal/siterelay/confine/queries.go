package confine

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/coordinator"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

// maxViewBytes limits the JSON of a site's reply, which takes many times as much memory when it is decoded.
const maxViewBytes = 8 << 20

func statusQuery(_ *Scope, _ *Message, q *wire.Query) bool {
	known := q.Kind == "status" || q.Kind == "replicas" || q.Kind == "forgotten"
	*q = wire.Query{Kind: "status", TakesZip: true}
	return known
}

// status cuts a globald.Status down to the site's zones.
func status(s *Scope, _ *Message, r *wire.QueryReply) bool {
	var view struct {
		Leader      string                   `json:"leader"`
		Zones       []coordinator.ZoneStatus `json:"zones"`
		Shares      []api.Share              `json:"shares"`
		Revision    uint64                   `json:"revision"`
		SiteTenants map[string][]string      `json:"site_tenants"`
	}
	return editView(r, &view, wire.MaxViewBytes, func() {
		view.Zones = slices.DeleteFunc(view.Zones, func(z coordinator.ZoneStatus) bool { return !s.HasZone(z.Name) })
		view.Shares = slices.DeleteFunc(view.Shares, func(row api.Share) bool { return !s.HasZone(row.From) })
		view.SiteTenants = map[string][]string{s.Name: s.Tenants}
	})
}

// editView decodes the JSON of a reply into view, calls edit, and encodes it again. An error passes without data.
func editView(r *wire.QueryReply, view any, maxBytes int, edit func()) bool {
	if r.Code != api.CodeOK {
		r.Data = nil
		return true
	}
	text, err := r.JSON()
	if err != nil || len(text) > maxBytes {
		return false
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if d.Decode(view) != nil {
		return false
	}
	edit()
	text, err = json.Marshal(view)
	*r = *wire.NewQueryReply(&wire.Query{TakesZip: r.Zipped}, text, err)
	return true
}

// queryUp lets a site ask about its own calls and its tenants' models.
func queryUp(s *Scope, m *Message, q *wire.Query) bool {
	first, _, _ := strings.Cut(q.Arg, " ")
	*q = wire.Query{Kind: q.Kind, Arg: q.Arg, TakesZip: q.TakesZip}
	m.Kind = q.Kind
	switch q.Kind {
	case admin.QueryHasCall.Name:
		q.Arg = first + " " + strings.Join(s.Zones, " ")
		return true
	case admin.QueryHeldCalls.Name:
		return s.isOwnZone(first)
	case admin.QueryLiveModels.Name:
		return q.Arg == ""
	}
	return false
}

func viewDown(s *Scope, m *Message, r *wire.QueryReply) bool {
	var models admin.LiveModels
	return m.Kind != admin.QueryLiveModels.Name || editView(r, &models, maxViewBytes, func() {
		if !s.Hosts(models.Tenant) {
			models = admin.LiveModels{}
		}
	})
}

// tenantOf returns the tenant, or "TENANT/...", that a query to a site names. It is empty if there is none. known is
// false for a kind that does not go to a joined site.
func tenantOf(q *wire.Query) (tenant string, known bool) {
	switch q.Kind {
	case "zone", "serving", "drain-zone", "tenants", "model", "llm", "models", "flush", "nodes", "node", "drain",
		"undrain", "modes", "policy", "trial", "start-trial", "stop-trial", "explain", "decisions", "ended", "revision",
		"saved", "known", "held", "profile", "certificates", "problems", "hand-over":
		return "", true
	case "hour", "use", "routes", "sandboxes", "limits", "prewarm", "printers", "schedules", "schedule", "run-schedule",
		"brokers", "sources", "secret", "runs":
		return q.Arg, true
	case "mode":
		return "", !strings.Contains(q.Arg, " ") // see ownsSettings
	case "timeline":
		_, tenant, _ = strings.Cut(q.Arg, " ")
		return tenant, true
	case "activity", "search", "log", "logs", "check-source", "await-source", "skip-source", "skip-backlog",
		"count-letters", "letters", "letter", "letter-payload", "resend-letter", "delete-letter", "queue", "cancel-queue",
		"group":
		var arg struct{ Tenant, Function string }
		err := json.Unmarshal([]byte(q.Arg), &arg)
		if q.Kind == "log" {
			return arg.Function, err == nil
		}
		return arg.Tenant, err == nil
	case "stage":
		var arg admin.StageRequest
		err := wire.Decode([]byte(q.Arg), &arg)
		return cmp.Or(arg.Function, &api.Function{}).Tenant, err == nil
	}
	return "", false
}

func queryDown(s *Scope, m *Message, q *wire.Query) bool {
	tenant, known := tenantOf(q)
	m.Kind, q.Author, q.Signature = q.Kind, "", ""
	return known && (tenant == "" || s.owns(tenant))
}

// viewUp removes from a site's reply what it claims about others.
func viewUp(s *Scope, m *Message, r *wire.QueryReply) bool {
	var view any
	return m.Kind == "profile" || editView(r, &view, maxViewBytes, func() { view = s.prune(view) })
}

// prune returns decoded JSON without the objects that name another tenant. It returns nil if v is such an object.
func (s *Scope) prune(v any) any {
	switch v := v.(type) {
	case []any:
		kept := v[:0]
		for _, element := range v {
			if pruned := s.prune(element); pruned != nil {
				kept = append(kept, pruned)
			}
		}
		return kept
	case map[string]any:
		for key, member := range v {
			text, _ := member.(string)
			namesTenant := strings.EqualFold(key, "tenant") && text != "" ||
				strings.EqualFold(key, "function") && strings.Contains(text, "/")
			if namesTenant && !s.owns(text) {
				return nil
			}
			v[key] = s.prune(member)
			if strings.EqualFold(key, "credentials") { // it could confirm a revocation in the name of a server
				v[key] = nil
			}
		}
	}
	return v
}
