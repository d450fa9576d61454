package idtoken

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/rubato-faas/rubato/api"
)

// maxText limits an issuer's URL and audience, and the name and value of a claim in a rule.
const maxText = 512

// CheckIssuer checks what api.Resource.Validate does not: the URL, and the patterns of rules.
func CheckIssuer(i *api.Issuer) error {
	var v api.Validator
	_, err := parseURL(i.URL)
	v.Add(err)
	v.Require(isText(i.Audience), "audience %.80q: want 1-%d bytes of printable text", i.Audience, maxText)
	v.Require(len(i.Rules) > 0, "an issuer needs a rule, or it accepts no token")
	for n, rule := range i.Rules {
		for _, name := range slices.Sorted(maps.Keys(rule.Claims)) {
			pattern := rule.Claims[name]
			v.Require(isText(name) && isText(pattern), "rule %d, claim %.80q: want a name and a value of 1-%d bytes of "+
				"printable text", n+1, name, maxText)
			v.Require(pattern != "*" && strings.Count(pattern, "*") <= 1,
				`rule %d, claim %.80q: want a value with at most one "*", and more than that`, n+1, name)
		}
	}
	return v.Err()
}

func isText(s string) bool {
	return s != "" && len(s) <= maxText && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
}

// parseURL reads the URL of an issuer.
func parseURL(s string) (*url.URL, error) {
	u, err := url.Parse(s)
	if err != nil || !isText(s) || u.Hostname() == "" || strings.ContainsAny(s, "?#@ ") ||
		u.Scheme != "https" && (u.Scheme != "http" || !isLoopback(u)) {
		return nil, fmt.Errorf("%w: the issuer's URL: want one like https://login.example.org, without user and query; "+
			"http is only for loopback", api.ErrInvalid)
	}
	return u, nil
}

func isLoopback(u *url.URL) bool {
	addr, err := netip.ParseAddr(u.Hostname())
	return err == nil && addr.IsLoopback() || strings.EqualFold(u.Hostname(), "localhost")
}

// claims are the payload of a token.
type claims map[string]any

func parseClaims(payload []byte) (c claims, err error) {
	d := json.NewDecoder(bytes.NewReader(payload))
	d.UseNumber() // IDs can be too large for a float64
	err = d.Decode(&c)
	for _, name := range []string{"email_verified", entraVerified} {
		if verified, ok := c[name]; ok && !isTrue(fmt.Sprint(verified)) {
			delete(c, "email") // its user may have typed any address
		}
	}
	return c, err
}

// entraVerified is the optional claim that Microsoft Entra sends in place of email_verified.
const entraVerified = "xms_edov"

// isTrue reads a boolean claim. Some issuers send those as strings.
func isTrue(text string) bool { return text == "true" || text == "1" }

// firstMatch returns the first rule that the claims match, or nil.
func (c claims) firstMatch(issuer *api.Issuer) *api.ClaimRule {
	rules := issuer.Rules
	for i := range rules {
		all := len(rules[i].Claims) > 0
		for name, pattern := range rules[i].Claims {
			all = all && matches(pattern, c.find(name))
		}
		if all && !admitsAnybody(issuer.URL, &rules[i]) {
			return &rules[i]
		}
	}
	return nil
}

// find returns a claim, or nil. A dot is a part of a name, or else it leads into an object: kubernetes.io.namespace.
func (c claims) find(name string) any {
	if value, ok := c[name]; ok {
		return value
	}
	for i, r := range name {
		if r != '.' {
			continue
		}
		if object, ok := c[name[:i]].(map[string]any); ok {
			return claims(object).find(name[i+1:])
		}
	}
	return nil
}

func matches(pattern string, value any) bool {
	switch value := value.(type) {
	case []any:
		return slices.ContainsFunc(value, func(item any) bool { return matches(pattern, item) })
	case string, bool, json.Number:
		text := fmt.Sprint(value)
		prefix, suffix, wildcard := strings.Cut(pattern, "*")
		rest, ok := strings.CutPrefix(text, prefix)
		return text == pattern || wildcard && ok && strings.HasSuffix(rest, suffix)
	}
	return false
}
