// Command standin is the demo's application as a program of its own, which starts faster than rubato itself.
package main

import (
	"fmt"
	"os"

	"github.com/rubato-faas/rubato/examples/functions/standin"
)

func main() {
	fmt.Fprintln(os.Stderr, standin.Serve())
	os.Exit(1)
}
