package servertest

import (
	"bytes"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

// The releases of real servers.
const (
	// OldOllama is the CPU build of conda-forge.
	OldOllama = "0.24.0"
	// NewOllama is built from its source, and runs its models in the llama.cpp below.
	NewOllama = "0.40.4"
	llamaCpp  = "9222"
)

// install installs a server into the module's cache, unless it is there. It returns the program.
func install(t testing.TB, release string) string {
	t.Helper()
	needtest.Programs(t, "micromamba", "flock")
	out, err := exec.Command("sh", "-ec", `
		cache=$(dirname "$(go env GOMOD)")/.cache/compat
		mkdir -p "$cache"
		exec 9>"$cache/servers.lock"
		flock 9
		conda() { [ -d "$cache/$1-$2/bin" ] || micromamba create -qy -p "$cache/$1-$2" -c conda-forge "$1=$2=cpu*" >&2; }
		case $0 in
		"$1") conda ollama "$1" ;;
		"$3") conda llama.cpp "$3" ;;
		*)
			conda llama.cpp "$3"
			mkdir -p "$cache/ollama-$2/lib/ollama"
			ln -sf "$cache/llama.cpp-$3/bin/llama-server" "$cache/ollama-$2/lib/ollama/"
			[ -x "$cache/ollama-$2/bin/ollama" ] || GOBIN="$cache/ollama-$2/bin" go install "github.com/ollama/ollama@v$2" >&2
		esac
		printf '\n%s' "$cache"`, release, OldOllama, NewOllama, llamaCpp).CombinedOutput()
	if err != nil {
		t.Fatalf("install release %s: %v\n%s", release, err, out)
	}
	cache := string(out[bytes.LastIndexByte(out, '\n')+1:])
	if release == llamaCpp {
		return filepath.Join(cache, "llama.cpp-"+release, "bin/llama-server")
	}
	return filepath.Join(cache, "ollama-"+release, "bin/ollama")
}
