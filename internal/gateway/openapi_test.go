package gateway

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/internal/testkit/openapitest"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

const openAPIFile = "../../docs/reference/openapi.yaml"

// The document has the router's routes, and says which are for operators. Package cluster checks real responses.
func TestOpenAPIHasTheRoutes(t *testing.T) {
	t.Parallel()
	served, documented := map[string]bool{}, map[string]bool{} // true: for operators
	collect := func(operator bool) func(string, HandlerFunc) {
		return func(pattern string, _ HandlerFunc) { served[strings.Replace(pattern, "...}", "}", 1)] = operator }
	}
	d := newFixture(t, "off")
	d.serve(t, d.deps()).routes(collect(false), collect(false), collect(false), collect(true))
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
		"Error": Error{}, "StartFailure": startFailure{}, "Invocation": state{}, "ObjectPage": objectPage{},
		"Deployment": deployment{}, "Deployed": deployed{}, "Function": functionView{}, "Alias": api.Alias{},
		"Secret": secretView{}, "Account": accountView{}, "NewAccount": newAccount{},
		"TokenSettings": tokenSettings{}, "Token": tokenView{}, "TokenPage": tokenPage{},
		"IssuerSettings": issuerSettings{}, "Issuer": issuerView{},
		"LogLine": wire.LogLine{}, "FunctionUse": api.FunctionUse{}, "FunctionRoutes": api.FunctionRoutes{},
		"Hour": admin.HourView{}, "Timeline": admin.Timeline{}, "Explanation": admin.Explanation{},
		"DecisionPage": admin.Tail{}, "CallPage": admin.Calls{}, "Node": zoneview.Node{}, "Zone": admin.ZoneView{},
		"ConcurrencyLimit": limitView{}, "Rollout": rollout{}, "Reach": admin.Reach{}, "UsageReport": api.UsageReport{},
		"Policy": admin.PolicyView{}, "Model": admin.ModelView{}, "Tenants": admin.TenantsView{},
		"Trial": api.Trial{}, "TrialPlan": api.TrialPlan{},
		"AsyncPolicySet": asyncView{}, "DeadLetterPage": letterPage{},
		"OpenAIError": openAIError{}, "OpenAIModels": modelList{},
		"ModelServers": admin.LLMView{}, "S3EventOutcomes": eventOutcomes{},
		"Schedule": scheduleView{}, "ScheduleSettings": api.Schedule{},
		"Source": sourceView{}, "SourceSettings": api.EventSource{}, "Broker": api.Broker{}, "Skipped": skipped{},
		"LogPage":  wire.LogPage{},
		"Activity": admin.ActivityView{}, "CallList": admin.CallList{},
		"Platforms": api.Platforms{}, "AuditPage": api.AuditPage{}, "SandboxList": admin.SandboxList{},
	} {
		errs = append(errs, spec.CheckType(schema, v))
	}
	if err := errors.Join(errs...); err != nil {
		t.Errorf("update %s:\n%v", openAPIFile, err)
	}
}
