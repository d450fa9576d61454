package manage

import (
	"errors"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/api/zoneview"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/testkit/openapitest"
	"github.com/rubato-faas/rubato/zonesched/admin"
)

const openAPIFile = "../../../docs/reference/openapi.yaml"

func TestOpenAPIHasTheTypes(t *testing.T) {
	t.Parallel()
	spec := openapitest.Load(t, openAPIFile)
	var errs []error
	for schema, v := range map[string]any{
		"StartFailure": startFailure{},
		"Deployment":   deployment{}, "Deployed": deployed{}, "Function": functionView{}, "Alias": api.Alias{},
		"Secret": client.Secret{}, "Account": accountView{}, "NewAccount": newAccount{},
		"TokenSettings": client.TokenSettings{}, "Token": client.Token{}, "TokenPage": tokenPage{},
		"IssuerSettings": client.IssuerSettings{}, "Issuer": client.Issuer{},
		"LogLine": wire.LogLine{}, "FunctionUse": api.FunctionUse{}, "FunctionRoutes": api.FunctionRoutes{},
		"Hour": admin.HourView{}, "Timeline": admin.Timeline{}, "Explanation": admin.Explanation{},
		"DecisionPage": admin.Tail{}, "CallPage": admin.Calls{}, "Node": zoneview.Node{}, "Zone": admin.ZoneView{},
		"ConcurrencyLimit": limitView{}, "Rollout": rollout{}, "Reach": admin.Reach{}, "UsageReport": api.UsageReport{},
		"RemoteRecords": client.RemoteRecords{},
		"Policy":        admin.PolicyView{}, "Model": admin.ModelView{}, "Tenants": tenantPage{},
		"Trial": api.Trial{}, "TrialPlan": api.TrialPlan{},
		"AsyncPolicySet": asyncView{}, "DeadLetterPage": admin.LetterPage{},
		"ModelServers": admin.LLMView{},
		"Schedule":     client.Schedule{}, "ScheduleSettings": api.Schedule{},
		"Source": client.Source{}, "SourceSettings": api.EventSource{}, "Broker": api.Broker{}, "Skipped": skipped{},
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
