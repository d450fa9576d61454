// Command native reports what it sees, as a web server or as a function of AWS Lambda.
package main

import (
	"encoding/json"
	"io"
	"net/http"
	"os"

	"github.com/aws/aws-lambda-go/lambda"

	"github.com/rubato-faas/rubato/test/releases/testdata/probe/look"
)

func main() {
	if os.Getenv("AWS_LAMBDA_RUNTIME_API") != "" {
		lambda.Start(func(event any) (any, error) { return look.Around(event), nil })
	}
	panic(http.ListenAndServe(":"+os.Getenv("PORT"), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_ = json.NewEncoder(w).Encode(look.Around(map[string]any{
			"method": r.Method, "target": r.RequestURI, "host": r.Host, "headers": r.Header, "body": string(body),
		}))
	})))
}
