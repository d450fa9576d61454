//go:build largecatalog

package largecatalog

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
)

var errWrongResult = errors.New("wrong result")

// call calls a function at a gateway's URL with its tenant's token, and checks the result.
func (c *cluster) call(url string, f function) error {
	got, err := c.send(http.MethodPost, url+"/v1/functions/"+f.name()+"/invoke", c.tokens[f.tenant])
	if err != nil {
		return fmt.Errorf("call %v: %w", f, err)
	}
	if want := c.result(f); got != want {
		return fmt.Errorf("call %v: %w: got %q, want %q", f, errWrongResult, got, want)
	}
	return nil
}

// put deploys a function with a tenant's token, and returns its version.
func (c *cluster) put(gateway string, tenant int, spec *api.Function) (uint64, error) {
	f := client.Function{
		Name: spec.Name, Runtime: spec.Runtime, Artifact: spec.Artifact, MemoryMB: spec.MemoryMB, Env: spec.Env,
		Extras: spec.Extras,
	}
	// With the key, the client's retries make only one version.
	return c.client(gateway, c.tokens[tenant]).Deploy(c.t.Context(), f, rand.Text())
}

// deploy deploys the next version of a tenant's function changing.
func (c *cluster) deploy(gateway string, tenant int) {
	c.t.Helper()
	f := function{tenant, changing}
	want := c.version(f) + 1
	got, err := c.put(gateway, tenant, f.spec(want))
	must(c.t, err)
	c.versions[tenant] = got
	if got != want {
		c.t.Fatalf("%v got version %d, want %d", f, got, want)
	}
}

// setSecret changes the secret of a tenant's function changing.
func (c *cluster) setSecret(gateway string, tenant int) {
	c.t.Helper()
	value := rand.Text()
	_, err := c.client(gateway, c.tokens[tenant]).SetSecret(c.t.Context(), function{tenant, changing}.secret(), value)
	must(c.t, err)
	c.passwords[tenant] = value
}

// seeChanges waits until calls at both gateways get a tenant's last deployment and secret. Until then they may get
// earlier ones, but must not fail.
func (c *cluster) seeChanges(tenant int) {
	c.t.Helper()
	for _, gateway := range []string{c.leader, c.standby} {
		c.see(gateway+" has the change", func() error {
			err := c.call(c.url(gateway), function{tenant, changing})
			if err != nil && !errors.Is(err, errWrongResult) {
				c.t.Fatal(err)
			}
			return err
		})
	}
}

// someTenant returns the i-th of a sequence that is spread over the whole catalog. The step is a prime.
func (p *provider) someTenant(i int) int { return i * 7919 % p.tenants() }

// tokenStatus returns the status of a request with one of the first tenant's tokens, or 0 without a response.
func (c *cluster) tokenStatus(gateway, token string) int {
	_, err := c.send(http.MethodGet, c.url(gateway)+"/v1/functions/"+function{}.name(), token)
	if err == nil {
		return http.StatusOK
	}
	var response statusError
	errors.As(err, &response)
	return response.status
}

// seeTokenStatus waits until both gateways respond to a token with a status.
func (c *cluster) seeTokenStatus(token string, want int) {
	c.t.Helper()
	for _, gateway := range []string{c.leader, c.standby} {
		c.see(fmt.Sprintf("%s responds to the token with %d", gateway, want), func() error {
			if got := c.tokenStatus(gateway, token); got != want {
				return fmt.Errorf("status %d", got)
			}
			return nil
		})
	}
}
