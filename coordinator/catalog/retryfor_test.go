package catalog

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestRetryForNeedsVersion7(t *testing.T) {
	r := api.Resource{Kind: api.KindSource, Source: &api.EventSource{RetryFor: api.RetryForever}}
	if v := (&Command{Kind: SetResource, Resource: &r}).Version(); v != 7 {
		t.Errorf("the command has version %d", v)
	}
}
