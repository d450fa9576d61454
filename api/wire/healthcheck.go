package wire

import (
	"time"

	"github.com/rubato-faas/rubato/api"
)

// Limits of a health check. Nodes send one with each heartbeat, so it must be small.
const (
	MaxRemarks = 8
	MaxRemark  = 300 // bytes of each text of a Remark, and of a version
)

// HealthCheck is the result of a daemon's self-check. "rubato doctor" collects it.
type HealthCheck struct {
	Version string `msgpack:"v" json:"version"`
	// UnixMs is the sender's clock. The receiver turns it into AheadMs.
	UnixMs int64 `msgpack:"t" json:"-"`
	// AheadMs is the sender's clock minus the receiver's. It includes the time until the message is read, which makes it
	// smaller. For nodes, schedulers subtract any unusual part of that delay.
	AheadMs int64    `msgpack:"-" json:"ahead_ms"`
	Remarks []Remark `msgpack:"r,omitempty" json:"remarks,omitempty"`
	// LogVersion is the newest version of the replicated log that a coordinator reads.
	LogVersion int `msgpack:"lv,omitempty" json:"log_version,omitempty"`
	// HubKeys are the fingerprints of a coordinator's hub keys. HubKeyError says why it cannot read their file.
	HubKeys     []string `msgpack:"hk,omitempty" json:"hub_keys,omitempty"`
	HubKeyError string   `msgpack:"he,omitempty" json:"hub_key_error,omitempty"`
	// LimitsNames: a coordinator has the setting names_per_function.
	LimitsNames bool `msgpack:"ln,omitempty" json:"limits_names,omitempty"`
	// Ephemeral: the node is one of a pool, which replaces it under another name when it fails.
	Ephemeral bool `msgpack:"ep,omitempty" json:"ephemeral,omitempty"`
	// Credentials are nil unless the daemon is a part of "rubato site".
	Credentials *api.Credentials `msgpack:"cr,omitempty" json:"credentials,omitempty"`
	// DiskFailed: the disk with the daemon's state hangs, is read-only, or has I/O errors.
	DiskFailed bool `msgpack:"df,omitempty" json:"-"`
}

// MarkDiskFailed sets DiskFailed, and adds its remark.
func (c *HealthCheck) MarkDiskFailed() {
	c.DiskFailed = true
	c.Remarks = append([]Remark{{
		Urgent: true, Problem: "its disk hangs, is read-only, or fails writes",
		Fix: "Check the machine's kernel log, and repair or replace the disk.",
	}}, c.Remarks...)
}

// Remark is a problem that a daemon has found on its machine or in its configuration.
type Remark struct {
	// Urgent: something fails already, or will within days.
	Urgent bool `msgpack:"u,omitempty" json:"urgent,omitempty"`
	// Advice: nothing is wrong, but a setting would improve on a default.
	Advice  bool   `msgpack:"a,omitempty" json:"advice,omitempty"`
	Problem string `msgpack:"p" json:"problem"`
	Fix     string `msgpack:"f" json:"fix"`
}

// Received applies the limits to c, which has just arrived, and compares its clock. nil stays nil.
func (c *HealthCheck) Received(now time.Time) *HealthCheck {
	if c == nil {
		return nil
	}
	c.AheadMs = c.UnixMs - now.UnixMilli()
	c.Limit()
	return c
}

// Limit cuts off what is beyond the limits.
func (c *HealthCheck) Limit() {
	c.Version = c.Version[:min(len(c.Version), MaxRemark)]
	c.Remarks = c.Remarks[:min(len(c.Remarks), MaxRemarks)]
	c.HubKeyError = c.HubKeyError[:min(len(c.HubKeyError), MaxRemark)]
	c.HubKeys = c.HubKeys[:min(len(c.HubKeys), MaxRemarks)]
	for i, id := range c.HubKeys {
		c.HubKeys[i] = id[:min(len(id), MaxRemark)]
	}
	for i := range c.Remarks {
		r := &c.Remarks[i]
		r.Problem, r.Fix = r.Problem[:min(len(r.Problem), MaxRemark)], r.Fix[:min(len(r.Fix), MaxRemark)]
	}
}

// These remarks are about a zone that has a link, but does not follow the catalog. Both ends of the link report them.
var (
	DivergedRemark = Remark{
		Urgent: true, Problem: "may miss deployments and revocations, since the coordinators were restored",
		Fix: `For joined sites, run "rubato restore --finish". Restart all other schedulers.`,
	}
	StalledRemark = Remark{
		Urgent: true, Problem: "has a link, but has applied no deployments or revocations for ten minutes",
		Fix: "Check the log and the disk of its leader.",
	}
)
