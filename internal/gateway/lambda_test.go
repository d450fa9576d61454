package gateway_test

import (
	"context"
	"net/http"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/gatewaytest"
	"github.com/rubato-faas/rubato/internal/gateway/lambda"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
	"github.com/rubato-faas/rubato/internal/testkit/accesstest"
)

// Traces, sketches, the check of origins and the fuzz targets are tested through all APIs of a gateway.
func init() {
	gateway.WithAllAPIs = func(g *gateway.Gateway, z *gatewaytest.Zone, s *accesstest.Store) http.Handler {
		r := readOnly{s}
		return lambda.Handler(manage.Register(g, manage.Deps{Deployer: z, Schedules: r, Sources: r}))
	}
}

// readOnly has no schedules and sources, and takes none.
type readOnly struct{ *accesstest.Store }

func (readOnly) SetResource(context.Context, api.Resource, string) error { return api.ErrUnavailable }

func (readOnly) SetPaused(context.Context, string, string, bool, string) error {
	return api.ErrNotFound
}

func (readOnly) SetSourcePaused(context.Context, string, string, bool, string) error {
	return api.ErrNotFound
}
