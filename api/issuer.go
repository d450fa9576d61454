package api

import (
	"maps"
	"slices"
)

// Issuer is an OpenID Connect provider whose ID tokens the gateways accept.
type Issuer struct {
	// URL and Audience are what the claims iss and aud must be. No other issuer has both.
	URL      string `msgpack:"u" json:"url"`
	Audience string `msgpack:"a" json:"audience"`
	// Rules are checked in order. A token that matches none is rejected.
	Rules []ClaimRule `msgpack:"r,omitempty" json:"rules,omitempty"`
	// AddedMs is the Unix time at which it was added. It tells whether a copy is from before or after a removal.
	AddedMs int64 `msgpack:"t,omitempty" json:"added_ms,omitempty"`
	// RemovedMs is the Unix time of its removal, or 0.
	RemovedMs int64 `msgpack:"x,omitempty" json:"removed_ms,omitempty"`
}

// ClaimRule gives a tenant and a role to the tokens that have all its claims.
type ClaimRule struct {
	// Claims has the value of each claim, in which one "*" stands for any text. A list must contain the value. Dots
	// in a name lead into objects.
	Claims map[string]string `msgpack:"c" json:"claims"`
	Tenant string            `msgpack:"t" json:"tenant"`
	Role   Role              `msgpack:"r" json:"role"`
	// Disabled is set when its tenant is deleted. The rule then rejects the tokens that match it: without it, a later
	// rule could give them another tenant.
	Disabled bool `msgpack:"x,omitempty" json:"disabled,omitempty"`
}

// MaxIssuerBytes limits an issuer with its rules. It is part of the log's format.
const MaxIssuerBytes = 16 << 10

// Bytes returns the size of the issuer for the limits.
func (i *Issuer) Bytes() int {
	n := len(i.URL) + len(i.Audience)
	for _, r := range i.Rules {
		n += 32 + len(r.Tenant)
		for k, v := range r.Claims { // a sum does not depend on the order
			n += len(k) + len(v) + 4
		}
	}
	return n
}

func (i *Issuer) clone() *Issuer {
	c := *i
	c.Rules = slices.Clone(i.Rules)
	for n := range c.Rules {
		c.Rules[n].Claims = maps.Clone(c.Rules[n].Claims)
	}
	return &c
}

func (i *Issuer) validate(v *Validator) {
	v.Require(i.URL != "" && i.Audience != "", "an issuer needs a URL and an audience")
	v.Require(i.Bytes() <= MaxIssuerBytes, "issuer of %d bytes: want at most %d", i.Bytes(), MaxIssuerBytes)
	for n, r := range i.Rules {
		v.Require(len(r.Claims) > 0, "rule %d has no claim, so it would match everybody", n+1)
		v.Add(CheckName("tenant", r.Tenant), r.Role.Validate())
	}
}
