package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// Kind is the type of a Command. The numbers are written to disk: add new ones, but never change one.
type Kind uint8

// The kinds of commands.
const (
	// PutFunction adds Function as the next version of its name. It also sets MaxRunning and Private, if Controls has
	// them. A restore sets Target to the number that the version had, which it gets unless the name had a higher one.
	PutFunction Kind = 1
	// DeleteFunction removes every version of Tenant/Name.
	DeleteFunction Kind = 2
	// PutZone adds or changes Zone.
	PutZone Kind = 3
	// DeleteZone removes zone Name.
	DeleteZone Kind = 4
	// PutTenant adds tenant Tenant.
	PutTenant Kind = 5
	// DeleteTenant removes tenant Tenant, which must have no functions left.
	DeleteTenant Kind = 6
	// PutPool replaces the shared model by Pool. Pool.Parent must be the version in use.
	PutPool Kind = 7
	// RollbackPool brings back the manifest of version Target, as a new version. Pool.Parent must be the version in
	// use.
	RollbackPool Kind = 8
	// PutShares replaces the table of shares with Shares.
	PutShares Kind = 9
	// PutPolicy sets each key of Policy. An empty value removes the key.
	PutPolicy Kind = 10
	// PublishVersion keeps version Target of Tenant/Name until UnpublishVersion, or until the function is deleted. If
	// Target is 0, it means the newest version.
	PublishVersion   Kind = 11
	UnpublishVersion Kind = 12
	// PutAlias adds or changes Alias of Tenant/Name. It publishes the versions that the alias names.
	PutAlias Kind = 13
	// DeleteAlias removes the alias with the name of Alias.
	DeleteAlias Kind = 14
	// SetMaxRunning and SetAsync each copy their part of Controls to Tenant/Name. They are two commands, so that
	// concurrent changes of both parts do not undo each other.
	SetMaxRunning Kind = 15
	SetAsync      Kind = 16
	// SetResource adds or changes Resource, or deletes it if it has no value. A paused schedule or source stays
	// paused, and a source keeps its ID.
	SetResource Kind = 17
	// PauseSchedule pauses the schedule Tenant/Name. ResumeSchedule resumes it with the ticks after the Unix time Target,
	// in ms. They change nothing else, so that they and a concurrent SetResource do not undo each other.
	PauseSchedule  Kind = 18
	ResumeSchedule Kind = 19
	// SetPrivate copies Controls.Private to Tenant/Name.
	SetPrivate Kind = 20
	// Restart increments Controls.Restarts of Tenant/Name.
	Restart Kind = 21
	// SetAccess is SetResource for an account, a token or an issuer. Resource.Rev is the revision that it replaces.
	SetAccess Kind = 22
	// ConfirmPurge says that zone Name has nothing left of Tenant. Target is the api.Account.DeletedMs of the deletion.
	ConfirmPurge Kind = 23
	// RetireZone removes zone Name, and keeps deletions of tenants from waiting for it, until it registers again.
	RetireZone Kind = 24
	// RecordAction adds Records, which has one, to the audit log. It gets its time and its author from Stamp.
	RecordAction Kind = 25
	// RestoreAudit adds those of Records that the audit log lacks. They stay verified only if Stamp is.
	RestoreAudit Kind = 26
	// PauseSource and ResumeSource are PauseSchedule and ResumeSchedule for the source Tenant/Name, without Target.
	PauseSource  Kind = 27
	ResumeSource Kind = 28
	// SetEagerForwarding copies Controls.EagerForwarding to Tenant/Name.
	SetEagerForwarding Kind = 29
	// StepRollout takes Step in the rollout of Tenant/Name.
	StepRollout Kind = 30
	// SetMark copies Marks from Controls to Tenant/Name.
	SetMark Kind = 31
	// FinishRestore raises all further revisions by Target, a Unix time in ms. See restored.go.
	FinishRestore Kind = 32
	// RaiseLimits multiplies the limits on names, versions and bytes by ten, for good. See limits.go.
	RaiseLimits Kind = 33
)

var kinds = [...]string{
	PutFunction: "put-function", DeleteFunction: "delete-function", PutZone: "put-zone", DeleteZone: "delete-zone",
	PutTenant: "put-tenant", DeleteTenant: "delete-tenant", PutPool: "put-pool", RollbackPool: "rollback-pool",
	PutShares: "put-shares", PutPolicy: "put-policy", RecordAction: "record-action", RestoreAudit: "restore-audit",
	PublishVersion: "publish-version", UnpublishVersion: "unpublish-version",
	PutAlias: "put-alias", DeleteAlias: "delete-alias",
	SetMaxRunning: "set-max-running", SetAsync: "set-async", SetResource: "set-resource",
	PauseSchedule: "pause-schedule", ResumeSchedule: "resume-schedule", SetPrivate: "set-private", Restart: "restart",
	SetAccess: "set-access", ConfirmPurge: "confirm-purge", RetireZone: "retire-zone",
	PauseSource: "pause-source", ResumeSource: "resume-source", SetEagerForwarding: "set-eager-forwarding",
	StepRollout: "step-rollout", SetMark: "set-mark", FinishRestore: "finish-restore", RaiseLimits: "raise-limits",
}

func (k Kind) String() string {
	if k >= PutFunction && int(k) < len(kinds) && kinds[k] != "" {
		return kinds[k]
	}
	return fmt.Sprintf("kind(%d)", uint8(k))
}

// Zone is a zone as it was registered.
type Zone struct {
	Name   string   `msgpack:"n" json:"name"`
	Tier   api.Tier `msgpack:"t" json:"tier"`
	Region string   `msgpack:"r" json:"region"`
	// Generation is that of the epochs of a joined site, if it is above 1. A new disk continues above it.
	Generation uint64 `msgpack:"g,omitempty" json:"generation,omitempty"`
}

// Tenant owns functions.
type Tenant struct {
	Name string `msgpack:"n" json:"name"`
}

// Pool is one version of the shared model. Version only grows: a rollback makes a new version too,
// so that a zone always knows which one is newer.
type Pool struct {
	Version uint64 `msgpack:"v" json:"version"`
	// Parent is the version that this one was made from; 0 for the first one.
	Parent uint64 `msgpack:"p" json:"parent"`
	// RollbackOf is the older version that has the same manifest; 0 after a merge.
	RollbackOf uint64 `msgpack:"rb" json:"rollback_of,omitempty"`
	// Digest is the SHA-256 of Manifest in hex.
	Digest   string `msgpack:"d" json:"digest"`
	Manifest []byte `msgpack:"m" json:"-"`
}

// DigestOf returns the digest of a manifest, as Pool.Digest has it.
func DigestOf(manifest []byte) string { return api.SHA256(manifest) }

// Command is one entry of the log: a complete decision. Kind decides which fields are used.
type Command struct {
	Kind Kind `msgpack:"k"`
	// RequestID, if set, makes it safe to retry the command: a retry gets the first result. Each tenant has its own
	// ids. Only the last MaxRequests successful commands are remembered.
	RequestID string            `msgpack:"q,omitempty"`
	Tenant    string            `msgpack:"t,omitempty"`
	Name      string            `msgpack:"n,omitempty"`
	Function  *api.Function     `msgpack:"f,omitempty"`
	Zone      *Zone             `msgpack:"z,omitempty"`
	Pool      *Pool             `msgpack:"p,omitempty"`
	Target    uint64            `msgpack:"g,omitempty"`
	Shares    []api.Share       `msgpack:"s,omitempty"`
	Policy    map[string]string `msgpack:"o,omitempty"`
	Alias     *api.Alias        `msgpack:"a,omitempty"`
	Controls  *api.Controls     `msgpack:"c,omitempty"`
	Resource  *api.Resource     `msgpack:"r,omitempty"`
	Records   []api.AuditRecord `msgpack:"ar,omitempty"`
	// Stamp, unless nil, makes the command leave an audit record.
	Stamp *Stamp `msgpack:"st,omitempty"`
	// If, unless nil, makes PutFunction, DeleteFunction, PutAlias or DeleteAlias conditional.
	If *api.Precondition `msgpack:"if,omitempty"`
	// EagerIfNew makes PutFunction set api.Controls.EagerForwarding if the function does not exist. The leader adds it.
	EagerIfNew bool `msgpack:"en,omitempty"`
	// Marks are the keys of the other controls that PutFunction turns on likewise, or of those that SetMark copies.
	Marks []string `msgpack:"mk,omitempty"`
	// KeepEarlier makes PutFunction keep the version that it displaces. The leader adds it.
	KeepEarlier bool `msgpack:"ke,omitempty"`
	// Plan, unless nil, makes PutFunction start a rollout.
	Plan *api.RolloutPlan `msgpack:"rp,omitempty"`
	Step *api.RolloutStep `msgpack:"rs,omitempty"`
}

func (c Command) String() string {
	switch c.Kind {
	case PutFunction:
		if c.Function != nil {
			return fmt.Sprintf("%v %s", c.Kind, c.Function.ID())
		}
	case SetResource, SetAccess:
		if c.Resource != nil {
			return fmt.Sprintf("%v %s", c.Kind, c.Resource.Key())
		}
	case DeleteFunction, PublishVersion, UnpublishVersion, PutAlias, DeleteAlias, SetMaxRunning, SetAsync, SetMark,
		PauseSchedule, ResumeSchedule, PauseSource, ResumeSource, SetPrivate, Restart, SetEagerForwarding, StepRollout:
		return fmt.Sprintf("%v %s/%s", c.Kind, c.Tenant, c.Name)
	case PutZone:
		if c.Zone != nil {
			return fmt.Sprintf("%v %s", c.Kind, c.Zone.Name)
		}
	case DeleteZone, RetireZone:
		return fmt.Sprintf("%v %s", c.Kind, c.Name)
	case ConfirmPurge:
		return fmt.Sprintf("%v %s in %s", c.Kind, c.Tenant, c.Name)
	case PutTenant, DeleteTenant:
		return fmt.Sprintf("%v %s", c.Kind, c.Tenant)
	case RollbackPool:
		return fmt.Sprintf("%v to %d", c.Kind, c.Target)
	}
	return c.Kind.String()
}

// Validate checks what does not depend on the catalog. The proposer calls it, so that an invalid command costs no
// log entry. Apply calls it again, since all replicas trust the log.
//
// Its rules are part of the log's format. To change one, add a new LogVersion. Otherwise replicas of two releases could
// validate the same entry differently.
func (c *Command) Validate() error {
	if len(c.RequestID) > MaxRequestID {
		return fmt.Errorf("%w: request id of %d bytes: want at most %d",
			api.ErrInvalid, len(c.RequestID), MaxRequestID)
	}
	if err := errors.Join(c.validatePrecondition(), c.validateMarks()); err != nil {
		return err
	}
	switch c.Kind {
	case PutFunction:
		if c.Controls != nil {
			return errors.Join(c.validateFunction(), c.Controls.Validate())
		}
		return c.validateFunction()
	case DeleteFunction, PublishVersion:
		return c.validateName()
	case PutZone:
		return c.validateZone()
	case DeleteZone, RetireZone:
		return api.CheckName("zone", c.Name)
	case ConfirmPurge:
		return errors.Join(api.CheckName("tenant", c.Tenant), api.CheckName("zone", c.Name))
	case PutTenant, DeleteTenant:
		return api.CheckName("tenant", c.Tenant)
	case PutPool:
		return c.validatePool()
	case RollbackPool:
		if c.Pool == nil || c.Target == 0 || c.Target >= c.Pool.Parent {
			return fmt.Errorf("%w: rollback without a parent, or to a version that is not older", api.ErrInvalid)
		}
		return nil
	case PutShares:
		return validateShares(c.Shares)
	case PutPolicy:
		return validatePolicy(c.Policy)
	case RecordAction, RestoreAudit:
		return c.validateRecords()
	case UnpublishVersion:
		if c.Target == 0 {
			return fmt.Errorf("%w: no version", api.ErrInvalid)
		}
		return c.validateName()
	case PutAlias, DeleteAlias:
		if c.Alias == nil {
			return fmt.Errorf("%w: no alias", api.ErrInvalid)
		}
		if c.Kind == PutAlias {
			return errors.Join(c.validateName(), c.Alias.Validate())
		}
		return errors.Join(c.validateName(), api.CheckAlias(c.Alias.Name))
	case StepRollout:
		return errors.Join(c.validateName(), cmp.Or(c.Step, &api.RolloutStep{}).Validate())
	case FinishRestore, RaiseLimits:
		return nil
	case Restart:
		return c.validateName()
	case SetMaxRunning, SetAsync, SetPrivate, SetEagerForwarding, SetMark:
		if c.Controls == nil {
			return fmt.Errorf("%w: no controls", api.ErrInvalid)
		}
		return errors.Join(c.validateName(), c.Controls.Validate())
	case SetResource, SetAccess:
		if c.Resource == nil {
			return fmt.Errorf("%w: no resource", api.ErrInvalid)
		}
		if c.Resource.Kind.IsAccess() != (c.Kind == SetAccess) {
			return fmt.Errorf("%w: %v cannot set a resource of kind %.80q", api.ErrInvalid, c.Kind, c.Resource.Kind)
		}
		return c.Resource.Validate()
	case PauseSchedule, ResumeSchedule:
		return errors.Join(api.CheckName("tenant", c.Tenant), api.CheckResourceName(api.KindSchedule, c.Name))
	case PauseSource, ResumeSource:
		return errors.Join(api.CheckName("tenant", c.Tenant), api.CheckResourceName(api.KindSource, c.Name))
	}
	return fmt.Errorf("%w: %v", api.ErrInvalid, c.Kind)
}

func (c *Command) validateName() error {
	return errors.Join(api.CheckName("tenant", c.Tenant), api.CheckFunction(c.Name))
}

func (c *Command) validateFunction() error {
	if c.Function == nil {
		return fmt.Errorf("%w: no function", api.ErrInvalid)
	}
	if c.Function.Version != 0 {
		return fmt.Errorf("%w: function version %d: versions are assigned, want 0", api.ErrInvalid, c.Function.Version)
	}
	if math.IsNaN(c.Function.Objective.Share) {
		return fmt.Errorf("%w: objective share is not a number", api.ErrInvalid)
	}
	if n := functionBytes(c.Function); n > MaxFunctionBytes {
		return fmt.Errorf("%w: function record of %d bytes: want at most %d", api.ErrTooLarge, n, MaxFunctionBytes)
	}
	if c.Target > maxOffset || (c.Target != 0 && c.Plan != nil) {
		return fmt.Errorf("%w: version number %d: want at most %d, and no rollout", api.ErrInvalid, c.Target, maxOffset)
	}
	if c.Plan != nil {
		return errors.Join(c.Function.Validate(), c.Plan.Validate())
	}
	return c.Function.Validate()
}

func (c *Command) validateZone() error {
	if c.Zone == nil {
		return fmt.Errorf("%w: no zone", api.ErrInvalid)
	}
	if c.Zone.Tier > api.TierEdge || len(c.Zone.Region) > api.MaxNameLen {
		return fmt.Errorf("%w: zone %q: unknown tier or region above %d bytes",
			api.ErrInvalid, c.Zone.Name, api.MaxNameLen)
	}
	return api.CheckName("zone", c.Zone.Name)
}

func (c *Command) validatePool() error {
	if c.Pool == nil || len(c.Pool.Manifest) == 0 {
		return fmt.Errorf("%w: no pool manifest", api.ErrInvalid)
	}
	if len(c.Pool.Manifest) > MaxManifestBytes {
		return fmt.Errorf("%w: manifest of %d bytes: want at most %d",
			api.ErrTooLarge, len(c.Pool.Manifest), MaxManifestBytes)
	}
	if c.Pool.Version != 0 || c.Pool.RollbackOf != 0 {
		return fmt.Errorf("%w: pool version %d: versions are assigned, want 0", api.ErrInvalid, c.Pool.Version)
	}
	if c.Pool.Digest != DigestOf(c.Pool.Manifest) {
		return fmt.Errorf("%w: digest %.16q does not match the manifest", api.ErrInvalid, c.Pool.Digest)
	}
	return nil
}

// validateShares requires sorted rows without duplicates, so that a table has only one encoding.
func validateShares(rows []api.Share) error {
	if len(rows) > api.MaxShares {
		return fmt.Errorf("%w: %d shares: want at most %d", api.ErrTooLarge, len(rows), api.MaxShares)
	}
	sum := 0
	for i, s := range rows {
		if s.Class == "" || len(s.Class) > 2*api.MaxNameLen+1 || s.From == "" || s.To == "" || s.From == s.To ||
			len(s.From) > api.MaxNameLen || len(s.To) > api.MaxNameLen ||
			s.Permille < 1 || s.Permille > api.MaxPermille {
			return fmt.Errorf("%w: share %d: want a class, two different zones and 1-%d permille",
				api.ErrInvalid, i, api.MaxPermille)
		}
		if i > 0 && rows[i-1].Compare(s) >= 0 {
			return fmt.Errorf("%w: share %d: rows out of order or repeated", api.ErrInvalid, i)
		}
		if i == 0 || rows[i-1].Class != s.Class || rows[i-1].From != s.From {
			sum = 0
		}
		if sum += s.Permille; sum > api.MaxPermille {
			return fmt.Errorf("%w: shares of %s from %s above %d permille",
				api.ErrInvalid, s.Class, s.From, api.MaxPermille)
		}
	}
	return nil
}

func validatePolicy(p map[string]string) error {
	if len(p) == 0 || len(p) > MaxPolicyKeys {
		return fmt.Errorf("%w: %d policy settings: want 1-%d", api.ErrInvalid, len(p), MaxPolicyKeys)
	}
	for _, k := range slices.Sorted(maps.Keys(p)) {
		if err := api.CheckName("policy", k); err != nil {
			return err
		}
		if len(p[k]) > MaxPolicyValue {
			return fmt.Errorf("%w: policy %s of %d bytes: want at most %d",
				api.ErrTooLarge, k, len(p[k]), MaxPolicyValue)
		}
	}
	return nil
}

// functionBytes returns the size of a version for the limits. It adds lengths of fields.
// The length of an encoding could differ between releases.
func functionBytes(f *api.Function) int {
	n := 128 + len(f.Tenant) + len(f.Name) + len(f.Runtime) + len(f.Artifact)
	for k, v := range f.Env { // a sum does not depend on the order
		n += len(k) + len(v) + 4
	}
	n += len(f.Needs.Arch) + len(f.Needs.Accelerator)
	for _, t := range f.Needs.Tags {
		n += len(t) + 2
	}
	return n + extraBytes(&f.Extras)
}

// extraBytes is 0 for functions that version 1 has.
func extraBytes(e *api.Extras) int {
	n := len(e.Package) + len(e.Interpreter) + len(e.Handler) + len(e.Network) + len(e.Isolation) +
		len(e.Description) + len(e.Role) + len(e.RuntimeName) + len(e.AffinityFrom) + len(e.EventFormat) + e.KeptBytes()
	if e.Web != nil {
		n += len(e.Web.Command) + 16
	}
	for _, l := range e.Layers {
		n += len(l.Artifact) + len(l.Name) + 16
	}
	lists := [][]string{e.Sites, e.Named, e.Calls, e.Routes, e.EventHeaders}
	if h := e.HTTP; h != nil {
		lists = append(lists, h.Origins, h.Methods, h.Headers, h.Exposed, h.CallerHeaders)
		n += 32
	}
	for _, l := range lists {
		for _, s := range l {
			n += len(s) + 2
		}
	}
	for _, m := range []map[string]string{e.Tags, e.Secrets} {
		for k, v := range m { // a sum does not depend on the order
			n += len(k) + len(v) + 4
		}
	}
	return n
}
