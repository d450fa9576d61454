package gateway

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/hosts"
)

// hostNames maps host names to the functions that they serve, and back. It does not change.
type hostNames struct {
	domain string            // the wildcard domain, or ""
	tenant string            // of names that have none
	custom map[string]target // by host name
	first  map[target]string // the first custom domain of a target in alphabetical order
}

// newHostNames reports all errors in the settings at once.
func newHostNames(cfg Config) (*hostNames, error) {
	n := &hostNames{
		domain: cfg.Domain, tenant: cfg.DomainTenant, custom: map[string]target{}, first: map[target]string{},
	}
	v := api.Validator{Prefix: "gateway: "}
	v.Add(api.CheckName("gateway.domain_tenant", n.tenant))
	if n.domain != "" {
		err := hosts.CheckDomain(n.domain)
		v.Require(err == nil, "domain %v", err)
	}
	for _, host := range slices.Sorted(maps.Keys(cfg.CustomDomains)) {
		err := hosts.CheckDomain(host)
		v.Require(err == nil, "custom_domains %v", err)
		v.Require(!n.inDomain(host), "custom_domains %q: want a name outside the domain %s, whose names belong to "+
			"the functions that they spell", host, n.domain)
		t, err := parseTarget(cfg.CustomDomains[host])
		v.Require(err == nil, "custom_domains %q: want NAME[:QUALIFIER][.TENANT], like shop.acme: %v", host, err)
		t.tenant = cmp.Or(t.tenant, n.tenant)
		n.custom[host], n.first[t] = t, cmp.Or(n.first[t], host)
	}
	return n, v.Err()
}

func (n *hostNames) inDomain(name string) bool { return n.domain != "" && hosts.Below(name, n.domain) }

// has reports whether a header Host is reserved for a function, which need not exist.
func (n *hostNames) has(host string) bool {
	name := hosts.Name(host)
	_, custom := n.custom[name]
	return custom || n.inDomain(name)
}

// target returns what a reserved header Host names.
func (n *hostNames) target(host string) (target, error) {
	name := hosts.Name(host)
	if t, ok := n.custom[name]; ok {
		return t, nil
	}
	t, ok := parseLabel(strings.TrimSuffix(name, "."+n.domain))
	if !ok {
		return t, fmt.Errorf("%w: %.100q is not the host name of a function: want NAME, NAME--TENANT or "+
			"NAME--ALIAS--TENANT before .%s (rubato functions NAME prints the URL)", api.ErrNotFound, name, n.domain)
	}
	t.tenant = cmp.Or(t.tenant, n.tenant)
	return t, nil
}

// shared reports whether a domain includes host names that a tenant must not affect: those of the wildcard domain, or
// custom domains of other tenants.
func (n *hostNames) shared(domain, tenant string) bool {
	includes := func(name string) bool { return name == domain || hosts.Below(name, domain) }
	for host, t := range n.custom {
		if t.tenant != tenant && includes(host) {
			return true
		}
	}
	return n.domain != "" && includes(n.domain)
}

// url returns the best URL of a target: at its custom domain, in the wildcard domain, or else below /function/. Scheme
// and port are those by which r reached the gateway.
func (n *hostNames) url(r *http.Request, t target) string {
	u := url.URL{Scheme: "http", Host: r.Host, Path: syncPrefix + t.String()}
	if r.TLS != nil || r.Header.Get("X-Forwarded-Proto") == "https" {
		u.Scheme = "https"
	}
	if host := cmp.Or(n.first[t], n.wildcardName(t)); host != "" && resolves(host, r.Host) {
		if port := u.Port(); port != "" {
			host = net.JoinHostPort(host, port)
		}
		u.Host, u.Path = host, "/"
	}
	return u.String()
}

// wildcardName returns a target's name in the wildcard domain, or "" if it has none.
func (n *hostNames) wildcardName(t target) string {
	if t.tenant == n.tenant && t.qualifier == "" {
		t.tenant = ""
	}
	if label, ok := t.label(); ok && n.domain != "" {
		return label + "." + n.domain
	}
	return ""
}

// resolves reports whether a name can resolve to the gateway for a caller who has reached it at host. Names below
// localhost resolve to the caller's own machine.
func resolves(name, host string) bool {
	host = hosts.Name(host)
	return !hosts.Below(name, "localhost") || host == "localhost" || host == "127.0.0.1" || host == "::1" ||
		hosts.Below(host, "localhost")
}

// FunctionURL returns the best URL of a function, or with a qualifier that of its version or alias.
func (g *Gateway) FunctionURL(r *http.Request, name, qualifier, tenant string) string {
	return g.urls.names.url(r, target{name, qualifier, tenant})
}
