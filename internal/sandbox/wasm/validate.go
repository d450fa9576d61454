package wasm

import (
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/experimental"
	"github.com/tetratelabs/wazero/imports/wasi_snapshot_preview1"
)

// Limits up to which Validate checks a module's instructions. They bound its memory at a few hundred MB. Above them,
// invalid instructions are found when a node compiles the module.
const (
	maxValidatedBytes  = 64 << 20
	maxValidatedBody   = 2 << 20
	maxValidatedItems  = 1 << 20
	maxValidatedLocals = 1 << 23
	maxValidatedArity  = 128
)

// Validate returns why no node could run a module with this memory limit; the error wraps api.ErrInvalid. It neither
// compiles nor runs the module.
func Validate(bin []byte, memoryMB int) error {
	m, err := parse(bin)
	if err != nil {
		return err
	}
	if err := checkMemory(m.pages, memoryMB); err != nil {
		return err
	}
	if c := m.cost; len(bin) > maxValidatedBytes || c.body > maxValidatedBody ||
		c.items+m.elements > maxValidatedItems || c.locals > maxValidatedLocals || c.arity > maxValidatedArity {
		return nil
	}
	bin, err = m.addChecks()
	if err != nil {
		return err
	}
	return validateCode(bin)
}

// validateCode lets wazero validate a module. It has no function for that alone. But it validates before it compiles,
// and parallel workers compile nothing once their context is canceled.
func validateCode(bin []byte) (err error) {
	initWazero()
	rt := wazero.NewRuntime(context.Background())
	defer func() {
		if cause := recover(); cause != nil { // wazero panics on some invalid instructions
			err = invalidCode(cause)
		}
		_ = rt.Close(context.Background()) // nothing has run in it
	}()
	ctx, cancel := context.WithCancel(experimental.WithCompilationWorkers(context.Background(), 2))
	cancel()
	if _, err := rt.CompileModule(ctx, bin); err != nil && !errors.Is(err, context.Canceled) {
		return invalidCode(err)
	}
	return nil
}

func invalidCode(cause any) error {
	return invalidModule(
		"is invalid, or uses a feature beyond WebAssembly 2.0, like threads, exceptions or tail calls: %.300v",
		cause)
}

const wasiModule = wasi_snapshot_preview1.ModuleName

// wasiFunctions returns what modules can import, by name.
var wasiFunctions = sync.OnceValue(func() map[string]signature {
	ctx := context.Background()
	rt := wazero.NewRuntimeWithConfig(ctx, wazero.NewRuntimeConfigInterpreter())
	defer func() { _ = rt.Close(ctx) }() // nothing has run in it
	wasi_snapshot_preview1.MustInstantiate(ctx, rt)
	all := map[string]signature{}
	for name, f := range rt.Module(wasiModule).ExportedFunctionDefinitions() {
		all[name] = signature{string(f.ParamTypes()), string(f.ResultTypes())}
	}
	return all
})

// importAdvice recognizes toolchains by an import that nodes lack.
func importAdvice(from, name string) string {
	switch {
	case from == "gojs" || from == "go":
		return "build it with GOOS=wasip1, not GOOS=js"
	case from == "env" && name == "abort":
		return "in AssemblyScript, build it with @assemblyscript/wasi-shim"
	case strings.Contains(name, "emscripten"):
		return "in Emscripten, build it with -sSTANDALONE_WASM"
	case from == wasiModule:
		return "build it without the extensions of other runtimes"
	}
	return "build it for WASI, like the target wasm32-wasip1, and link all of its libraries"
}
