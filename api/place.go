package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// HubName is the name of the hub where a site name is expected. No site may have it.
const HubName = "hub"

// SiteRole is the part that a site or the hub has in a cluster of regions. It is empty for an edge site, and for a hub
// that runs functions.
type SiteRole string

const (
	// SiteRegion is a trusted site. It has the hub's keys, and exchanges calls with other regions.
	SiteRegion SiteRole = "region"
	// SiteControl is a hub that is only the control plane of regions. It has no nodes.
	SiteControl SiteRole = "control"
)

// Check reports whether a site, or with "" the hub, can have the role.
func (r SiteRole) Check(site string) error {
	if r == "" || r == SiteRegion && site != "" || r == SiteControl && site == "" {
		return nil
	}
	return fmt.Errorf("%w: site_role %q: want %s at a site, %s at the hub, or none", ErrInvalid, clip(string(r)),
		SiteRegion, SiteControl)
}

// MaxCopyBytes limits the inputs that are copied to another site. A call with a larger one runs at that input's site.
// Copies share the results bucket: larger ones would soon evict the results of other callers.
const MaxCopyBytes = 256 << 20

// SplitPlace splits PLACE:KEY, which names an object at any site. A plain KEY has no place.
func SplitPlace(name string) (place, key string) {
	if place, key, named := strings.Cut(name, ":"); named {
		return place, key
	}
	return "", name
}

// CheckInput reports whether s can name an input: KEY or SITE:KEY.
func CheckInput(s string) error {
	place, key := SplitPlace(s)
	if strings.Contains(s, ":") {
		if err := CheckName("site", place); err != nil {
			return fmt.Errorf("object %q: %w", clip(s), err)
		}
	}
	return CheckKey(key)
}

// Place returns the site that has the object, HubName for the hub, or "" for the site of the call.
func (o *Object) Place() string {
	_, name, _ := strings.Cut(o.Key, "/")
	place, _ := SplitPlace(name)
	return place
}

// MovedTo returns the call as it is named at another site, from and to being sites ("" is the hub): data at the
// site that it leaves gets that site's name.
func (i *Invocation) MovedTo(from, to string) *Invocation {
	from, to = cmp.Or(from, HubName), cmp.Or(to, HubName)
	moved := *i
	if from == to {
		return &moved
	}
	if i.PayRef != "" {
		moved.PayPlace = from
	}
	moved.Inputs = slices.Clone(i.Inputs)
	for k := range moved.Inputs {
		o := &moved.Inputs[k]
		tenant, name, _ := strings.Cut(o.Key, "/")
		switch place, key := SplitPlace(name); place {
		case "":
			o.Key = tenant + "/" + from + ":" + name
		case to:
			o.Key = tenant + "/" + key
		}
	}
	return &moved
}

// A successful response can leave something out, such as a site that is offline. If its request has WantWarningsHeader
// with the value "true", it has a WarningHeader with a sentence for each such thing.
const (
	WantWarningsHeader = "X-Want-Warnings"
	WarningHeader      = "X-Warning"
)
