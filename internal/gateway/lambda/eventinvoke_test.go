package lambda

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/lambda"
	"github.com/aws/aws-sdk-go-v2/service/lambda/types"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
)

func (z *zone) SetAsync(_ context.Context, tenant, name string, policy api.AsyncPolicy, _ string) error {
	z.mu.Lock()
	defer z.mu.Unlock()
	p := z.published[tenant+"/"+name]
	p.Controls.Async = policy
	z.published[tenant+"/"+name] = p
	return nil
}

func TestEventInvokeConfig(t *testing.T) {
	d := newFixture(t, "on")
	d.manage.Async = d.z
	d.h = Handler(manage.Register(d.gateway(), d.manage))
	ctx, c, name := t.Context(), d.sdk("acme-key", acmeToken), aws.String("f")
	onFailure := func(arn string) *types.DestinationConfig {
		return &types.DestinationConfig{OnFailure: &types.OnFailure{Destination: &arn}}
	}
	want := func(err error, p api.AsyncPolicy) {
		t.Helper()
		if got := d.z.Published("acme/f").Controls.Async; err != nil || got != p {
			t.Fatalf("policy %+v, want %+v; %v", got, p, err)
		}
	}
	const arn = "arn:aws:lambda:eu-west-1:123456789012:function:"
	_, err := c.PutFunctionEventInvokeConfig(ctx, &sdk.PutFunctionEventInvokeConfigInput{
		FunctionName: name, DestinationConfig: onFailure(arn + "f:$LATEST"),
	})
	want(err, api.AsyncPolicy{Retries: 2, RetryDelayMs: 1000, OnFailure: "f"})
	_, err = c.UpdateFunctionEventInvokeConfig(ctx, &sdk.UpdateFunctionEventInvokeConfigInput{
		FunctionName: name, MaximumEventAgeInSeconds: aws.Int32(60),
	})
	want(err, api.AsyncPolicy{Retries: 2, RetryDelayMs: 1000, MaxAgeMs: 60_000, OnFailure: "f"})
	got, err := c.GetFunctionEventInvokeConfig(ctx, &sdk.GetFunctionEventInvokeConfigInput{FunctionName: name})
	if err != nil || *got.MaximumEventAgeInSeconds != 60 ||
		!strings.HasSuffix(*got.DestinationConfig.OnFailure.Destination, ":function:f") {
		t.Errorf("get: %+v, %v", got, err)
	}

	for message, in := range map[string]sdk.PutFunctionEventInvokeConfigInput{
		"SQS, SNS":         {DestinationConfig: onFailure("arn:aws:sqs:us-east-1:123456789012:queue")},
		"no function gone": {DestinationConfig: onFailure(arn + "gone")},
		"all versions":     {Qualifier: aws.String("live")},
		"want 0-20":        {MaximumRetryAttempts: aws.Int32(21)},
	} {
		in.FunctionName = name
		_, err := c.PutFunctionEventInvokeConfig(ctx, &in)
		if !errors.As(err, new(*types.InvalidParameterValueException)) || !strings.Contains(err.Error(), message) {
			t.Errorf("want %q: %v", message, err)
		}
	}

	_, err = c.PutFunctionEventInvokeConfig(ctx, &sdk.PutFunctionEventInvokeConfigInput{
		FunctionName: name, MaximumRetryAttempts: aws.Int32(0),
	})
	want(err, api.AsyncPolicy{RetryDelayMs: 1000})
	list, err := c.ListFunctionEventInvokeConfigs(ctx, &sdk.ListFunctionEventInvokeConfigsInput{FunctionName: name})
	if err != nil || len(list.FunctionEventInvokeConfigs) != 1 {
		t.Errorf("list: %+v, %v", list, err)
	}
	_, err = c.DeleteFunctionEventInvokeConfig(ctx, &sdk.DeleteFunctionEventInvokeConfigInput{FunctionName: name})
	want(err, api.AsyncPolicy{})
	_, err = c.GetFunctionEventInvokeConfig(ctx, &sdk.GetFunctionEventInvokeConfigInput{FunctionName: name})
	if !errors.As(err, new(*types.ResourceNotFoundException)) {
		t.Errorf("get after the deletion: %v", err)
	}
}
