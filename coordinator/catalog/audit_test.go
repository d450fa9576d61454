package catalog

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
)

// stamped applies a command with a verified stamp, whose time is its index.
func (s *script) stamped(author string, cmd Command) Result {
	s.t.Helper()
	cmd, err := cmd.Stamped(int64(s.i+1), author, true)
	if err != nil {
		s.t.Fatal(err)
	}
	return s.do(cmd)
}

// replace returns the command that replaces the current revision of an account, a token or an issuer.
func (s *script) replace(r api.Resource) Command {
	if e := s.c.get(ResourceEntry, r.Key()); e != nil {
		r.Rev = e.Rev
	}
	return Command{Kind: SetAccess, Resource: &r}
}

func (s *script) setAccount(state api.TenantState, limits api.TenantLimits) Result {
	s.t.Helper()
	account := &api.Account{State: state, Limits: limits}
	return s.stamped("op", s.replace(api.Resource{Kind: api.KindAccount, Tenant: "acme", Name: "acme", Account: account}))
}

// audited returns the records of all pages, oldest first.
func audited(t *testing.T, c *Catalog, q AuditRequest) (all []api.AuditRecord) {
	t.Helper()
	for {
		page, err := c.Audit(q)
		if text, _ := json.Marshal(page); err != nil || len(text) > wire.MaxMessageBytes {
			t.Fatalf("a page of %d bytes: %v", len(text), err)
		}
		if all, q.Before = append(all, page.Records...), page.Next; q.Before == "" {
			slices.Reverse(all)
			return all
		}
	}
}

func auditLines(records []api.AuditRecord) (lines []string) {
	for _, r := range records {
		line := fmt.Sprintf("%s %s/%s %d %s", r.Action, r.Tenant, r.Name, r.Version, r.Detail)
		lines = append(lines, strings.TrimSpace(line))
	}
	return lines
}

func TestAuditDescribesChangesWithoutSecrets(t *testing.T) {
	s := newScript(t)
	first, second := function("acme", "f"), function("acme", "f")
	second.MemoryMB, second.Env, second.Description = 256, map[string]string{"A": "hunter2", "B": "2"}, "hunter2"
	of := func(cmd Command) Command {
		cmd.Tenant, cmd.Name = "acme", "f"
		return cmd
	}
	resource := func(r api.Resource) Command {
		r.Tenant, r.Name = "acme", "f"
		return Command{Kind: SetResource, Resource: &r}
	}
	for _, cmd := range []Command{
		{Kind: PutFunction, Function: first}, {Kind: PutFunction, Function: second},
		of(Command{Kind: PutAlias, Alias: &api.Alias{Name: "live", Version: 1}}),
		of(Command{Kind: PutAlias, Alias: &api.Alias{Name: "live", Version: 1, Other: 2, OtherPermille: 105}}),
		of(Command{Kind: SetMaxRunning, Controls: &api.Controls{MaxRunning: new(0)}}),
		of(Command{Kind: SetAsync, Controls: &api.Controls{Async: api.AsyncPolicy{Retries: 2}}}),
		of(Command{Kind: UnpublishVersion, Target: 9}), // it fails
		resource(api.Resource{Kind: api.KindSecret, Secret: &api.Secret{Ciphertext: []byte("hunter2")}}),
		resource(api.Resource{Kind: api.KindSecret}),
		resource(api.Resource{Kind: api.KindSchedule, Schedule: &api.Schedule{
			Cron: "@daily", Function: "f", Zone: "eu", Payload: "hunter2", Path: "/?key=hunter2",
		}}),
		of(Command{Kind: PauseSchedule}), of(Command{Kind: PauseSchedule}), // the second changes nothing
		{Kind: PutPolicy, Policy: map[string]string{"mode-1": "mode eu off", SketchSecret: "hunter2"}},
		of(Command{Kind: DeleteFunction}),
		{Kind: RecordAction, Records: []api.AuditRecord{{Action: "node.drain", Name: "eu/\x1b[2Jn1", Author: "forged"}}},
	} {
		s.stamped("op", cmd)
	}
	s.setAccount(api.TenantActive, api.TenantLimits{MaxRunning: 5})
	s.setAccount(api.TenantActive, api.TenantLimits{MaxRunning: 8, Zones: []string{"eu", "us"}})
	s.setAccount(api.TenantSuspended, api.TenantLimits{MaxRunning: 8, Zones: []string{"eu", "us"}})
	hash := make([]byte, 32)
	for _, revoked := range []int64{0, 1} {
		s.stamped("op", s.replace(api.Resource{Kind: api.KindToken, Tenant: "acme", Name: api.TokenID(hash),
			Token: &api.Token{Label: "ci", Role: api.RoleDeploy, Hash: hash, RevokedMs: revoked}}))
	}
	s.stamped("op", s.replace(api.Resource{Kind: api.KindIssuer, Name: "ci", Issuer: &api.Issuer{
		URL: "https://ci.example", Audience: "rubato",
		Rules: []api.ClaimRule{{Claims: map[string]string{"repo": "shop"}, Tenant: "acme", Role: api.RoleRead}},
	}}))
	want := []string{
		"function.deploy acme/f 1 memory 64, run-timeout 1s, deadline 1s, share 0.9, env A B C",
		"function.deploy acme/f 2 memory 256, env A C, description",
		"alias.set acme/f:live 1 version 1",
		"alias.set acme/f:live 1 version 1 -> version 1 with 10.5 % to version 2",
		"function.limit acme/f 0 max-running none -> 0",
		"function.async acme/f 0 retries 0 -> 2",
		"secret.set acme/f 0",
		"secret.delete acme/f 0",
		"schedule.set acme/f 0 f at @daily (UTC) in zone eu",
		"schedule.pause acme/f 0",
		"policy.set / 0 default -> mode eu off, sketch-secret",
		"function.delete acme/f 0",
		"node.drain /eu/\ufffd[2Jn1 0",
		"tenant.create acme/acme 0 max-running none -> 5",
		"tenant.set acme/acme 0 max-running 5 -> 8, zones none -> eu us",
		"tenant.suspend acme/acme 0",
		"token.create acme/0000000000000000 0 ci, role deploy",
		"token.revoke acme/0000000000000000 0 ci, role deploy",
		"issuer.set /ci 0 https://ci.example, audience rubato; read of acme if repo=shop",
	}
	got := audited(t, s.c, AuditRequest{Limit: 4})
	if diff := cmp.Diff(want, auditLines(got)); diff != "" {
		t.Error(diff)
	}
	for _, r := range got {
		if r.Author != "op" || !r.Verified || r.UnixMs != int64(r.Revision) {
			t.Errorf("%+v lacks its stamp", r)
		}
	}
	recent := audited(t, s.c, AuditRequest{Tenant: "acme", SinceMs: got[11].UnixMs, Limit: 2})
	if diff := cmp.Diff(slices.Concat(want[11:12], want[13:18]), auditLines(recent)); diff != "" {
		t.Error(diff)
	}
}

// A retry has another stamp, or none during an upgrade.
func TestRetriesLeaveOneRecord(t *testing.T) {
	s := newScript(t)
	deploy := Command{Kind: PutFunction, RequestID: "a", Function: function("acme", "f")}
	if first, retry, plain := s.stamped("ci", deploy), s.stamped("ci", deploy), s.ok(deploy); first.Repeated ||
		!retry.Repeated || !plain.Repeated || len(s.c.audit.all) != 1 {
		t.Errorf("results %+v, %+v and %+v, with %d records", first, retry, plain, len(s.c.audit.all))
	}
	deploy.Function = function("acme", "g")
	if r := s.stamped("ci", deploy); r.Code != api.CodeInvalid {
		t.Errorf("another command with the same request ID got %+v", r)
	}
}

func TestAFloodDisplacesOnlyItsTenantsRecords(t *testing.T) {
	s := newScript(t)
	const limit = 40 * minRecordBytes
	s.c.audit.other.limit = limit
	act := func(s *script, tenant string, n int) {
		for range n {
			s.stamped("ci", Command{Kind: RecordAction, Records: []api.AuditRecord{{Tenant: tenant, Action: "a.b"}}})
		}
	}
	count := func(tenant string) int {
		return len(audited(t, s.c, AuditRequest{Tenant: tenant}))
	}
	s.setAccount(api.TenantActive, api.TenantLimits{})
	act(s, "calm", 10)
	act(s, "acme", 100)
	all := audited(t, s.c, AuditRequest{})
	if count("calm") != 10 || count("acme") != 28+1 || len(all) != 39 || all[0].Action != "tenant.create" ||
		all[38].Revision != s.i {
		t.Errorf("kept %q", auditLines(all))
	}

	// A replica that starts from a snapshot evicts the same records, also among tenants of equal size.
	var snapshot bytes.Buffer
	if _, err := s.c.Snapshot().WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	restored, err := Restore(&snapshot)
	if err != nil {
		t.Fatal(err)
	}
	restored.audit.other.limit = limit
	for _, replica := range []*script{{t: t, c: restored, i: s.i}, s} {
		for i := range 200 {
			act(replica, fmt.Sprintf("t%03d", i*i%97), 1)
		}
	}
	if diff := cmp.Diff(audited(t, s.c, AuditRequest{}), audited(t, restored, AuditRequest{})); diff != "" {
		t.Error(diff)
	}
	if b := &s.c.audit.other; b.bytes > limit || len(b.byTenant) > 40 || count("acme") != 1 {
		t.Errorf("%d bytes of %d tenants, and acme has %d records", b.bytes, len(b.byTenant), count("acme"))
	}
}

func TestANewTenantDoesNotSeeItsPredecessor(t *testing.T) {
	s := newScript(t)
	s.stamped("ci", Command{Kind: PutFunction, Function: function("acme", "f")})
	s.ok(Command{Kind: DeleteFunction, Tenant: "acme", Name: "f"})
	for _, state := range []api.TenantState{api.TenantDeleting, api.TenantDeleted, api.TenantActive} {
		s.setAccount(state, api.TenantLimits{})
	}
	q := AuditRequest{Tenant: "acme"}
	if got := auditLines(audited(t, s.c, q)); !slices.Equal(got, []string{"tenant.create acme/acme 0"}) {
		t.Errorf("the tenant sees %q", got)
	}
	if got := audited(t, s.c, AuditRequest{Operator: true}); len(got) != 4 || !got[0].Former || got[3].Former {
		t.Errorf("an operator sees %+v", got)
	}
}

func TestRestoredRecordsAreMerged(t *testing.T) {
	var saved []api.AuditRecord
	for i := range 300 { // JSON needs six bytes for each "<"
		saved = append(saved, api.AuditRecord{
			UnixMs: int64(i), Revision: 7, Verified: true, Action: "token.create", Detail: strings.Repeat("<", maxAuditDetail),
		})
	}
	s := newScript(t)
	s.stamped("restore", Command{Kind: PutFunction, Function: function("acme", "f")})
	for _, batch := range slices.Concat(AuditBatches(saved), AuditBatches(saved[:5])) {
		s.stamped("restore", Command{Kind: RestoreAudit, Records: batch})
	}
	got := audited(t, s.c, AuditRequest{})
	if len(got) != 301 || got[2].Action != "function.deploy" || !slices.Equal(slices.Delete(got, 2, 3), saved) {
		t.Errorf("%d records", len(got))
	}

	// An unsigned sender can neither vouch for a record, nor take the place of a later one.
	forged := api.AuditRecord{UnixMs: 999, Revision: s.i + 2, Verified: true, Action: "token.create"}
	s.ok(Command{Kind: RestoreAudit, Records: []api.AuditRecord{forged}, Stamp: &Stamp{}})
	s.ok(Command{Kind: Restart, Tenant: "acme", Name: "f", Stamp: &Stamp{UnixMs: 999}})
	got = audited(t, s.c, AuditRequest{SinceMs: 999})
	if len(got) != 2 || got[0].Verified || got[1].Action != "function.restart" {
		t.Errorf("got %+v", got)
	}
}
