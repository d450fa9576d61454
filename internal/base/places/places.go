// Package places says what follows from the kind of a place: whether it is trusted, and which others it reaches. A
// place is the hub or a site, with its own NATS and etcd servers. Settings and messages describe one by up to three
// fields, and this package is the only one that interprets them. docs/concepts/places.md compares the kinds. A Place
// is an immutable value.
package places

import (
	"cmp"

	"github.com/rubato-faas/rubato/api"
)

// Kind is one of the five kinds of places.
type Kind uint8

const (
	// Hub has the coordinators, and zones that run functions.
	Hub Kind = iota
	// ControlPlane is a hub without nodes.
	ControlPlane
	// Region is a site with all keys of the cluster.
	Region
	// JoinedSite is an edge site with its own keys, which gets only some tenants.
	JoinedSite
	// UnconfinedSite is an edge site whose NATS users can read and change the functions of all tenants.
	UnconfinedSite
)

// Place is the hub or a site. The zero value is a hub that runs functions.
type Place struct {
	site string
	kind Kind
}

// New derives a place from its settings. The hub is "" or api.HubName. Where the settings contradict each other, or a
// role is not known, the kind is the less trusted one.
func New(site string, role api.SiteRole, joined bool) Place {
	isHub := site == "" || site == api.HubName
	switch {
	case joined:
		return Place{site, JoinedSite}
	case isHub && role == api.SiteControl:
		return Place{kind: ControlPlane}
	case isHub:
		return Place{kind: Hub}
	case role == api.SiteRegion:
		return Place{site, Region}
	}
	return Place{site, UnconfinedSite}
}

// Of returns the place of a zone.
func Of(d *api.Digest) Place { return New(d.Site, d.SiteRole, d.Joined) }

// Kind returns the kind of the place.
func (p Place) Kind() Kind { return p.kind }

// Site returns the name that settings and messages use, which is "" for the hub.
func (p Place) Site() string { return p.site }

// Name returns the name that users and the keys of objects use, which is api.HubName for the hub.
func (p Place) Name() string { return cmp.Or(p.site, api.HubName) }

// String names the place in a sentence.
func (p Place) String() string {
	switch {
	case p.IsHub():
		return "the hub"
	case p.IsRegion():
		return "region " + p.site
	}
	return "site " + p.site
}

// Is reports whether both are the same place.
func (p Place) Is(other Place) bool { return p.site == other.site }

// IsHub reports whether the place has the coordinators, with or without nodes.
func (p Place) IsHub() bool { return p.kind == Hub || p.kind == ControlPlane }

// IsRegion reports whether the place is a region.
func (p Place) IsRegion() bool { return p.kind == Region }

// Trusted reports whether the place has the hub key and the key for secrets, and reads the objects of all places. The
// places that are not trusted are the edge sites.
func (p Place) Trusted() bool { return p.IsHub() || p.IsRegion() }

// Confined reports whether the hub's relay checks all that the place sends and receives.
func (p Place) Confined() bool { return p.kind == JoinedSite }

// RunsFunctions reports whether the place can have nodes.
func (p Place) RunsFunctions() bool { return p.kind != ControlPlane }

// Reaches reports whether calls and objects can move between two places. Two edge sites never reach each other.
func (p Place) Reaches(other Place) bool { return p.Is(other) || p.Trusted() || other.Trusted() }
