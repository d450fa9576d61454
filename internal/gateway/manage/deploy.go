package manage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
	"github.com/rubato-faas/rubato/internal/setting"
)

// deployment is the body of PUT /v1/functions/{name}.
type deployment struct {
	Runtime             api.Runtime       `json:"runtime"`
	Artifact            string            `json:"artifact"`
	MemoryMB            int               `json:"memory_mb"`
	TimeoutMs           int64             `json:"timeout_ms"`
	ObjectiveDeadlineMs int64             `json:"objective_deadline_ms"`
	ObjectiveShare      float64           `json:"objective_share"`
	PriceWeight         float64           `json:"price_weight"`
	MissWeight          float64           `json:"miss_weight"`
	DelayOff            bool              `json:"delay_off"`
	Idempotent          bool              `json:"idempotent"`
	Env                 map[string]string `json:"env"`
	Arch                string            `json:"arch,omitempty"`
	Accelerator         string            `json:"accelerator,omitempty"`
	Tags                []string          `json:"tags,omitempty"`
	MinWarm             int               `json:"min_warm,omitempty"`
	// Extras have the JSON names of package api, except for their tags: that name means labels of nodes here.
	api.Extras
	OwnerTags map[string]string `json:"owner_tags,omitempty"`
	// Secrets replaces that of Extras, to tell an empty object from a missing one.
	Secrets map[string]string `json:"secrets,omitzero"`
	// Rollout is only in requests.
	Rollout *api.RolloutPlan `json:"rollout,omitempty"`
}

// functionView is a function as callers see it.
type functionView struct {
	Name    string `json:"name"`
	Tenant  string `json:"tenant"`
	Version uint64 `json:"version"`
	deployment
	ArtifactBytes int64 `json:"artifact_bytes"`
	// Mode is the function's own policy mode, if an operator has set one.
	Mode string `json:"mode,omitempty"`
	// Controls hold for all versions, so lists of versions do not have them.
	Controls api.Controls `json:"controls,omitzero"`
	// Published is set in lists of versions only.
	Published bool `json:"published,omitempty"`
	// URL is the function URL, and AliasURLs has that of each alias. In lists of versions, only published ones have a
	// URL.
	URL       string            `json:"url,omitempty"`
	AliasURLs map[string]string `json:"alias_urls,omitempty"`
}

func view(f *api.Function) functionView {
	return functionView{
		Name: f.Name, Tenant: f.Tenant, Version: f.Version, ArtifactBytes: f.ArtifactBytes,
		Runtime: f.Runtime, Artifact: f.Artifact, MemoryMB: f.MemoryMB, TimeoutMs: f.Timeout.Milliseconds(),
		ObjectiveDeadlineMs: f.Objective.Deadline.Milliseconds(), ObjectiveShare: f.Objective.Share,
		PriceWeight: f.Objective.PriceWeight, MissWeight: f.Objective.MissWeight,
		DelayOff: f.DelayOff, Idempotent: f.Idempotent, Env: f.Env,
		Arch: f.Needs.Arch, Accelerator: f.Needs.Accelerator, Tags: f.Needs.Tags, MinWarm: f.MinWarm,
		Extras: f.Extras, OwnerTags: f.Tags, Secrets: f.Secrets,
	}
}

func (d *deployment) function(tenant, name string, artifactBytes int64) api.Function {
	extras := d.Extras
	extras.Tags, extras.ModifiedMs = d.OwnerTags, 0 // not that of the version before
	extras.Secrets = maps.Clone(d.Secrets)
	maps.DeleteFunc(extras.Secrets, func(_, secret string) bool { return secret == "" })
	if len(extras.Secrets) == 0 {
		extras.Secrets = nil
	}
	return api.Function{
		Tenant: tenant, Name: name, Runtime: d.Runtime, Artifact: d.Artifact, ArtifactBytes: artifactBytes,
		MemoryMB: d.MemoryMB, Timeout: time.Duration(d.TimeoutMs) * time.Millisecond,
		DelayOff: d.DelayOff, Idempotent: d.Idempotent, Env: d.Env, MinWarm: d.MinWarm,
		Needs: api.Labels{Arch: d.Arch, Accelerator: d.Accelerator, Tags: d.Tags},
		Objective: api.Objective{
			Deadline: time.Duration(d.ObjectiveDeadlineMs) * time.Millisecond, Share: d.ObjectiveShare,
			PriceWeight: d.PriceWeight, MissWeight: d.MissWeight,
		},
		Extras: extras,
	}
}

// Defaults for fields that a deployment omits.
const (
	DefaultMemoryMB  = 128
	defaultTimeoutMs = 30_000
)

// put serves PUT /v1/functions/{name}. The body has all settings that its sender knows; see knownSettings. With
// ?keep=true it has only the fields to change, and its env is added to the function's environment. With ?check=true the
// version is deployed only if it starts. ?max_running=N sets the concurrency limit in the same change.
func (s *Functions) put(r *http.Request, c gateway.Caller) (_ any, err error) {
	p := putRequest{tenant: c.Tenant}
	if p.keep, err = httpio.BoolParam(r, "keep"); err != nil {
		return nil, err
	}
	if p.check, err = checkParam(r); err != nil {
		return nil, err
	}
	if p.limit, err = limitParam(r); err != nil {
		return nil, err
	}
	if p.decided, err = decidedParam(r); err != nil {
		return nil, err
	}
	if p.known, err = knownSettings(r); err != nil {
		return nil, err
	}
	if p.changeRequest, err = readChange(r, c); err != nil {
		return nil, err
	}
	if p.want != nil {
		return s.putOnce(&p)
	}
	return Merge(r.Context(), func() (any, error) { return s.putOnce(&p) })
}

// putRequest is a PUT /v1/functions/{name}.
type putRequest struct {
	*changeRequest
	tenant string
	keep   bool
	check  checkMode
	limit  *int
	plan   *api.RolloutPlan
	known  int // log version of the newest settings that the sender knows
	// decided says whether the owner has chosen a value for the mark anywhere. It is nil if the sender does not say.
	decided *bool
}

// base returns the settings that the body is decoded over, and those of them that its sender cannot know.
func (r *putRequest) base(before *api.Function, keep bool) (d deployment, unknown api.Function) {
	if keep {
		own := before.Clone() // the scheduler shares before, and decode writes to maps and lists
		d = view(&own).deployment
		d.Arch = "" // the new artifact may be for another one
		return d, unknown
	}
	unknown = setting.Newer(before, r.known)
	d = view(&unknown).deployment
	d.MemoryMB, d.TimeoutMs = DefaultMemoryMB, defaultTimeoutMs
	return d, unknown
}

// putOnce deploys on top of the version that this gateway knows.
func (s *Functions) putOnce(r *putRequest) (any, error) {
	before, exists := s.finder.Function(r.tenant + "/" + r.PathValue("name"))
	if before.IsModel() {
		return nil, gateway.RejectModel(&before)
	}
	// This saves a start check. But a request with an idempotency key may be a retry of the rollout's own start.
	if s.finder.Published(before.ID()).Rollout != nil && !r.keyed {
		return nil, api.RolloutInProgress(before.Name)
	}
	precondition, err := r.precondition(before.Version, r.keep || r.known < setting.Newest())
	if err != nil {
		return nil, err
	}
	keep := r.keep && exists
	d, unknown := r.base(&before, keep)
	if err := r.decode(&d); err != nil {
		return nil, err
	}
	if err := r.setPlan(d.Rollout); err != nil {
		return nil, err
	}
	if err := checkKnowsSecrets(&d, &before, keep); err != nil {
		return nil, err
	}
	if d.Runtime == api.RuntimeModel {
		return nil, fmt.Errorf("%w: runtime model: models appear by themselves when an attached server has them",
			api.ErrInvalid)
	}
	size, err := s.checkArtifacts(r.Context(), r.tenant, &d)
	if err != nil {
		return nil, err
	}
	if d.Arch == "" && keep && d.Runtime == before.Runtime { // the artifact does not say, for example a script
		d.Arch = before.Needs.Arch
	}
	if d.TimeoutMs > gateway.MaxDeadlineMs || d.ObjectiveDeadlineMs > gateway.MaxDeadlineMs {
		return nil, fmt.Errorf("%w: timeout_ms and objective_deadline_ms: want at most %d", api.ErrInvalid,
			gateway.MaxDeadlineMs)
	}
	f := d.function(r.tenant, r.PathValue("name"), size)
	if setting.DropUnfit(&f, &unknown); f.SingleServer && len(f.Sites) == 0 {
		f.Sites = []string{s.limits.Home(f.Tenant, s.zones.own)}
		if err := s.zones.checkRuns(f.Sites[0], "--only-zone"); err != nil {
			return nil, err
		}
	}
	markClosing(&before, &f)
	if r.plan != nil && before.IsPublic() && f.Closes() {
		return nil, fmt.Errorf("%w: a rollout would leave %s public in its later waves, and after an abort: turn "+
			"public off with --waves off", api.ErrInvalid, f.Name)
	}
	if err := errors.Join(s.validate(&f), unsupported(&f)); err != nil {
		return nil, err
	}
	if err := s.checkContent(r.Context(), &f); err != nil {
		return nil, err
	}
	var edgeNotice []string
	if !exists {
		if edgeNotice, err = s.checkDecided(r.Context(), &f, r.decided); err != nil {
			return nil, err
		}
	}
	needs, had := f.Requires(), before.Requires()
	needsMore := !exists || !needs.Equal(&had) || f.MemoryMB > before.MemoryMB || !slices.Equal(f.Sites, before.Sites)
	silent, err := s.zones.placeable(r.Context(), s.limits.Placed(&f))
	if err != nil && (needsMore || isNotAllowed(err)) {
		return nil, err
	}
	if !r.keyed { // with an idempotency key, a retry must be the very same command
		f.ModifiedMs = time.Now().UnixMilli()
	}
	out, err := s.commit(r, &f, precondition)
	if err != nil {
		return out, err
	}
	if needsMore && len(silent) > 0 && !r.check.on { // a start check reports its own outcome
		out.Warnings = append(out.Warnings, "it was not checked whether a node can run the function: no reply in time from "+
			strings.Join(silent, ", "))
	}
	out.Warnings = append(out.Warnings, accessWarnings(&before, &f, s.finder.Published(f.ID()))...)
	out.Warnings = append(out.Warnings, concurrencyNotice(&before, &f)...)
	out.Warnings = append(out.Warnings, edgeNotice...)
	return out, nil
}

// concurrencyNotice says when a concurrency may not do what its owner expects. It does so once, when that is set.
func concurrencyNotice(before, f *api.Function) []string {
	losesKeys := func(f *api.Function) bool { return f.Forks() && f.AffinityFrom != "" }
	isLimited := func(f *api.Function) bool { return f.Web != nil && f.Concurrency > 1 && !f.Batching && !f.SingleServer }
	switch {
	case losesKeys(f) && !losesKeys(before):
		return []string{"with --concurrency, any of a Python handler's forked workers takes a call, so each of them " +
			"loads the state of an affinity key. To share that state, deploy a web server instead"}
	case isLimited(f) && f.Concurrency != before.Concurrency:
		return []string{"a server gets fewer calls than --concurrency if they would use more than one core together. " +
			"If it batches its requests, deploy it with --batching"}
	}
	return nil
}

// deployed is the response to PUT /v1/functions/{name}.
type deployed struct {
	Name    string `json:"name"`
	Version uint64 `json:"version"`
	// Checked says whether the version has started before its deployment. It is missing without ?check=true.
	Checked  *bool    `json:"checked,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// commit deploys a valid function; with check only if it starts, or if no zone can test it.
func (s *Functions) commit(r *putRequest, f *api.Function, p *api.Precondition) (out deployed, err error) {
	placed := s.limits.Placed(f)
	ctx, check, skipped := r.Context(), newStartCheck(s.zones, f, placed.Sites, r.check), ""
	check.wave = firstZones(r.plan)
	if r.check.on {
		skipped, err = check.run(ctx)
		out.Checked = new(skipped == "")
	}
	if err == nil && r.plan != nil {
		out.Version, err = s.controller.StartRollout(ctx, *f, r.plan, p, r.id)
	} else if err == nil {
		out.Version, err = s.deployer.DeployIf(ctx, *f, r.limit, p, r.id)
	}
	if err != nil {
		check.abandon(ctx)
		return out, err
	}
	unknown := s.zones.unknownZones(ctx, f.Sites, f.Tenant, s.limits.Of(f.Tenant).Zones)
	out.Name, out.Warnings = f.Name, append(unknown, s.zones.unproxied(ctx, placed)...)
	if skipped != "" {
		out.Warnings = append(out.Warnings, "the new version was not tested: "+skipped)
	} else {
		out.Warnings = append(out.Warnings, check.untested()...)
	}
	return out, nil
}

// Deploy validates a function, checks that a node can run it, and makes it the newest version. f.Version is the
// version that f was made from, or 0 for a new function; if the newest one is another, the error is
// api.ErrPrecondition. Deploy sets it to the new version.
func (s *Functions) Deploy(ctx context.Context, f *api.Function, requestID string) (err error) {
	base := &api.Precondition{Version: f.Version}
	f.Version = 0                          // the coordinator numbers versions
	before, _ := s.finder.Function(f.ID()) // empty for a new function
	markClosing(&before, f)
	if err := s.validate(f); err != nil {
		return err
	}
	if err := s.checkContent(ctx, f); err != nil {
		return err
	}
	silent, err := s.zones.placeable(ctx, s.limits.Placed(f))
	if err != nil {
		return err
	}
	if len(silent) > 0 { // the Lambda API has no warnings
		s.log.Warn("deploying without a check whether a node can run the function", "function", f.ID(), "silent", silent)
	}
	f.Version, err = s.deployer.DeployIf(ctx, *f, nil, base, requestID)
	return err
}

// Validate makes those checks of a new version that do not depend on the cluster. Clients can make them in advance.
func Validate(f *api.Function) error {
	return errors.Join(f.Validate(), api.CheckEnv(f.Env), api.CheckReservedEnv(f.Runtime, f.Env), checkS3(f),
		f.CheckSecretVariables())
}

func (s *Functions) validate(f *api.Function) error {
	if err := Validate(f); err != nil {
		return err
	}
	if err := s.limits.Of(f.Tenant).CheckVersion(f); err != nil { // the coordinators would only after the start check
		return err
	}
	return s.secrets.checkExist(f)
}

// unsupported rejects settings that the catalog can store, but that nothing implements. An owner would rely on them.
func unsupported(f *api.Function) error {
	if f.AtMostOnce {
		return fmt.Errorf("%w: at_most_once: this release does not support the setting", api.ErrInvalid)
	}
	return nil
}
