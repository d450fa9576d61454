package lambda

import (
	"context"
	"errors"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/lambda"
	"github.com/aws/aws-sdk-go-v2/service/lambda/types"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
)

type limiter struct {
	manage.Limiter
	z *zone
}

func (l limiter) SetMaxRunning(_ context.Context, tenant, name string, limit *int, _ string) error {
	l.z.mu.Lock()
	defer l.z.mu.Unlock()
	l.z.published[tenant+"/"+name] = api.Published{Controls: api.Controls{MaxRunning: limit}}
	return nil
}

func TestReservedConcurrency(t *testing.T) {
	d := newFixture(t, "on")
	d.manage.Limiter = limiter{z: d.z}
	d.h = Handler(manage.Register(d.gateway(), d.manage))
	ctx, c, name := t.Context(), d.sdk("acme-key", acmeToken), aws.String("f")
	put := func(n int32) (*sdk.PutFunctionConcurrencyOutput, error) {
		return c.PutFunctionConcurrency(ctx,
			&sdk.PutFunctionConcurrencyInput{FunctionName: name, ReservedConcurrentExecutions: &n})
	}
	read := func(limited bool) {
		t.Helper()
		got, err := c.GetFunctionConcurrency(ctx, &sdk.GetFunctionConcurrencyInput{FunctionName: name})
		if err != nil || (got.ReservedConcurrentExecutions != nil) != limited {
			t.Errorf("%+v, %v", got, err)
		}
		f, err := c.GetFunction(ctx, &sdk.GetFunctionInput{FunctionName: name})
		if err != nil || (f.Concurrency != nil) != limited {
			t.Errorf("%+v, %v", f, err)
		}
	}
	_, err := put(-1)
	fails[*types.InvalidParameterValueException](t, "negative", err, "ReservedConcurrentExecutions")
	if out, err := put(0); err != nil || *out.ReservedConcurrentExecutions != 0 {
		t.Fatalf("%+v, %v", out, err)
	}
	read(true)

	d.z.answer = func(_ context.Context, inv *api.Invocation) *wire.Response {
		return &wire.Response{ID: inv.ID, Code: api.CodeOverloaded, Rejected: true, Limited: true}
	}
	_, err = c.Invoke(ctx, &sdk.InvokeInput{FunctionName: name}, func(o *sdk.Options) { o.Retryer = aws.NopRetryer{} })
	if e, ok := errors.AsType[*types.TooManyRequestsException](err); !ok ||
		e.Reason != types.ThrottleReasonReservedFunctionConcurrentInvocationLimitExceeded {
		t.Errorf("%+v, %v", e, err)
	}

	if _, err := c.DeleteFunctionConcurrency(ctx, &sdk.DeleteFunctionConcurrencyInput{FunctionName: name}); err != nil {
		t.Fatal(err)
	}
	read(false)
}
