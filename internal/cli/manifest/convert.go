package manifest

import (
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
)

// Stored returns a version of the HTTP API as the catalog has it.
func Stored(f *client.Function) *api.Function {
	extras := f.Extras
	extras.Tags = f.OwnerTags
	return &api.Function{
		Tenant: f.Tenant, Name: f.Name, Version: f.Version, Runtime: f.Runtime, Artifact: f.Artifact,
		ArtifactBytes: f.ArtifactBytes, MemoryMB: f.MemoryMB, Timeout: time.Duration(f.TimeoutMs) * time.Millisecond,
		DelayOff: f.DelayOff, Idempotent: f.Idempotent, Env: f.Env, MinWarm: f.MinWarm, Extras: extras,
		Needs: api.Labels{Arch: f.Arch, Accelerator: f.Accelerator, Tags: f.Tags},
		Objective: api.Objective{
			Deadline: time.Duration(f.ObjectiveDeadlineMs) * time.Millisecond, Share: f.ObjectiveShare,
			PriceWeight: f.PriceWeight, MissWeight: f.MissWeight,
		},
	}
}

// Spec is the inverse of Stored.
func Spec(f *api.Function) client.Function {
	extras := f.Extras
	extras.Tags = nil
	return client.Function{
		Tenant: f.Tenant, Name: f.Name, Version: f.Version, Runtime: f.Runtime, Artifact: f.Artifact,
		ArtifactBytes: f.ArtifactBytes, MemoryMB: f.MemoryMB, TimeoutMs: f.Timeout.Milliseconds(),
		DelayOff: f.DelayOff, Idempotent: f.Idempotent, Env: f.Env, MinWarm: f.MinWarm, Extras: extras, OwnerTags: f.Tags,
		Arch: f.Needs.Arch, Accelerator: f.Needs.Accelerator, Tags: f.Needs.Tags,
		ObjectiveDeadlineMs: f.Objective.Deadline.Milliseconds(), ObjectiveShare: f.Objective.Share,
		PriceWeight: f.Objective.PriceWeight, MissWeight: f.Objective.MissWeight,
	}
}
