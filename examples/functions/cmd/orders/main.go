// Command orders is the example function orders as a program of its own.
package main

import (
	"github.com/aws/aws-lambda-go/lambda"

	"github.com/rubato-faas/rubato/examples/functions/orders"
)

func main() { lambda.Start(orders.Handle) }
