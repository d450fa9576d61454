package lambda

import (
	"crypto/sha256"
	"debug/elf"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/lambda"
	"github.com/aws/aws-sdk-go-v2/service/lambda/types"

	"github.com/rubato-faas/rubato/api"
)

func TestLambdaFunctions(t *testing.T) {
	d := newFixture(t, "on")
	c, name := d.sdk("acme-key", acmeToken), aws.String("Hello")
	code := packed(t, map[string]string{"bootstrap": "#!/bin/sh"})
	made, err := c.CreateFunction(t.Context(), &sdk.CreateFunctionInput{
		FunctionName: name, Role: aws.String("arn:aws:iam::123456789012:role/r"), Runtime: "provided.al2023",
		Handler: aws.String("bootstrap"), Code: &types.FunctionCode{ZipFile: code}, MemorySize: aws.Int32(256),
		Environment: &types.Environment{Variables: map[string]string{"A": "1"}}, Tags: map[string]string{"team": "x"},
	})
	if err != nil {
		t.Fatal(err)
	}
	sum := sha256.Sum256(code)
	if made.State != types.StateActive || made.LastUpdateStatus != types.LastUpdateStatusSuccessful ||
		*made.CodeSha256 != base64.StdEncoding.EncodeToString(sum[:]) || *made.MemorySize != 256 || *made.Timeout != 3 ||
		*made.Version != "$LATEST" || made.Runtime != "provided.al2023" || made.Environment.Variables["A"] != "1" {
		t.Errorf("made %+v", made)
	}
	f := d.z.deployed["acme/Hello"]
	if f.Package != api.PackageZip || f.Tags["team"] != "x" || f.ArtifactBytes != int64(len(code)) {
		t.Errorf("deployed %+v", f)
	}
	_, err = c.CreateFunction(t.Context(), &sdk.CreateFunctionInput{
		FunctionName: name, Role: aws.String("r"), Runtime: "provided.al2", Code: &types.FunctionCode{ZipFile: code}})
	fails[*types.ResourceConflictException](t, "create again", err, "Hello")

	source := packed(t, map[string]string{"app.py": "def handler(event, context): pass"})
	_, err = c.UpdateFunctionCode(t.Context(), &sdk.UpdateFunctionCodeInput{FunctionName: name, ZipFile: source})
	fails[*types.InvalidZipFileException](t, "no bootstrap", err, "bootstrap")
	_, err = c.UpdateFunctionCode(t.Context(), &sdk.UpdateFunctionCodeInput{
		FunctionName: name, ZipFile: packed(t, map[string]string{"bootstrap": "", "../x": ""})})
	fails[*types.InvalidParameterValueException](t, "a zip that nodes reject", err, "leads out")
	changed, err := c.UpdateFunctionConfiguration(t.Context(), &sdk.UpdateFunctionConfigurationInput{
		FunctionName: name, Runtime: "python3.12", Handler: aws.String("app.handler"), Timeout: aws.Int32(60),
		RevisionId: made.RevisionId,
	})
	if err != nil || changed.Runtime != "python3.12" || *changed.MemorySize != 256 ||
		*changed.RevisionId == *made.RevisionId {
		t.Fatalf("changed %+v, %v", changed, err)
	}
	_, err = c.UpdateFunctionCode(t.Context(), &sdk.UpdateFunctionCodeInput{
		FunctionName: name, ZipFile: source, RevisionId: made.RevisionId})
	fails[*types.PreconditionFailedException](t, "old revision", err, "RevisionId")
	if _, err = c.UpdateFunctionCode(t.Context(),
		&sdk.UpdateFunctionCodeInput{FunctionName: name, ZipFile: source}); err != nil {
		t.Fatal(err)
	}
	f = d.z.deployed["acme/Hello"]
	if f.Interpreter != "python3" || f.Handler != "app.handler" || f.ArtifactBytes != int64(len(source)) ||
		f.Env["A"] != "1" {
		t.Errorf("deployed %+v", f)
	}
	got, err := c.GetFunction(t.Context(), &sdk.GetFunctionInput{FunctionName: made.FunctionArn})
	if err != nil || *got.Configuration.FunctionName != "Hello" || got.Tags["team"] != "x" || got.Code == nil {
		t.Errorf("got %+v, %v", got, err)
	}
	// Only this API stores the time.
	old, err := c.GetFunctionConfiguration(t.Context(), &sdk.GetFunctionConfigurationInput{
		FunctionName: aws.String("f"),
	})
	if err != nil || old.LastModified != nil || got.Configuration.LastModified == nil {
		t.Errorf("old function: %+v, %v; new one: %+v", old, err, got.Configuration)
	}
	if err := sdk.NewFunctionActiveV2Waiter(c).Wait(t.Context(),
		&sdk.GetFunctionInput{FunctionName: name}, time.Minute); err != nil {
		t.Errorf("waiter: %v", err)
	}
	if _, err := c.DeleteFunction(t.Context(), &sdk.DeleteFunctionInput{FunctionName: name}); err != nil {
		t.Error(err)
	}
	_, err = c.GetFunctionConfiguration(t.Context(), &sdk.GetFunctionConfigurationInput{FunctionName: name})
	fails[*types.ResourceNotFoundException](t, "deleted", err, "Hello")
}

func TestLambdaRefusesWhatWouldNotWork(t *testing.T) {
	d := newFixture(t, "on")
	c := d.sdk("acme-key", acmeToken)
	code := &types.FunctionCode{ZipFile: packed(t, map[string]string{"bootstrap": "#!/bin/sh"})}
	for part, in := range map[string]sdk.CreateFunctionInput{
		"Runtime":          {Runtime: "java21", Code: code},
		"container images": {Runtime: "provided.al2", Code: &types.FunctionCode{ImageUri: aws.String("x")}},
		"S3":               {Runtime: "provided.al2", Code: &types.FunctionCode{S3Bucket: aws.String("x")}},
		"VpcConfig":        {Runtime: "provided.al2", Code: code, VpcConfig: &types.VpcConfig{SubnetIds: []string{"x"}}},
		"memory":           {Runtime: "provided.al2", Code: code, MemorySize: aws.Int32(-1)},
		"timeout":          {Runtime: "provided.al2", Code: code, Timeout: aws.Int32(901)},
		"AWS_LAMBDA_RUNTIME_API": {Runtime: "provided.al2", Code: code, Environment: &types.Environment{
			Variables: map[string]string{"AWS_LAMBDA_RUNTIME_API": "x"}}},
		"handler": {Runtime: "python3.13", Code: code, Handler: aws.String("app")},
	} {
		in.FunctionName, in.Role = aws.String("new"), aws.String("r")
		_, err := c.CreateFunction(t.Context(), &in)
		fails[*types.InvalidParameterValueException](t, part, err, part)
	}
	if _, made := d.z.deployed["acme/new"]; made {
		t.Error("a function was deployed")
	}
	w := d.do("POST", "/2015-03-31/functions/", acmeToken, "{")
	if w.Code != 400 || w.Header().Get("X-Amzn-ErrorType") != "InvalidRequestContentException" {
		t.Errorf("half a document: %d %s", w.Code, w.Body)
	}
	w = d.do("POST", "/2015-03-31/functions/", acmeToken, strings.Repeat(" ", maxBody+1))
	if w.Code != 413 || !strings.Contains(w.Body.String(), "50 MB") {
		t.Errorf("a large document: %d %s", w.Code, w.Body)
	}
}

func TestLambdaListsByPages(t *testing.T) {
	d := newFixture(t, "on")
	want := []string{"f"}
	for i := range 5 {
		f := api.Function{Tenant: "acme", Name: fmt.Sprintf("g%d", i), Version: 1}
		d.z.deployed[f.ID()] = f
		want = append(want, f.Name)
	}
	var got []string
	c := d.sdk("acme-key", acmeToken)
	pages := sdk.NewListFunctionsPaginator(c, &sdk.ListFunctionsInput{MaxItems: aws.Int32(2)})
	for pages.HasMorePages() {
		page, err := pages.NextPage(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if len(page.Functions) != 2 {
			t.Errorf("a page of %d", len(page.Functions))
		}
		for _, f := range page.Functions {
			got = append(got, *f.FunctionName)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("listed %v, want %v", got, want)
	}
}

func TestLambdaListsAllVersions(t *testing.T) {
	d := newFixture(t, "on")
	c := d.sdk("acme-key", acmeToken)
	for _, name := range []string{"f", "f-1", "f1"} {
		f := api.Function{Tenant: "acme", Name: name, Version: 12}
		d.z.put(f)
		two, ten := f, f
		two.Version, ten.Version = 2, 10
		d.z.published[f.ID()] = api.Published{Versions: []api.Function{two, ten}}
	}
	for version, want := range map[types.FunctionVersion][]string{
		"": {"f:$LATEST", "f-1:$LATEST", "f1:$LATEST"},
		types.FunctionVersionAll: {"f:$LATEST", "f:2", "f:10", "f-1:$LATEST", "f-1:2", "f-1:10",
			"f1:$LATEST", "f1:2", "f1:10"},
	} {
		var got []string
		pages := sdk.NewListFunctionsPaginator(c, &sdk.ListFunctionsInput{
			FunctionVersion: version, MaxItems: aws.Int32(2)})
		for pages.HasMorePages() {
			page, err := pages.NextPage(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for _, f := range page.Functions {
				got = append(got, *f.FunctionName+":"+*f.Version)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("FunctionVersion %q: listed %v, want %v", version, got, want)
		}
	}
}

// Source code and scripts run on any machine, but what they load may not. Only a program says where it runs.
func TestLambdaKeepsTheArchitecture(t *testing.T) {
	d := newFixture(t, "on")
	c, name := d.sdk("acme-key", acmeToken), aws.String("g")
	script := packed(t, map[string]string{"bootstrap": "#!/bin/sh"})
	if _, err := c.CreateFunction(t.Context(), &sdk.CreateFunctionInput{
		FunctionName: name, Role: aws.String("r"), Runtime: "provided.al2023", Code: &types.FunctionCode{ZipFile: script},
		Architectures: []types.Architecture{types.ArchitectureArm64},
	}); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		zip  []byte
		want types.Architecture
	}{
		{script, types.ArchitectureArm64},
		{packed(t, map[string]string{"bootstrap": program(elf.EM_X86_64, elf.ELFCLASS64)}), types.ArchitectureX8664},
		{script, types.ArchitectureX8664},
	} {
		got, err := c.UpdateFunctionCode(t.Context(), &sdk.UpdateFunctionCodeInput{FunctionName: name, ZipFile: step.zip})
		if err != nil || !slices.Equal(got.Architectures, []types.Architecture{step.want}) ||
			d.z.deployed["acme/g"].Needs.Arch != archs[string(step.want)] {
			t.Errorf("%+v, %v; want %s", got, err, step.want)
		}
	}
}

func TestLambdaAccountSettings(t *testing.T) {
	d := newFixture(t, "on")
	f := api.Function{Tenant: "acme", Name: "f", Version: 2, Artifact: "b", ArtifactBytes: 20,
		Layers: []api.Layer{{Artifact: "l", Bytes: 100}}}
	before, other := f, f
	before.Version, before.Artifact, before.ArtifactBytes = 1, "a", 3
	other.Name = "g" // of the same artifacts
	d.z.deployed = map[string]api.Function{}
	d.z.put(f, other, api.Function{Tenant: "else", Name: "f", Artifact: "c", ArtifactBytes: 1000})
	d.z.published[f.ID()] = api.Published{Versions: []api.Function{before}}
	got, err := d.sdk("acme-key", acmeToken).GetAccountSettings(t.Context(), &sdk.GetAccountSettingsInput{})
	if err != nil {
		t.Fatal(err)
	}
	limit := got.AccountLimit
	if got.AccountUsage.FunctionCount != 2 || got.AccountUsage.TotalCodeSize != 123 ||
		int64(limit.ConcurrentExecutions) != min(d.cfg.MaxInFlight, d.cfg.MaxTenantInFlight) ||
		*limit.UnreservedConcurrentExecutions != limit.ConcurrentExecutions ||
		limit.CodeSizeZipped != 50<<20 || limit.CodeSizeUnzipped < limit.CodeSizeZipped || limit.TotalCodeSize < 123 {
		t.Errorf("limit %+v, usage %+v", limit, got.AccountUsage)
	}
	d.want(d.do("GET", "/2016-08-19/account-settings/", acmeToken, ""), 200, `"FunctionCount":2`)
}

func TestLambdaLayersAndTags(t *testing.T) {
	d := newFixture(t, "on")
	c, name := d.sdk("acme-key", acmeToken), aws.String("f")
	zip := packed(t, map[string]string{"python/lib.py": ""})
	layer, err := c.PublishLayerVersion(t.Context(), &sdk.PublishLayerVersionInput{
		LayerName: aws.String("lib"), Content: &types.LayerVersionContentInput{ZipFile: zip}})
	if err != nil {
		t.Fatal(err)
	}
	known, err := c.GetLayerVersion(t.Context(), &sdk.GetLayerVersionInput{
		LayerName: layer.LayerArn, VersionNumber: aws.Int64(layer.Version)})
	if err != nil || *known.LayerVersionArn != *layer.LayerVersionArn || known.Content.CodeSize != int64(len(zip)) {
		t.Errorf("layer %+v, %v", known, err)
	}
	code := &types.FunctionCode{ZipFile: packed(t, map[string]string{"bootstrap": "#!/bin/sh"})}
	made, err := c.CreateFunction(t.Context(), &sdk.CreateFunctionInput{
		FunctionName: aws.String("g"), Role: aws.String("r"), Runtime: "provided.al2023", Code: code,
		Layers: []string{*layer.LayerVersionArn},
	})
	if err != nil {
		t.Fatal(err)
	}
	want := api.Layer{Artifact: fmt.Sprintf("%x", sha256.Sum256(zip)), Bytes: int64(len(zip)),
		Name: fmt.Sprint("lib:", layer.Version)}
	if got := d.z.deployed["acme/g"].Layers; len(got) != 1 || got[0] != want ||
		len(made.Layers) != 1 || *made.Layers[0].Arn != *layer.LayerVersionArn {
		t.Errorf("layers %+v, shown as %+v", got, made.Layers)
	}
	_, err = c.UpdateFunctionConfiguration(t.Context(), &sdk.UpdateFunctionConfigurationInput{
		FunctionName: aws.String("g"), Layers: []string{"arn:aws:lambda:us-east-1:123456789012:layer:numpy:3"}})
	fails[*types.InvalidParameterValueException](t, "foreign layer", err, "numpy")

	// Functions keep a layer that was deleted, and others cannot get it.
	for range 2 {
		if _, err := c.DeleteLayerVersion(t.Context(), &sdk.DeleteLayerVersionInput{
			LayerName: aws.String("lib"), VersionNumber: aws.Int64(layer.Version)}); err != nil {
			t.Error(err)
		}
	}
	if _, err = c.UpdateFunctionConfiguration(t.Context(), &sdk.UpdateFunctionConfigurationInput{
		FunctionName: aws.String("g"), Layers: []string{*layer.LayerVersionArn}}); err != nil ||
		!slices.Equal(d.z.deployed["acme/g"].Layers, []api.Layer{want}) {
		t.Errorf("the function has %+v, %v", d.z.deployed["acme/g"].Layers, err)
	}
	_, err = c.UpdateFunctionConfiguration(t.Context(), &sdk.UpdateFunctionConfigurationInput{
		FunctionName: name, Layers: []string{*layer.LayerVersionArn}})
	fails[*types.InvalidParameterValueException](t, "deleted layer", err, "lib")

	arn := made.FunctionArn
	if _, err := c.TagResource(t.Context(), &sdk.TagResourceInput{
		Resource: arn, Tags: map[string]string{"a": "1", "b": "2"}}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.UntagResource(t.Context(), &sdk.UntagResourceInput{
		Resource: arn, TagKeys: []string{"a"}}); err != nil {
		t.Fatal(err)
	}
	tags, err := c.ListTags(t.Context(), &sdk.ListTagsInput{Resource: arn})
	if err != nil || len(tags.Tags) != 1 || tags.Tags["b"] != "2" {
		t.Errorf("tags %v, %v", tags, err)
	}
	if _, err := c.GetFunctionCodeSigningConfig(t.Context(),
		&sdk.GetFunctionCodeSigningConfigInput{FunctionName: name}); err != nil {
		t.Error(err)
	}
}

// Terraform replaces a layer when it reads another name or other runtimes than it has asked for. It updates functions
// only if the layer's ARN has changed, so other content must have another version, also after the first was deleted.
func TestLambdaLayersAreGivenBack(t *testing.T) {
	d := newFixture(t, "on")
	c := d.sdk("acme-key", acmeToken)
	in := sdk.PublishLayerVersionInput{
		LayerName: aws.String("Libs"), Description: aws.String("text"), LicenseInfo: aws.String("MIT"),
		CompatibleRuntimes:      []types.Runtime{types.RuntimePython312, "python3.13"},
		CompatibleArchitectures: []types.Architecture{types.ArchitectureArm64},
	}
	seen := map[string]bool{}
	publish := func(content string) *sdk.PublishLayerVersionOutput {
		t.Helper()
		in.Content = &types.LayerVersionContentInput{ZipFile: packed(t, map[string]string{"python/lib.py": content})}
		made, err := c.PublishLayerVersion(t.Context(), &in)
		if err != nil {
			t.Fatal(err)
		}
		got, err := c.GetLayerVersion(t.Context(), &sdk.GetLayerVersionInput{
			LayerName: aws.String("Libs"), VersionNumber: aws.Int64(made.Version)})
		if err != nil || !strings.HasSuffix(*got.LayerArn, ":layer:Libs") || *got.Description != *in.Description ||
			*got.LayerVersionArn != fmt.Sprintf("%s:%d", *made.LayerArn, made.Version) || *got.LicenseInfo != "MIT" ||
			!slices.Equal(got.CompatibleRuntimes, in.CompatibleRuntimes) || *got.CreatedDate != *made.CreatedDate ||
			!slices.Equal(got.CompatibleArchitectures, in.CompatibleArchitectures) ||
			*got.Content.CodeSha256 != *made.Content.CodeSha256 || got.Version > 1<<53 {
			t.Errorf("got %+v, %v; made %+v", got, err, made)
		}
		seen[*made.LayerVersionArn] = true
		return made
	}
	first := publish("X = 1")
	if again := publish("X = 1"); again.Version != first.Version {
		t.Errorf("a repeated request made version %d after %d", again.Version, first.Version)
	}
	if _, err := c.DeleteLayerVersion(t.Context(), &sdk.DeleteLayerVersionInput{
		LayerName: aws.String("Libs"), VersionNumber: aws.Int64(first.Version)}); err != nil {
		t.Error(err)
	}
	_, err := c.GetLayerVersion(t.Context(), &sdk.GetLayerVersionInput{
		LayerName: aws.String("Libs"), VersionNumber: aws.Int64(first.Version)})
	fails[*types.ResourceNotFoundException](t, "deleted", err, "Libs")
	publish("X = 2")
	in.Description = aws.String("other text")
	publish("X = 2")
	if len(seen) != 3 {
		t.Errorf("ARNs %v, want one for each content and description", seen)
	}
	in.Description = aws.String(strings.Repeat("x", maxLayerRecord))
	_, err = c.PublishLayerVersion(t.Context(), &in)
	fails[*types.InvalidParameterValueException](t, "long text", err, "description")
	if w := d.do("DELETE", "/2018-10-31/layers/Libs/versions/latest", acmeToken, ""); w.Code != 400 {
		t.Errorf("delete a version that is no number: %d %s", w.Code, w.Body)
	}
	in.LayerName = aws.String("no.dots")
	_, err = c.PublishLayerVersion(t.Context(), &in)
	fails[*types.InvalidParameterValueException](t, "name", err, "letters")
}

// The first releases wrote the SHA-256 into the name, and had only version 1. Their ARNs are in the settings of
// functions and in the files of clients.
func TestLambdaLayersOfEarlierReleases(t *testing.T) {
	d := newFixture(t, "on")
	c, name := d.sdk("acme-key", acmeToken), aws.String("f")
	content := packed(t, nil)
	sum, size := fmt.Sprintf("%x", sha256.Sum256(content)), int64(len(content))
	d.want(d.do("PUT", "/v1/artifacts/"+sum, acmeToken, string(content)), 201, sum)
	for _, l := range []struct{ stored, shown string }{{"libs", "libs"}, {"", "layer"}, {"pillow.zip", "pillow-zip"}} {
		f := api.Function{Tenant: "acme", Name: "f", Version: 1, Runtime: api.RuntimeProcess, Artifact: sum,
			ArtifactBytes: 1, MemoryMB: 1, Timeout: time.Second}
		f.Package, f.Layers = api.PackageZip, []api.Layer{{Artifact: sum, Bytes: size, Name: l.stored}}
		d.z.put(f)
		got, err := c.GetFunctionConfiguration(t.Context(), &sdk.GetFunctionConfigurationInput{FunctionName: name})
		if err != nil || len(got.Layers) != 1 || !strings.HasSuffix(*got.Layers[0].Arn, ":layer:"+l.shown+"-"+sum+":1") {
			t.Fatalf("%+v, %v", got, err)
		}
		arn := *got.Layers[0].Arn
		layer, err := c.GetLayerVersion(t.Context(), &sdk.GetLayerVersionInput{
			LayerName: aws.String(strings.TrimSuffix(arn, ":1")), VersionNumber: aws.Int64(1)})
		if err != nil || *layer.LayerVersionArn != arn || layer.Version != 1 || layer.Content.CodeSize != size {
			t.Errorf("layer %+v, %v", layer, err)
		}
		if _, err := c.DeleteLayerVersion(t.Context(), &sdk.DeleteLayerVersionInput{
			LayerName: aws.String(strings.TrimSuffix(arn, ":1")), VersionNumber: aws.Int64(1)}); err != nil {
			t.Error(err)
		}
		f.Layers = nil
		d.z.put(f)
		if _, err := c.UpdateFunctionConfiguration(t.Context(), &sdk.UpdateFunctionConfigurationInput{
			FunctionName: name, Layers: []string{arn}}); err != nil {
			t.Fatal(err)
		}
		if now := d.z.deployed["acme/f"].Layers; len(now) != 1 || now[0].Artifact != sum {
			t.Errorf("layers %+v", now)
		}
	}
}
