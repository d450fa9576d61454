package attached

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// tokens counts those of one call.
type tokens struct{ input, output int }

const (
	// maxUsage limits the pairs of tenant and model that are counted separately. Further ones share otherUsage.
	maxUsage   = 256
	otherUsage = "(other)"
	// maxTokens bounds what a server can claim for one call, so that sums do not overflow.
	maxTokens = 1 << 30
)

// addUsage returns a copy of api.ModelServer.Usage with one more call.
func addUsage(all []api.ModelUsage, tenant, model string, t tokens) []api.ModelUsage {
	if t == (tokens{}) {
		return all
	}
	i, found := slices.BinarySearchFunc(all, tenant, func(u api.ModelUsage, tenant string) int {
		return cmp.Or(cmp.Compare(u.Tenant, tenant), cmp.Compare(u.Model, model))
	})
	if !found && len(all) >= maxUsage && tenant != otherUsage {
		return addUsage(all, otherUsage, otherUsage, t)
	}
	if all = slices.Clone(all); !found {
		all = slices.Insert(all, i, api.ModelUsage{Tenant: tenant, Model: model})
	}
	all[i].InputTokens += int64(min(max(t.input, 0), maxTokens))
	all[i].OutputTokens += int64(min(max(t.output, 0), maxTokens))
	return all
}

// rate is the output token rate of recent calls. Each call counts from its request to its last byte, so the prompt's
// time is included: an unstreamed response of Ollama does not show when its output began.
type rate struct{ tokens, seconds float64 }

// rateDecay is the weight that earlier calls keep with each new one.
const rateDecay = 0.8

func (r *rate) add(tokens int, took time.Duration) {
	r.tokens, r.seconds = rateDecay*r.tokens+float64(tokens), rateDecay*r.seconds+took.Seconds()
}

// perSecond returns 0 if no call has counted.
func (r *rate) perSecond() float64 {
	if r.seconds <= 0 {
		return 0
	}
	return math.Round(10*r.tokens/r.seconds) / 10
}
