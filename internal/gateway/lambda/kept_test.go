package lambda

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/lambda"
	"github.com/aws/aws-sdk-go-v2/service/lambda/types"
)

// Terraform compares what it has asked for with what the gateway says.
func TestLambdaGivesSettingsBack(t *testing.T) {
	d := newFixture(t, "on")
	c, name, arn := d.sdk("acme-key", acmeToken), aws.String("g"), aws.String("arn:aws:kms:us-east-1:000000000000:key/k")
	signing := aws.String("arn:aws:lambda:us-east-1:000000000000:code-signing-config:csc-0123456789abcdef0")
	in := sdk.CreateFunctionInput{
		FunctionName: name, Role: aws.String("r"), Runtime: types.RuntimeProvidedal2023,
		Code: &types.FunctionCode{
			ZipFile: packed(t, map[string]string{"bootstrap": "#!/bin/sh"}), SourceKMSKeyArn: arn,
		},
		CodeSigningConfigArn: signing, KMSKeyArn: arn,
		EphemeralStorage: &types.EphemeralStorage{Size: aws.Int32(1024)},
		ImageConfig:      &types.ImageConfig{Command: []string{"a&b"}},
		LoggingConfig: &types.LoggingConfig{LogFormat: types.LogFormatJson, LogGroup: aws.String("/x"),
			ApplicationLogLevel: types.ApplicationLogLevelInfo, SystemLogLevel: types.SystemLogLevelWarn},
		SnapStart:     &types.SnapStart{ApplyOn: types.SnapStartApplyOnPublishedVersions},
		TracingConfig: &types.TracingConfig{Mode: types.TracingModeActive},
		VpcConfig:     &types.VpcConfig{SecurityGroupIds: []string{"sg-1"}, SubnetIds: []string{}},
	}
	if _, err := c.CreateFunction(t.Context(), &in); !strings.Contains(fmt.Sprint(err), "KMSKeyArn is not supported") {
		t.Fatalf("with new protections: %v", err)
	}
	plain := in
	plain.CodeSigningConfigArn, plain.KMSKeyArn = nil, nil
	plain.Code = &types.FunctionCode{ZipFile: in.Code.ZipFile}
	if _, err := c.CreateFunction(t.Context(), &plain); err != nil {
		t.Fatal(err)
	}
	if _, err := c.UpdateFunctionConfiguration(t.Context(), &sdk.UpdateFunctionConfigurationInput{
		FunctionName: name, KMSKeyArn: arn,
	}); err == nil {
		t.Error("an update has added a key")
	}
	for setting, value := range map[string]*string{keptKey: arn, keptCodeKey: arn, keptSigning: signing} {
		d.z.deployed["acme/g"].Kept[setting] = strconv.Quote(*value) // as an earlier release has stored them
	}
	read := func() *sdk.GetFunctionOutput {
		t.Helper()
		f, err := c.GetFunction(t.Context(), &sdk.GetFunctionInput{FunctionName: name})
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	out := read()
	got := out.Configuration
	for setting, pair := range map[string][2]any{
		"EphemeralStorage": {got.EphemeralStorage, in.EphemeralStorage},
		"ImageConfig":      {got.ImageConfigResponse.ImageConfig, in.ImageConfig},
		"KMSKeyArn":        {got.KMSKeyArn, in.KMSKeyArn},
		"LoggingConfig":    {got.LoggingConfig, in.LoggingConfig},
		"SnapStart":        {got.SnapStart.ApplyOn, in.SnapStart.ApplyOn},
		"SourceKMSKeyArn":  {out.Code.SourceKMSKeyArn, arn},
		"TracingConfig":    {got.TracingConfig.Mode, in.TracingConfig.Mode},
		"VpcConfig":        {got.VpcConfig.SecurityGroupIds, in.VpcConfig.SecurityGroupIds},
	} {
		if !reflect.DeepEqual(pair[0], pair[1]) {
			t.Errorf("%s is %+v, want %+v", setting, pair[0], pair[1])
		}
	}
	sign := func(want *string) {
		t.Helper()
		s, err := c.GetFunctionCodeSigningConfig(t.Context(),
			&sdk.GetFunctionCodeSigningConfigInput{FunctionName: name})
		if err != nil || aws.ToString(s.CodeSigningConfigArn) != aws.ToString(want) {
			t.Errorf("code signing %+v, %v; want %v", s, err, aws.ToString(want))
		}
	}
	sign(signing)
	for range 2 {
		if _, err := c.DeleteFunctionCodeSigningConfig(t.Context(),
			&sdk.DeleteFunctionCodeSigningConfigInput{FunctionName: name}); err != nil {
			t.Error(err)
		}
	}
	sign(nil)

	// An update changes what it names. Empty values and the usual ones remove a setting.
	before := d.z.deployed["acme/g"].Kept
	stored := maps.Clone(before)
	if _, err := c.UpdateFunctionConfiguration(t.Context(), &sdk.UpdateFunctionConfigurationInput{
		FunctionName: name, KMSKeyArn: aws.String(""), ImageConfig: &types.ImageConfig{},
		EphemeralStorage: &types.EphemeralStorage{Size: aws.Int32(512)}, VpcConfig: &types.VpcConfig{SubnetIds: []string{}},
		SnapStart: &types.SnapStart{ApplyOn: types.SnapStartApplyOnNone},
	}); err != nil {
		t.Fatal(err)
	}
	got = read().Configuration
	if got.KMSKeyArn != nil || got.ImageConfigResponse != nil || *got.EphemeralStorage.Size != 512 ||
		got.VpcConfig != nil || got.SnapStart.ApplyOn != types.SnapStartApplyOnNone ||
		got.TracingConfig.Mode != types.TracingModeActive {
		t.Errorf("after the update: %+v", got)
	}
	left := slices.Sorted(maps.Keys(d.z.deployed["acme/g"].Kept))
	if want := []string{"LoggingConfig", "SourceKMSKeyArn", "TracingConfig"}; !slices.Equal(left, want) {
		t.Errorf("stored %v, want %v", left, want)
	}
	if !maps.Equal(before, stored) {
		t.Errorf("the version before was changed: %v", before)
	}
}

// Without such settings, nothing is stored: coordinators of the release before can read the function.
func TestLambdaStoresNoUsualSettings(t *testing.T) {
	d := newFixture(t, "on")
	c := d.sdk("acme-key", acmeToken)
	made, err := c.CreateFunction(t.Context(), &sdk.CreateFunctionInput{
		FunctionName: aws.String("g"), Role: aws.String("r"), Runtime: types.RuntimeProvidedal2023,
		Code:          &types.FunctionCode{ZipFile: packed(t, map[string]string{"bootstrap": "#!/bin/sh"})},
		TracingConfig: &types.TracingConfig{Mode: types.TracingModePassThrough},
		LoggingConfig: &types.LoggingConfig{LogFormat: types.LogFormatText},
	})
	if err != nil || made.TracingConfig.Mode != types.TracingModePassThrough || *made.EphemeralStorage.Size != 512 ||
		made.LoggingConfig.LogFormat != types.LogFormatText {
		t.Errorf("made %+v, %v", made, err)
	}
	if f := d.z.deployed["acme/g"]; f.Kept != nil {
		t.Errorf("stored %v", f.Kept)
	}
	// Whoever uses the other API can store anything.
	f := d.z.deployed["acme/g"]
	f.Kept = map[string]string{"TracingConfig": "{", "KMSKeyArn": "{}", "SnapStart": "null", "more": ""}
	d.z.put(f)
	got, err := c.GetFunction(t.Context(), &sdk.GetFunctionInput{FunctionName: aws.String("g")})
	if err != nil || got.Configuration.TracingConfig != nil || got.Configuration.KMSKeyArn != nil {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestTenantIsolationIsRejectedOnlyForNewFunctions(t *testing.T) {
	d := newFixture(t, "on")
	c := d.sdk("acme-key", acmeToken)
	in := sdk.CreateFunctionInput{
		FunctionName: aws.String("g"), Role: aws.String("r"), Runtime: types.RuntimeProvidedal2023,
		Code:          &types.FunctionCode{ZipFile: packed(t, map[string]string{"bootstrap": "#!/bin/sh"})},
		TenancyConfig: &types.TenancyConfig{TenantIsolationMode: types.TenantIsolationModePerTenant},
	}
	_, rejection := c.CreateFunction(t.Context(), &in)
	if rejection == nil || !strings.Contains(rejection.Error(), "one function for each") {
		t.Fatalf("want a rejection with the alternative: %v", rejection)
	}
	in.TenancyConfig = nil
	if _, err := c.CreateFunction(t.Context(), &in); err != nil {
		t.Fatal(err)
	}
	earlier := d.z.deployed["acme/g"] // as an earlier release has stored it
	earlier.Kept = map[string]string{"TenancyConfig": `{"TenantIsolationMode":"PER_TENANT"}`}
	d.z.deployed["acme/g"] = earlier
	d.z.put(earlier)
	updated, err := c.UpdateFunctionConfiguration(t.Context(), &sdk.UpdateFunctionConfigurationInput{
		FunctionName: in.FunctionName, Description: aws.String("new"),
	})
	if err != nil || updated.TenancyConfig == nil {
		t.Errorf("an update gives %+v: %v", updated, err)
	}
}
