package lambda

import (
	"cmp"
	"fmt"
	"math"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/zonesched/followup"
)

// defaultRetries is what AWS uses if a configuration sets none.
const defaultRetries = 2

// eventInvokeConfig is an api.AsyncPolicy as AWS clients see it. In a request, nil means that a field is absent.
type eventInvokeConfig struct {
	FunctionArn              string
	MaximumRetryAttempts     *int
	MaximumEventAgeInSeconds *int64 `json:",omitempty"`
	DestinationConfig        struct{ OnSuccess, OnFailure *destination }
}

type destination struct {
	Destination string `json:",omitempty"`
}

// eventInvoke serves the operations on a function's policy for asynchronous calls.
type eventInvoke struct {
	finder gateway.Finder
	setter manage.AsyncSetter
}

// onFunction gives an operation the function in the path, and its policy.
func (s eventInvoke) onFunction(op func(*request, *api.Function, api.AsyncPolicy) (any, error)) operation {
	return func(r *request) (any, error) {
		name, qualifier, err := functionName(r.Request)
		if err != nil {
			return nil, err
		}
		if qualifier != "" {
			return nil, fmt.Errorf("%w: Qualifier %.80q: leave it out, because one configuration applies to all "+
				"versions and aliases of a function here", api.ErrInvalid, qualifier)
		}
		f, err := s.finder.Find(r.Tenant, name)
		if err != nil {
			return nil, err
		}
		return op(r, &f, s.finder.Published(f.ID()).Controls.Async)
	}
}

// existing makes an operation fail if the function has no policy.
func (s eventInvoke) existing(op func(*request, *api.Function, api.AsyncPolicy) (any, error)) operation {
	return s.onFunction(func(r *request, f *api.Function, p api.AsyncPolicy) (any, error) {
		if p == (api.AsyncPolicy{Then: p.Then}) {
			return nil, fmt.Errorf("%w: function %s has no EventInvokeConfig", api.ErrNotFound, f.Name)
		}
		return op(r, f, p)
	})
}

// put replaces the policy, except for its delay and its final call, which this API cannot name.
func (s eventInvoke) put(r *request, f *api.Function, p api.AsyncPolicy) (any, error) {
	return s.update(r, f, api.AsyncPolicy{Retries: defaultRetries, RetryDelayMs: p.RetryDelayMs, Then: p.Then})
}

// update changes the fields that the request names.
func (s eventInvoke) update(r *request, f *api.Function, p api.AsyncPolicy) (_ any, err error) {
	var c eventInvokeConfig
	if err := r.decode(&c); err != nil {
		return nil, err
	}
	if c.MaximumRetryAttempts != nil {
		p.Retries = *c.MaximumRetryAttempts
	}
	if age := c.MaximumEventAgeInSeconds; age != nil {
		p.MaxAgeMs = 1000 * max(min(*age, math.MaxInt32), -1) // cannot overflow, and stays invalid
	}
	if p.OnSuccess, err = s.target(r, "OnSuccess", c.DestinationConfig.OnSuccess, p.OnSuccess); err != nil {
		return nil, err
	}
	if p.OnFailure, err = s.target(r, "OnFailure", c.DestinationConfig.OnFailure, p.OnFailure); err != nil {
		return nil, err
	}
	// With a delay, a configuration of no retries and no destinations differs from none, so clients can read it back.
	p.RetryDelayMs = cmp.Or(p.RetryDelayMs, followup.DefaultRetryDelay.Milliseconds())
	if err := (&api.Controls{Async: p}).Validate(); err != nil {
		return nil, err
	}
	return describeAsync(f, p), s.setter.SetAsync(r.Context(), f.Tenant, f.Name, p, r.RequestID)
}

// target returns the function that d names, or old if d is nil.
func (s eventInvoke) target(r *request, field string, d *destination, old string) (string, error) {
	if d == nil {
		return old, nil
	}
	if d.Destination == "" {
		return "", nil
	}
	parts := strings.SplitN(d.Destination, ":", 7) // arn:aws:lambda:REGION:ACCOUNT:function:NAME
	if len(parts) < 7 || parts[0] != "arn" || parts[2] != "lambda" || parts[5] != "function" {
		return "", fmt.Errorf("%w: %s destination %.200q: want the ARN of a function. SQS, SNS, S3 and EventBridge are "+
			"not supported; failed calls are kept without a destination (rubato dead-letters)",
			api.ErrInvalid, field, d.Destination)
	}
	target := strings.TrimSuffix(parts[6], ":"+latest)
	name, qualifier, _ := strings.Cut(target, ":")
	if err := api.CheckTarget(target); err != nil {
		return "", err
	}
	_, _, err := s.finder.Resolve(r.Tenant, name, qualifier)
	if api.CodeOf(err) == api.CodeNotFound { // ResourceNotFoundException would mean the function in the path
		err = fmt.Errorf("%w: %s destination: no function %s", api.ErrInvalid, field, target)
	}
	return target, err
}

func (s eventInvoke) get(_ *request, f *api.Function, p api.AsyncPolicy) (any, error) {
	return describeAsync(f, p), nil
}

func (s eventInvoke) list(r *request, f *api.Function, p api.AsyncPolicy) (any, error) {
	var items []item
	if p != (api.AsyncPolicy{Then: p.Then}) {
		items = append(items, item{latest, func() any { return describeAsync(f, p) }})
	}
	return r.page("FunctionEventInvokeConfigs", items)
}

func (s eventInvoke) delete(r *request, f *api.Function, p api.AsyncPolicy) (any, error) {
	return nil, s.setter.SetAsync(r.Context(), f.Tenant, f.Name, api.AsyncPolicy{Then: p.Then}, r.RequestID)
}

func describeAsync(f *api.Function, p api.AsyncPolicy) eventInvokeConfig {
	c := eventInvokeConfig{FunctionArn: sandbox.ARN(f.Tenant, f.Name) + ":" + latest, MaximumRetryAttempts: &p.Retries}
	if p.MaxAgeMs > 0 {
		c.MaximumEventAgeInSeconds = new((p.MaxAgeMs + 999) / 1000)
	}
	to := func(target string) *destination {
		if target == "" {
			return &destination{}
		}
		return &destination{sandbox.ARN(f.Tenant, target)}
	}
	c.DestinationConfig.OnSuccess, c.DestinationConfig.OnFailure = to(p.OnSuccess), to(p.OnFailure)
	return c
}
