package idtoken

import (
	"context"
	"crypto"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"

	"github.com/rubato-faas/rubato/api"
)

// oidc.RemoteKeySet is not used: it fetches after each wrong signature, which anyone can send, and never drops a key
// that the issuer has withdrawn.

const (
	// keysRefreshInterval is the age at which keys are fetched again. If that fails, they stay in use until keysMaxAge.
	keysRefreshInterval = 10 * time.Minute
	keysMaxAge          = 24 * time.Hour
	// fetchInterval is the least time between two fetches from an issuer, and staleFetchInterval that while the keys in
	// memory are still usable.
	fetchInterval      = 10 * time.Second
	staleFetchInterval = time.Minute
	fetchTimeout       = 5 * time.Second
	// maxDocumentBytes and maxKeys limit what an issuer publishes. With more, the fetch fails.
	maxDocumentBytes = 1 << 20
	maxKeys          = 100
)

// algorithms are those with public keys.
var algorithms = []string{
	oidc.RS256, oidc.RS384, oidc.RS512, oidc.PS256, oidc.PS384, oidc.PS512,
	oidc.ES256, oidc.ES384, oidc.ES512, oidc.EdDSA,
}

// keySet has the keys of one URL.
type keySet struct {
	fetching chan struct{} // has a value during a fetch
	state    atomic.Pointer[keyState]
}

// keyState is immutable.
type keyState struct {
	keys               []jose.JSONWebKey
	warnings           []string  // of signingKeys
	fetched, attempted time.Time // when the last successful fetch, and the last of all, completed
}

// find returns the usable keys with an ID, or all for a token that names none.
func (s *keyState) find(id string) (keys []crypto.PublicKey) {
	if time.Since(s.fetched) >= keysMaxAge {
		return nil
	}
	for _, k := range s.keys {
		if id == "" || k.KeyID == id {
			keys = append(keys, k.Key)
		}
	}
	return keys
}

// keysFor returns the keys that can have signed a token.
func (v *Verifier) keysFor(ctx context.Context, issuer *api.Resource, token string) ([]crypto.PublicKey, error) {
	id, err := keyID(token)
	if err != nil {
		return nil, err
	}
	set := v.keySet(issuer.Issuer.URL)
	s := set.state.Load()
	switch usable := len(s.find(id)) > 0; {
	case usable && time.Since(s.fetched) >= keysRefreshInterval && time.Since(s.attempted) >= staleFetchInterval:
		select {
		case set.fetching <- struct{}{}:
			v.refresh(ctx, issuer, set, s)
		default: // only one request waits
		}
	case !usable && time.Since(s.attempted) >= fetchInterval:
		select {
		case set.fetching <- struct{}{}:
			v.refresh(ctx, issuer, set, s)
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: the keys of issuer %s have not arrived yet", api.ErrUnavailable, issuer.Name)
		}
	}
	s = set.state.Load()
	if keys := s.find(id); len(keys) > 0 {
		return keys, nil
	}
	if !s.fetched.Equal(s.attempted) {
		return nil, fmt.Errorf("%w: this gateway cannot fetch the keys of issuer %s; its log has the reason",
			api.ErrUnavailable, issuer.Name)
	}
	if len(s.warnings) > 0 {
		return nil, fmt.Errorf("the issuer has no key %.100q that is usable; this gateway's log has the reason", id)
	}
	return nil, fmt.Errorf("the issuer has no key %.100q", id)
}

// keyID returns the ID of the key that a token names, or "".
func keyID(token string) (string, error) {
	allowed := make([]jose.SignatureAlgorithm, len(algorithms))
	for i, name := range algorithms {
		allowed[i] = jose.SignatureAlgorithm(name)
	}
	signed, err := jose.ParseSignedCompact(token, allowed)
	if err != nil {
		return "", fmt.Errorf("want a JWT that is signed with one of %s", strings.Join(algorithms, ", "))
	}
	return signed.Signatures[0].Header.KeyID, nil
}

func (v *Verifier) keySet(url string) *keySet {
	if set, ok := v.keySets.Get(url); ok {
		return set
	}
	set := &keySet{fetching: make(chan struct{}, 1)}
	set.state.Store(&keyState{})
	if other, ok, _ := v.keySets.PeekOrAdd(url, set); ok {
		return other
	}
	return set
}

// refresh fetches keys, unless another request has tried since the state seen. It releases set.fetching.
func (v *Verifier) refresh(ctx context.Context, issuer *api.Resource, set *keySet, seen *keyState) {
	defer func() { <-set.fetching }()
	if set.state.Load() != seen {
		return
	}
	published, err := v.fetch(context.WithoutCancel(ctx), issuer.Issuer.URL) // other requests wait for the result, too
	next := *seen
	if next.attempted = time.Now(); err == nil {
		next.keys, next.warnings = signingKeys(published)
		next.fetched = next.attempted
	} else {
		v.log.Warn("cannot fetch the keys of an OIDC issuer", "issuer", issuer.Name, "err", err)
	}
	for _, warning := range next.warnings {
		if !slices.Contains(seen.warnings, warning) {
			v.log.Warn("cannot use a key of an OIDC issuer", "issuer", issuer.Name, "err", warning)
		}
	}
	set.state.Store(&next)
}

// Probe returns why the keys of an issuer cannot be fetched or used. The reasons are only for operators.
func (v *Verifier) Probe(ctx context.Context, url string) (warnings []string) {
	published, err := v.fetch(ctx, url)
	if err != nil {
		return []string{fmt.Sprintf("this gateway cannot fetch the issuer's keys: %v", err)}
	}
	_, warnings = signingKeys(published)
	return warnings
}

// fetch reads an issuer's discovery document, and then its keys.
func (v *Verifier) fetch(ctx context.Context, url string) (keys []json.RawMessage, err error) {
	defer func() {
		if err != nil { // it can quote a whole response
			err = fmt.Errorf("%.300s", strings.Join(strings.FieldsFunc(err.Error(), isSpaceOrControl), " "))
		}
	}()
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	issuer, err := parseURL(url)
	if err != nil {
		return nil, err
	}
	client := &http.Client{
		Transport:     guard{v.transport, isLoopback(issuer)},
		CheckRedirect: func(*http.Request, []*http.Request) error { return errors.New("redirects are not followed") },
	}
	provider, err := oidc.NewProvider(oidc.ClientContext(ctx, client), url)
	if err != nil {
		return nil, err
	}
	var document struct {
		Keys string `json:"jwks_uri"`
	}
	if err := provider.Claims(&document); err != nil {
		return nil, err
	}
	return fetchKeys(ctx, client, document.Keys)
}

func isSpaceOrControl(r rune) bool { return r <= ' ' || r >= 0x7f && r <= 0x9f }

func fetchKeys(ctx context.Context, client *http.Client, url string) ([]json.RawMessage, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", url, resp.Status)
	}
	var set struct{ Keys []json.RawMessage }
	if err := json.NewDecoder(resp.Body).Decode(&set); err != nil {
		return nil, fmt.Errorf("%s: %w", url, err)
	}
	if len(set.Keys) > maxKeys {
		return nil, fmt.Errorf("%s has %d keys: want at most %d", url, len(set.Keys), maxKeys)
	}
	return set.Keys, nil // also none: the issuer may have withdrawn them all
}

// guard allows only HTTPS, and loopback only for an issuer on loopback. It limits the size of responses.
type guard struct {
	next     http.RoundTripper
	loopback bool
}

func (g guard) RoundTrip(r *http.Request) (*http.Response, error) {
	if local := isLoopback(r.URL); local && !g.loopback || !local && r.URL.Scheme != "https" {
		return nil, errors.New("want an https URL that is not on loopback")
	}
	resp, err := g.next.RoundTrip(r)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxDocumentBytes)
	}
	return resp, err
}
