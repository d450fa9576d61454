package lambda

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
	"github.com/rubato-faas/rubato/internal/setting"
)

// configuration is a function as AWS clients see it.
type configuration struct {
	FunctionName, FunctionArn, Runtime, Handler, Role, Description string

	CodeSize                int64
	CodeSha256              string
	Timeout, MemorySize     int
	LastModified            string `json:",omitempty"`
	Version                 string
	State, LastUpdateStatus string
	PackageType, RevisionId string
	Architectures           []string
	Environment             *environment `json:",omitempty"`
	Layers                  []layerRef   `json:",omitempty"`
	ImageConfigResponse     *imageConfig `json:",omitempty"`
	keptSettings
}

type imageConfig struct{ ImageConfig map[string]any }

type environment struct{ Variables map[string]string }

type layerRef struct {
	Arn      string
	CodeSize int64
}

// archs maps AWS' names of architectures to Go's.
var archs = map[string]string{"x86_64": "amd64", "arm64": "arm64"}

// describe returns the configuration of a version. published says that the caller asked for this version, and not for
// the latest one.
func (r *request) describe(f *api.Function, published bool) configuration {
	c := configuration{
		FunctionName: f.Name, FunctionArn: sandbox.ARN(f.Tenant, f.Name), Runtime: f.RuntimeName, Handler: f.Handler,
		Role: f.Role, Description: f.Description, CodeSize: f.ArtifactBytes,
		CodeSha256: codeSum(f.Artifact), Timeout: int((f.Timeout + time.Second - 1) / time.Second),
		MemorySize: f.MemoryMB, Version: latest, State: "Active", LastUpdateStatus: "Successful", PackageType: "Zip",
		RevisionId: revision(f), Architectures: []string{"x86_64"},
		keptSettings: keptOf(f),
	}
	if f.Package == api.PackageImage {
		c.PackageType = "Image"
	}
	if f.ModifiedMs != 0 {
		c.LastModified = formatTime(time.UnixMilli(f.ModifiedMs))
	}
	if published {
		c.Version = strconv.FormatUint(f.Version, 10)
		c.FunctionArn += ":" + c.Version
	}
	if used, ok := interpreterOf(f.RuntimeName); !ok || used != f.Interpreter { // was deployed in another way since then
		c.Runtime = "provided.al2023"
		if f.Interpreter != "" {
			c.Runtime = f.Interpreter
		}
	}
	if f.Needs.Arch == "arm64" {
		c.Architectures[0] = "arm64"
	}
	if len(f.Env) > 0 {
		c.Environment = &environment{r.VisibleEnv(f.Env)}
	}
	for i := range f.Layers {
		c.Layers = append(c.Layers, layerRef{layerARN(f.Tenant, &f.Layers[i]), f.Layers[i].Bytes})
	}
	var image imageConfig
	if kept(f, keptImage, "", &image.ImageConfig); image.ImageConfig != nil {
		c.ImageConfigResponse = &image
	}
	return c
}

// codeSum returns the digest of an artifact as AWS clients read it.
func codeSum(digest string) string {
	sum, _ := hex.DecodeString(digest) // was checked when it was stored
	return base64.StdEncoding.EncodeToString(sum)
}

// formatTime writes a time as AWS clients read it.
func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000-0700") }

// revision changes with each deployment. Clients send it for optimistic locking.
func revision(f *api.Function) string {
	return fmt.Sprintf("%.8s-0000-4000-8000-%012x", f.Artifact, f.Version)
}

// settings are the fields of CreateFunction and UpdateFunctionConfiguration. Those that are nil stay as they are.
type settings struct {
	FunctionName, PackageType, RevisionId string
	Description, Handler, Role, Runtime   *string
	MemorySize, Timeout                   *int
	Environment                           *environment
	Layers                                []string
	Architectures                         []string
	Tags                                  map[string]string
	Publish                               bool
	Code                                  codeSource
	keptSettings
	ImageConfig          map[string]any
	CodeSigningConfigArn *string

	// A function that needs one of these would not work here, so they are rejected. VpcConfig is also one if it has
	// subnets.
	DeadLetterConfig  struct{ TargetArn string }
	FileSystemConfigs []any
	DurableConfig     *json.RawMessage
}

// apply changes a function's settings, except its code and layers.
func (s *settings) apply(f *api.Function) error {
	var errs []error
	reject := func(set bool, what string) {
		if set {
			errs = append(errs, fmt.Errorf("%w: %s is not supported (docs/guides/lambda-api.md)", api.ErrInvalid,
				what))
		}
	}
	for k, v := range s.VpcConfig {
		reject(strings.EqualFold(k, "SubnetIds") && hasValue(v), "VpcConfig")
	}
	reject(s.DeadLetterConfig.TargetArn != "", "DeadLetterConfig")
	reject(len(s.FileSystemConfigs) > 0, "FileSystemConfigs")
	reject(s.DurableConfig != nil, "DurableConfig")
	reject(s.PackageType != "" && s.PackageType != "Zip", "PackageType "+s.PackageType)
	patch, err := s.patch()
	*f = patch.Apply(*f)
	s.keep(f)
	if s.ImageConfig != nil {
		keep(f, keptImage, s.ImageConfig, "")
	}
	if s.CodeSigningConfigArn != nil {
		keep(f, keptSigning, *s.CodeSigningConfigArn, "")
	}
	return errors.Join(append(errs, err, setArchitecture(f, s.Architectures))...)
}

// patch translates the fields that have a counterpart here.
func (s *settings) patch() (p setting.Patch, err error) {
	for key, text := range map[string]*string{
		"description": s.Description, "handler": s.Handler, "role": s.Role, "runtime-name": s.Runtime,
	} {
		if text != nil {
			p.Set(key, *text)
		}
	}
	if s.MemorySize != nil {
		p.Set("memory", *s.MemorySize)
	}
	if s.Timeout != nil {
		p.Set("run-timeout", time.Duration(min(*s.Timeout, int(api.MaxTimeout/time.Second)+1))*time.Second)
	}
	if s.Environment != nil {
		p.Set("env", s.Environment.Variables)
	}
	if s.Tags != nil {
		p.Set("owner-tags", s.Tags)
	}
	if s.Runtime != nil {
		interpreter, ok := interpreterOf(*s.Runtime)
		if p.Set("runtime", interpreter); !ok {
			err = fmt.Errorf("%w: Runtime %.80q: want provided.al2023, provided.al2, or one that begins with python3 or "+
				"nodejs", api.ErrInvalid, *s.Runtime)
		}
	}
	return p, err
}

// interpreterOf returns what runs functions with this runtime of AWS; "" means that they are programs.
func interpreterOf(runtime string) (interpreter string, ok bool) {
	for _, name := range api.Interpreters {
		if strings.HasPrefix(runtime, name) {
			return name, true
		}
	}
	return "", strings.HasPrefix(runtime, "provided")
}

func setArchitecture(f *api.Function, names []string) error {
	if len(names) == 0 {
		return nil
	}
	arch, ok := archs[names[0]]
	if !ok || len(names) > 1 {
		return fmt.Errorf("%w: Architectures %.80q: want x86_64 or arm64", api.ErrInvalid, names)
	}
	f.Needs.Arch = arch
	return nil
}
