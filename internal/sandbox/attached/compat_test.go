//go:build compat

package attached_test

import (
	"testing"

	"github.com/rubato-faas/rubato/internal/sandbox/attached/servertest"
)

func TestCompatOllamaContract(t *testing.T) {
	for _, release := range []string{servertest.OldOllama, servertest.NewOllama} {
		t.Run(release, func(t *testing.T) { contract(t, servertest.RealOllama(t, release, contractModels...)) })
	}
}

func TestCompatRouterContract(t *testing.T) {
	routerContract(t, servertest.RealRouter(t, routerModels...))
}
