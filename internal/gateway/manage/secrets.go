package manage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/base/fanout"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/internal/httpio"
)

// Vault stores secrets, and never returns a value. Its changes return when its own copy of the catalog has them.
type Vault interface {
	Secrets(tenant string) []api.Resource
	Secret(tenant, name string) (api.Resource, bool)
	// SetSecret needs force if the scheduler's key decrypts none of the stored secrets.
	SetSecret(ctx context.Context, tenant, name, value string, force bool, requestID string) error
	DeleteSecret(ctx context.Context, tenant, name, requestID string) error
}

// secrets serves /v1/secrets.
type secrets struct {
	vault   Vault // nil if the gateway has none
	finder  gateway.Finder
	zones   zones
	sources SourceStore
}

func viewSecret(r *api.Resource, users map[string][]string) client.Secret {
	return client.Secret{
		Name: r.Name, ModifiedMs: r.Secret.ModifiedMs, KeyID: r.Secret.KeyID, UsedBy: append([]string{}, users[r.Name]...),
	}
}

func (s *secrets) ready() error {
	if s.vault == nil {
		return fmt.Errorf("%w: this gateway stores no secrets", api.ErrInvalid)
	}
	return s.finder.Ready()
}

// sourceUser precedes the name of a source among the users of a secret.
const sourceUser = "source/"

// users returns the callable versions that use each of a tenant's secrets: NAME for the newest, and NAME:VERSION for
// older ones that are published. Sources follow as source/NAME.
func (s *secrets) users(tenant string) map[string][]string {
	users := map[string][]string{}
	for _, f := range s.finder.Functions(tenant) {
		names := f.SecretNames()
		if r := s.finder.Published(f.ID()).Rollout; r != nil { // the zone has only one of its two versions
			names = slices.Concat(r.Secrets, r.Stable.SecretNames())
			slices.Sort(names)
		}
		for _, name := range slices.Compact(names) {
			users[name] = append(users[name], f.Name)
		}
		for _, v := range s.finder.Published(f.ID()).Versions {
			for _, name := range v.SecretNames() {
				if v.Version != f.Version {
					users[name] = append(users[name], fmt.Sprintf("%s:%d", v.Name, v.Version))
				}
			}
		}
	}
	for _, r := range s.sources.Resources(api.KindSource, tenant) {
		if name := r.Source.Secret; name != "" {
			users[name] = append(users[name], sourceUser+r.Name)
		}
	}
	return users
}

// list serves GET /v1/secrets.
func (s *secrets) list(_ *http.Request, c gateway.Caller) (any, error) {
	if err := s.ready(); err != nil {
		return nil, err
	}
	out, users := []client.Secret{}, s.users(c.Tenant)
	for _, r := range s.vault.Secrets(c.Tenant) {
		out = append(out, viewSecret(&r, users))
	}
	return out, nil
}

// put serves PUT /v1/secrets/{name}. The body is the value. It is not JSON, whose errors would quote it.
func (s *secrets) put(r *http.Request, c gateway.Caller) (any, error) {
	name := r.PathValue("name")
	force, err := httpio.BoolParam(r, "force")
	if err := errors.Join(err, api.CheckResourceName(api.KindSecret, name), s.ready()); err != nil {
		return nil, err
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, api.MaxSecretBytes+1))
	if err != nil {
		return nil, fmt.Errorf("%w: body: %w", api.ErrInvalid, err)
	}
	if err := api.CheckSecretValue(string(body)); err != nil {
		return nil, err
	}
	// Not the Idempotency-Key: a retry has another ciphertext, and the request is idempotent without one.
	if err := s.vault.SetSecret(r.Context(), c.Tenant, name, string(body), force, c.RequestID); err != nil {
		return nil, err
	}
	stored, ok := s.vault.Secret(c.Tenant, name)
	if !ok {
		return nil, fmt.Errorf("%w: another request has deleted the secret %s", api.ErrNotFound, name)
	}
	v := viewSecret(&stored, s.users(c.Tenant))
	v.Warnings = s.awaitZones(r.Context(), &stored)
	return v, nil
}

// secretTimeout limits the wait until all zones have a secret.
const secretTimeout = 3 * time.Second

// awaitZones waits until the leaders of all zones have a secret, and returns a warning for each that cannot use it.
func (s *secrets) awaitZones(ctx context.Context, r *api.Resource) (warnings []string) {
	const stale = "functions there get the previous value until it arrives"
	all := s.zones.of(ctx, r.Tenant)
	found := fanout.Ask(ctx, all, secretTimeout, func(ctx context.Context, zone string) (string, error) {
		v, err := s.zones.admin.AwaitSecret(ctx, zone, r)
		return v.Problem, err
	})
	for _, z := range found.Replies {
		switch {
		case z.Err != nil:
			warnings = append(warnings, fmt.Sprintf("zone %s has not confirmed the change: %s", z.Zone, stale))
		case z.Value != "":
			warnings = append(warnings, fmt.Sprintf("zone %s cannot run functions with this secret: %s", z.Zone, z.Value))
		}
	}
	if all.Err != nil {
		warnings = append(warnings, "other zones have not confirmed the change: "+stale)
	}
	return warnings
}

// maxUsersNamed limits the functions that an error names.
const maxUsersNamed = 10

// delete serves DELETE /v1/secrets/{name}.
func (s *secrets) delete(r *http.Request, c gateway.Caller) (any, error) {
	name := r.PathValue("name")
	id, err := gateway.ChangeID(r, c)
	if err := errors.Join(err, api.CheckResourceName(api.KindSecret, name), s.ready()); err != nil {
		return nil, err
	}
	if users := s.users(c.Tenant)[name]; len(users) > 0 {
		var todo []string
		if !strings.HasPrefix(users[0], sourceUser) {
			todo = append(todo, "deploy these functions without it (--secret VARIABLE=), and unpublish such versions")
		}
		if strings.HasPrefix(users[len(users)-1], sourceUser) {
			todo = append(todo, "remove these sources, or add them again without it")
		}
		if more := len(users) - maxUsersNamed; more > 0 {
			users = append(users[:maxUsersNamed], fmt.Sprintf("and %d more", more))
		}
		return nil, fmt.Errorf("%w: secret %s is used by %s. First %s",
			api.ErrExists, name, strings.Join(users, ", "), strings.Join(todo, "; and "))
	}
	return nil, s.vault.DeleteSecret(r.Context(), c.Tenant, name, id)
}

// checkExist rejects a function that names a secret which its tenant does not have.
func (s *secrets) checkExist(f *api.Function) error {
	if len(f.Secrets) == 0 {
		return nil
	}
	if err := s.ready(); err != nil {
		return err
	}
	var v api.Validator
	for _, name := range f.SecretNames() {
		_, ok := s.vault.Secret(f.Tenant, name)
		v.Require(ok, `tenant %s has no secret %s: set it first with "rubato secret set %[2]s"`, f.Tenant, name)
	}
	return v.Err()
}
