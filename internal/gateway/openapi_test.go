package gateway

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/rubato-faas/rubato/internal/testkit/openapitest"
)

const openAPIFile = "../../docs/reference/openapi.yaml"

// The document has the router's routes, and says which are for operators. Package cluster checks real responses.
func TestOpenAPIHasTheRoutes(t *testing.T) {
	t.Parallel()
	served, documented := map[string]bool{}, map[string]bool{} // true: for operators
	d := newFixture(t, "off")
	for pattern, route := range d.serve(t, d.deps()).routes {
		who := route.Audience
		served[strings.Replace(pattern, "...}", "}", 1)] = who == ForOperators
	}
	served[publicHostRoute] = false
	for _, prefix := range urlPrefixes {
		served[prefix] = false
	}
	for _, op := range openapitest.Load(t, openAPIFile).Operations() {
		switch op.Tags[0] {
		case "Health": // package cluster serves these
		case "Function URLs": // any method and path
			prefix, _, _ := strings.Cut(op.Path, "{")
			documented[prefix] = op.ForOperators()
		default: // a pattern for GET also matches HEAD
			documented[strings.Replace(op.Method, http.MethodHead, http.MethodGet, 1)+" "+op.Path] = op.ForOperators()
		}
	}
	if diff := cmp.Diff(served, documented); diff != "" {
		t.Errorf("update %s (-served +documented):\n%s", openAPIFile, diff)
	}
}

func TestOpenAPIHasTheTypes(t *testing.T) {
	t.Parallel()
	spec := openapitest.Load(t, openAPIFile)
	var errs []error
	for schema, v := range map[string]any{
		"Error": Error{}, "Invocation": state{}, "ObjectPage": objectPage{}, "OpenAIError": openAIError{},
		"OpenAIModels": modelList{}, "S3EventOutcomes": eventOutcomes{},
	} {
		errs = append(errs, spec.CheckType(schema, v))
	}
	if err := errors.Join(errs...); err != nil {
		t.Errorf("update %s:\n%v", openAPIFile, err)
	}
}
