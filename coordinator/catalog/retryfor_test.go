package catalog

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestOlderSchedulerKeepsASourceWithRetryFor(t *testing.T) {
	r := api.Resource{Kind: api.KindSource, Source: &api.EventSource{RetryFor: api.RetryForever}}
	if old := ReadableResource(r, 6); old.Source == nil || old.Source.RetryFor != "" {
		t.Errorf("version 6 gets %+v", old.Source)
	}
	if v := (&Command{Kind: SetResource, Resource: &r}).Version(); v != 7 {
		t.Errorf("the command has version %d", v)
	}
}
