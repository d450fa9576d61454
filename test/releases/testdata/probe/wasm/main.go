// Command wasm reports what it sees as a WASI command.
package main

import (
	"encoding/json"
	"os"

	"github.com/rubato-faas/rubato/test/releases/testdata/probe/look"
)

func main() {
	var event any
	if json.NewDecoder(os.Stdin).Decode(&event) != nil || json.NewEncoder(os.Stdout).Encode(look.Around(event)) != nil {
		os.Exit(1)
	}
}
