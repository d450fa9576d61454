// Command search is the example function search as a program of its own.
package main

import (
	"github.com/aws/aws-lambda-go/lambda"

	"github.com/rubato-faas/rubato/examples/functions/search"
)

func main() { lambda.Start(search.Handle) }
