package lambda

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"

	"github.com/rubato-faas/rubato/api"
)

// keptSettings are settings that have no effect here. Clients read them back as they have written them: Terraform
// plans a change for each one that differs.
type keptSettings struct {
	AcceleratorConfig, CapacityProviderConfig, EphemeralStorage, LoggingConfig, RuntimeConfig, SnapStart, TenancyConfig,
	TracingConfig, VpcConfig map[string]any `json:",omitempty"`
	KMSKeyArn *string `json:",omitempty"`
}

// Settings without an effect that clients read in another form than they write them, or from another document.
const (
	keptImage   = "ImageConfig"
	keptSigning = "CodeSigningConfigArn"
	keptCodeKey = "SourceKMSKeyArn"
	keptKey     = "KMSKeyArn"
)

// protections are the settings whose owners would rely on an effect, each with what to do instead.
var protections = [][2]string{
	{api.KeptTenancy, "the calls of all your tenants would share sandboxes. Create one function for each of them"},
	{keptKey, "variables would be stored as plain text. Remove the setting, and use rubato secret set"},
	{keptCodeKey, "the code would be stored unencrypted. Remove the setting"},
	{keptSigning, "unsigned code would be deployed. Remove the setting"},
}

// checkProtections rejects those that are new in f. A function that has one may keep it, so that it can be updated.
func checkProtections(before, f *api.Function) error {
	for _, p := range protections {
		if name := p[0]; f.Kept[name] != "" && f.Kept[name] != before.Kept[name] {
			return fmt.Errorf("%w: %s is not supported, since %s", api.ErrInvalid, name, p[1])
		}
	}
	return nil
}

// keptObject is a setting that is an object. defaultJSON is what AWS returns for functions without the setting.
type keptObject struct {
	name, defaultJSON string
	value             *map[string]any
}

func (k *keptSettings) objects() []keptObject {
	return []keptObject{
		{"AcceleratorConfig", "", &k.AcceleratorConfig},
		{"CapacityProviderConfig", "", &k.CapacityProviderConfig},
		{"EphemeralStorage", `{"Size":512}`, &k.EphemeralStorage},
		{"LoggingConfig", `{"LogFormat":"Text"}`, &k.LoggingConfig},
		{"RuntimeConfig", "", &k.RuntimeConfig},
		{"SnapStart", `{"ApplyOn":"None"}`, &k.SnapStart},
		{"TenancyConfig", "", &k.TenancyConfig},
		{"TracingConfig", `{"Mode":"PassThrough"}`, &k.TracingConfig},
		{"VpcConfig", "", &k.VpcConfig},
	}
}

// keep stores the settings that a request has.
func (k *keptSettings) keep(f *api.Function) {
	for _, o := range k.objects() {
		if *o.value != nil {
			keep(f, o.name, *o.value, o.defaultJSON)
		}
	}
	if k.KMSKeyArn != nil {
		keep(f, keptKey, *k.KMSKeyArn, "")
	}
}

// keep stores one setting. An empty or default value is removed.
func keep(f *api.Function, name string, value any, defaultJSON string) {
	kept := maps.Clone(f.Kept) // the scheduler shares the old one
	b, err := json.Marshal(value)
	if err != nil || string(b) == defaultJSON || !hasValue(value) { // what comes from a document has no error
		delete(kept, name)
	} else {
		if kept == nil {
			kept = map[string]string{}
		}
		kept[name] = string(b)
	}
	if len(kept) == 0 {
		kept = nil
	}
	f.Kept = kept
}

// hasValue reports whether a value has more than empty parts. Clients send such values to remove a setting.
func hasValue(value any) bool {
	switch v := value.(type) {
	case nil:
		return false
	case string:
		return v != ""
	case bool:
		return v
	case []any:
		return len(v) > 0
	case map[string]any:
		for _, part := range v {
			if hasValue(part) {
				return true
			}
		}
		return false
	}
	return true
}

// kept reads a setting. It leaves to as it is if the function has none, or if its owner has stored something else with
// PUT /v1/functions/{name}.
func kept[T any](f *api.Function, name, defaultJSON string, to *T) {
	var v T
	if s := cmp.Or(f.Kept[name], defaultJSON); s != "" && json.Unmarshal([]byte(s), &v) == nil {
		*to = v
	}
}

// keptOf returns the settings of a function as a part of its configuration.
func keptOf(f *api.Function) (k keptSettings) {
	for _, o := range k.objects() {
		kept(f, o.name, o.defaultJSON, o.value)
	}
	if k.SnapStart != nil {
		k.SnapStart["OptimizationStatus"] = "Off"
	}
	kept(f, keptKey, "", &k.KMSKeyArn)
	return k
}

// getSigning serves GET /2020-06-30/functions/{name}/code-signing-config.
func getSigning(_ *request, f *api.Function) (any, error) {
	var out struct {
		CodeSigningConfigArn string `json:",omitempty"`
		FunctionName         string `json:",omitempty"`
	}
	if kept(f, keptSigning, "", &out.CodeSigningConfigArn); out.CodeSigningConfigArn != "" {
		out.FunctionName = f.Name
	}
	return out, nil
}

// deleteSigning serves DELETE /2020-06-30/functions/{name}/code-signing-config.
func (fs *functions) deleteSigning(r *request, f *api.Function) (any, error) {
	if f.Kept[keptSigning] == "" {
		return nil, nil
	}
	keep(f, keptSigning, "", "")
	return fs.deploy(r, f, false)
}
