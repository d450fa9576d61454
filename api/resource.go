package api

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// ResourceKind is the type of a Resource.
type ResourceKind string

// The kinds of resources.
const (
	KindSchedule ResourceKind = "schedule"
	KindSecret   ResourceKind = "secret"
)

// Resource is something that the catalog keeps beside functions. It has the value of its kind, or none after its
// deletion.
type Resource struct {
	Kind   ResourceKind `msgpack:"k" json:"kind"`
	Tenant string       `msgpack:"t" json:"tenant"`
	Name   string       `msgpack:"n" json:"name"`
	// Rev is the catalog's revision of the last change. The catalog assigns it.
	Rev      uint64       `msgpack:"r,omitempty" json:"rev,omitempty"`
	Schedule *Schedule    `msgpack:"sc,omitempty" json:"schedule,omitempty"`
	Secret   *Secret      `msgpack:"se,omitempty" json:"secret,omitempty"`
	Account  *Account     `msgpack:"ac,omitempty" json:"account,omitempty"`
	Token    *Token       `msgpack:"to,omitempty" json:"token,omitempty"`
	Issuer   *Issuer      `msgpack:"is,omitempty" json:"issuer,omitempty"`
	Source   *EventSource `msgpack:"so,omitempty" json:"source,omitempty"`

	Site       *Site       `msgpack:"si,omitempty" json:"site,omitempty"`
	Revocation *Revocation `msgpack:"re,omitempty" json:"revocation,omitempty"`
}

// Schedule calls a function at the times of a cron expression.
type Schedule struct {
	// Cron and TimeZone are parsed by schedulers only: replicas with different parsers must agree on the log.
	Cron     string `msgpack:"c" json:"cron"`
	TimeZone string `msgpack:"tz,omitempty" json:"time_zone,omitempty"`
	// Function is NAME or NAME:QUALIFIER.
	Function string `msgpack:"f" json:"function"`
	Payload  string `msgpack:"p,omitempty" json:"payload,omitempty"`
	// Zone is the zone whose leader fires the schedule.
	Zone string `msgpack:"z" json:"zone"`
	// Overlap lets a tick start although the previous one has not completed.
	Overlap bool `msgpack:"o,omitempty" json:"overlap,omitempty"`
	// RepeatTicks makes the schedule follow a clock that goes back, and so run ticks again instead of waiting.
	RepeatTicks bool `msgpack:"rt,omitempty" json:"repeat_ticks,omitempty"`
	// SinceMs is the Unix time after which ticks are due.
	SinceMs int64 `msgpack:"s,omitempty" json:"since_ms,omitempty"`
	// App is as in Extras.
	App string `msgpack:"a,omitempty" json:"app,omitempty"`
	// Paused stops the ticks. A schedule that is replaced stays paused.
	Paused bool `msgpack:"pd,omitempty" json:"paused,omitempty"`
	// Path makes each call an HTTP request with Payload as its body. It can have a query. An empty Method is POST.
	Path   string `msgpack:"pa,omitempty" json:"path,omitempty"`
	Method string `msgpack:"m,omitempty" json:"method,omitempty"`
}

var (
	scheduleMethods = []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"}
	// schedulePathRE matches a path and a query of RFC 3986, and brackets, which are common in queries.
	schedulePathRE = regexp.MustCompile(`^/([\w.~!$&'()*+,;=:@/?\[\]-]|%[0-9A-Fa-f]{2})*$`)
)

func (s *Schedule) validateRequest(v *Validator) {
	if s.Path == "" {
		v.Require(s.Method == "", "method %q: needs a path", clip(s.Method))
		return
	}
	v.Require(len(s.Path) <= maxSchedulePath, "path of %d bytes: want at most %d", len(s.Path), maxSchedulePath)
	v.Require(schedulePathRE.MatchString(s.Path),
		`path %q: want one like /jobs/cleanup?days=7, with "%%20" for a space and so on`, clip(s.Path))
	v.Require(s.Method == "" || slices.Contains(scheduleMethods, s.Method),
		"method %q: want one of %s", clip(s.Method), strings.Join(scheduleMethods, ", "))
	v.Require(s.Payload == "" || s.Method != "GET" && s.Method != "HEAD",
		"a %s request has no body: remove the payload, or use POST", s.Method)
}

// Secret is an encrypted value. Only schedulers have the key.
type Secret struct {
	Ciphertext []byte `msgpack:"c" json:"ciphertext"`
	// KeyID is the fingerprint of the key.
	KeyID      string `msgpack:"k" json:"key_id"`
	ModifiedMs int64  `msgpack:"m,omitempty" json:"modified_ms,omitempty"`
}

func (s *Secret) clone() *Secret {
	if s == nil {
		return nil
	}
	c := *s
	c.Ciphertext = slices.Clone(s.Ciphertext)
	return &c
}

func (s *Secret) validate(v *Validator) {
	v.Require(len(s.Ciphertext) > 0 && len(s.Ciphertext) <= maxCiphertext && len(s.KeyID) <= MaxNameLen,
		"secret: want a value of at most %d bytes", MaxSecretBytes)
}

// Limits of resources. They are part of the log's format.
const (
	MaxSchedulePayload = 16 << 10
	maxSchedulePath    = 2 << 10
	// MaxSecretBytes limits a secret's value, and MaxSecrets the secrets of one function.
	MaxSecretBytes = 16 << 10
	MaxSecrets     = 16
	maxCiphertext  = MaxSecretBytes + 256
)

// ResourceKey names a resource in the catalog.
func ResourceKey(kind ResourceKind, tenant, name string) string {
	return string(kind) + "/" + tenant + "/" + name
}

// Key returns the resource's ResourceKey.
func (r *Resource) Key() string { return ResourceKey(r.Kind, r.Tenant, r.Name) }

// Deleted reports whether the resource has no value.
func (r *Resource) Deleted() bool { return len(r.values()) == 0 }

// values returns the kinds whose value is set.
func (r *Resource) values() (kinds []ResourceKind) {
	for _, v := range [...]struct {
		kind ResourceKind
		set  bool
	}{
		{KindSchedule, r.Schedule != nil}, {KindSecret, r.Secret != nil}, {KindAccount, r.Account != nil},
		{KindToken, r.Token != nil}, {KindIssuer, r.Issuer != nil}, {KindSource, r.Source != nil},
		{KindSite, r.Site != nil}, {KindRevocation, r.Revocation != nil},
	} {
		if v.set {
			kinds = append(kinds, v.kind)
		}
	}
	return kinds
}

// Clone returns a copy that shares nothing with r.
func (r *Resource) Clone() Resource {
	c := *r
	if r.Schedule != nil {
		c.Schedule = new(*r.Schedule)
	}
	c.Secret, c.Source = r.Secret.clone(), r.Source.clone()
	c.Site, c.Revocation = r.Site.clone(), r.Revocation.clone()
	if r.Account != nil {
		c.Account = new(*r.Account)
		c.Account.Limits.Zones = slices.Clone(r.Account.Limits.Zones)
		c.Account.Purging = slices.Clone(r.Account.Purging)
	}
	if r.Token != nil {
		c.Token = new(*r.Token)
		c.Token.Hash, c.Token.AWS = slices.Clone(r.Token.Hash), r.Token.AWS.clone()
	}
	if r.Issuer != nil {
		c.Issuer = r.Issuer.clone()
	}
	return c
}

// CheckResourceName reports whether s can name a resource. The rules are those of functions, so DB_PASSWORD is a name.
func CheckResourceName(kind ResourceKind, s string) error {
	if CheckFunction(s) != nil {
		return fmt.Errorf("%w: %s %q: want 1-%d letters, digits, '-' and '_', beginning and ending with a letter or "+
			"digit", ErrInvalid, kind, clip(s), MaxNameLen)
	}
	return nil
}

// Validate reports all errors at once.
func (r *Resource) Validate() error {
	deletion := r.Deleted() && (r.Kind == KindSchedule || r.Kind == KindSecret || r.Kind == KindSource)
	if !deletion && !slices.Equal(r.values(), []ResourceKind{r.Kind}) {
		return fmt.Errorf("%w: resource of kind %q: want a schedule, source, secret, tenant, token or issuer, with its "+
			"value", ErrInvalid, clip(string(r.Kind)))
	}
	var v Validator
	if r.Kind.IsFleet() {
		v.Require(r.Tenant == "", "a %s has no tenant", r.Kind)
	} else if r.Kind != KindIssuer {
		v.Add(CheckName("tenant", r.Tenant))
	}
	v.Add(CheckResourceName(r.Kind, r.Name))
	if s := r.Schedule; s != nil {
		v.Add(CheckTarget(s.Function), CheckZonePattern(s.Zone))
		v.Require(s.Cron != "" && len(s.Cron) <= maxText, "cron expression of %d bytes: want 1-%d", len(s.Cron), maxText)
		v.Require(len(s.TimeZone) <= MaxNameLen, "time zone %q: want a name like Europe/Berlin", clip(s.TimeZone))
		v.Require(len(s.Payload) <= MaxSchedulePayload,
			"payload of %d bytes: want at most %d", len(s.Payload), MaxSchedulePayload)
		s.validateRequest(&v)
		if s.App != "" {
			v.Add(CheckName("app", s.App))
		}
	}
	switch {
	case r.Source != nil:
		r.Source.validate(&v)
	case r.Secret != nil:
		r.Secret.validate(&v)
	case r.Account != nil:
		v.Require(r.Name == r.Tenant, "account %q: want the name of its tenant", clip(r.Name))
		r.Account.validate(&v)
	case r.Token != nil:
		r.Token.validate(&v, r.Name)
	case r.Issuer != nil:
		v.Require(r.Tenant == "", "an issuer has no tenant")
		r.Issuer.validate(&v)
	case r.Site != nil:
		r.Site.validate(&v, r.Name)
	case r.Revocation != nil:
		r.Revocation.validate(&v, r.Name)
	}
	return v.Err()
}
