package api

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// A model server, such as Ollama or vLLM, is attached as a node. Each model that it lists is a function of
// RuntimeModel, and a loaded model is a warm sandbox. (The scheduler's predictor is in package learner.)

// Limits of model servers.
const (
	// MaxModels limits the models of one server. A node ignores further ones.
	MaxModels = 256
	// MaxModelName limits a model's name, in bytes.
	MaxModelName = 256
)

// The kinds of model servers.
const (
	// ServerOllama loads and unloads models on request.
	ServerOllama = "ollama"
	// ServerRouter is llama.cpp in router mode, which does so too.
	ServerRouter = "llamacpp-router"
	// ServerOpenAI is any other server with OpenAI's API. All its models count as loaded.
	ServerOpenAI = "openai"
)

// The paths of model servers.
const (
	PathChat        = "/v1/chat/completions"
	PathCompletions = "/v1/completions"
	PathEmbeddings  = "/v1/embeddings"
	PathResponses   = "/v1/responses"
	PathMessages    = "/v1/messages"
	PathCountTokens = "/v1/messages/count_tokens"
	PathRerank      = "/v1/rerank"
)

// ModelPaths are the only paths that callers can reach on a model server. Others would let them delete models.
var ModelPaths = []string{
	PathChat, PathCompletions, PathEmbeddings, PathResponses, PathMessages, PathCountTokens, PathRerank,
}

// ModelServer is the state of an attached server. Nobody changes a value after it has been passed on.
type ModelServer struct {
	// URL has no credentials. Kind is empty until the server has responded once.
	URL  string `msgpack:"u" json:"url"`
	Kind string `msgpack:"k,omitempty" json:"kind,omitempty"`
	// Down says why the server cannot take calls; empty if it can. Models is empty while it is down.
	Down string `msgpack:"d,omitempty" json:"down,omitempty"`
	// MemoryMB is how much its loaded models may take together.
	MemoryMB int `msgpack:"m" json:"memory_mb"`
	// MemoryBasis is MemoryEstimated or MemoryUnknown; empty if an operator has set MemoryMB.
	MemoryBasis string `msgpack:"mb,omitempty" json:"memory_basis,omitempty"`
	// Parallel is how many calls one loaded model runs at once, unless ServedModel.Parallel is set.
	Parallel int `msgpack:"p" json:"parallel"`
	// MaxLoaded limits the loaded models, not counting those without memory; 0 is no limit.
	MaxLoaded int `msgpack:"ml,omitempty" json:"max_loaded,omitempty"`
	// Paths are the ModelPaths that it is expected to serve. See Serves.
	Paths []string `msgpack:"pa,omitempty" json:"paths,omitempty"`
	// Stamp is equal in two nodes only if they have attached the same server. It changes with calls, and is often empty.
	Stamp string `msgpack:"st,omitempty" json:"stamp,omitempty"`
	// Models are sorted by Name.
	Models []ServedModel `msgpack:"md,omitempty" json:"models"`
	// Usage counts since the node has started. It is sorted by tenant and model.
	Usage []ModelUsage `msgpack:"us,omitempty" json:"usage,omitempty"`
}

// ModelUsage counts the tokens of one tenant's calls of one model.
type ModelUsage struct {
	Tenant       string `msgpack:"t" json:"tenant"`
	Model        string `msgpack:"m" json:"model"`
	InputTokens  int64  `msgpack:"i" json:"input_tokens"`
	OutputTokens int64  `msgpack:"o" json:"output_tokens"`
}

// Values of ModelServer.MemoryBasis.
const (
	MemoryEstimated = "estimated" // from evictions
	MemoryUnknown   = "unknown"   // MemoryMB is the sum of all models, so it limits nothing
)

// ServedModel is one model of a server.
type ServedModel struct {
	// Name is the CanonicalModel of ID, which is how the server lists it, or an operator's alias.
	Name string `msgpack:"n" json:"name"`
	ID   string `msgpack:"i" json:"id"`
	// MemoryMB is what it takes on this server when loaded: measured, or estimated from its file until then. Of the
	// names that share a loaded copy, only one has its memory.
	MemoryMB int  `msgpack:"m" json:"memory_mb"`
	Loaded   bool `msgpack:"l,omitempty" json:"loaded"`
	// TokensPerS is the recent output rate of one call; 0 if it is not known.
	TokensPerS float64 `msgpack:"t,omitempty" json:"tokens_per_s,omitempty"`
	// Parallel replaces ModelServer.Parallel, unless it is 0.
	Parallel int `msgpack:"p,omitempty" json:"parallel,omitempty"`
	// Context is the context length of one call, in tokens; 0 if it is not known.
	Context int `msgpack:"c,omitempty" json:"context_length,omitempty"`
	// Weights identifies its file in an Ollama. It is empty for other servers.
	Weights string `msgpack:"w,omitempty" json:"weights,omitempty"`
}

// Find returns the model with a canonical name, or nil.
func (s *ModelServer) Find(name string) *ServedModel {
	i, ok := slices.BinarySearchFunc(s.Models, name, func(m ServedModel, name string) int {
		return strings.Compare(m.Name, name)
	})
	if !ok {
		return nil
	}
	return &s.Models[i]
}

// NeedMB is the memory accounted to a model. One that exceeds the server's memory takes all of it: the
// server then runs a part of it on the CPU.
func (s *ModelServer) NeedMB(m *ServedModel) int { return min(m.MemoryMB, s.MemoryMB) }

// ParallelOf is how many calls of a model the server runs at once.
func (s *ModelServer) ParallelOf(name string) int {
	if m := s.Find(name); m != nil && m.Parallel > 0 {
		return m.Parallel
	}
	return s.Parallel
}

// Replaces reports whether a load of m unloads another model, however much memory is free. Ollama has one copy of each
// file, and reloads it for a model with other options, such as num_ctx. m may be nil.
func (s *ModelServer) Replaces(m *ServedModel, loaded string) bool {
	if m == nil || m.Weights == "" || m.Name == loaded {
		return false
	}
	other := s.Find(loaded)
	return other != nil && other.Weights == m.Weights
}

// Serves reports whether the server is expected to serve one of ModelPaths.
func (s *ModelServer) Serves(path string) bool {
	return path == PathChat || path == PathCompletions || path == PathEmbeddings || slices.Contains(s.Paths, path)
}

// ShorterContext returns the shorter of two context lengths that are known.
func ShorterContext(a, b int) int { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// activeModels is how many models of one server may run their full number of calls at once.
const activeModels = 4

// Slots is how many calls the server runs at once, over all its models.
func (s *ModelServer) Slots() int {
	parallel := max(s.Parallel, 1)
	for i := range s.Models {
		parallel = max(parallel, s.Models[i].Parallel)
	}
	return min(parallel*min(max(len(s.Models), 1), activeModels), MaxRunning)
}

// BatchCost is the assumed GPU time of each further call in one model, relative to the first call.
const BatchCost = 0.25

// Turns is the slowdown factor of calls on a server that runs so many calls of so many models.
// Models take turns on the GPU, and the calls of one model are batched.
func Turns(models, calls int) float64 { return float64(models) + BatchCost*float64(calls-models) }

// CanonicalModel returns the one spelling of a model's name under which all servers list it. Ollama ignores case, and
// its default tag is "latest".
func CanonicalModel(model string) string {
	return strings.TrimSuffix(strings.ToLower(model), ":latest")
}

// CheckModel reports whether s can name a model.
func CheckModel(s string) error {
	if CanonicalModel(s) == "" || len(s) > MaxModelName || !utf8.ValidString(s) ||
		strings.ContainsFunc(s, unicode.IsControl) {
		return fmt.Errorf("%w: model %q: want 1-%d bytes of text", ErrInvalid, clip(s), MaxModelName)
	}
	return nil
}

var slugRE = regexp.MustCompile(`[a-z0-9]+`)

// ModelFunction returns the name of a model's function: a readable part, and a hash that tells similar names apart.
func ModelFunction(model string) string {
	const maxSlug = 48
	name := CanonicalModel(model)
	slug := strings.Join(slugRE.FindAllString(name, -1), "-")
	slug = strings.TrimSuffix(slug[:min(len(slug), maxSlug)], "-")
	sum := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%s-%x", cmp.Or(slug, "model"), sum[:5])
}

// FunctionOf returns the function of a model. Its memory is only a hint: each server reports its own value.
func FunctionOf(tenant string, m *ServedModel) Function {
	return Function{
		Tenant: tenant, Name: ModelFunction(m.ID), Runtime: RuntimeModel, MemoryMB: min(max(m.MemoryMB, 1), maxMemoryMB),
		Timeout: MaxTimeout, Model: m.ID,
	}
}

// IsModel reports whether f is a model of attached servers.
func (f *Function) IsModel() bool { return f.Runtime == RuntimeModel }

// SandboxKey names f's sandboxes in reports. It is Key, except for models: a server has one copy of each, which may
// have been loaded before any tenant or version existed. If there is a SecretsStamp, it follows after "~".
func (f *Function) SandboxKey() string {
	if f.IsModel() {
		return ModelKey(CanonicalModel(f.Model))
	}
	if f.SecretsStamp != 0 {
		return fmt.Sprintf("%s~%x", f.Key(), f.SecretsStamp)
	}
	return f.Key()
}

// ModelKey is the SandboxKey of the model with a canonical name.
func ModelKey(name string) string { return "model:" + name }

func (f *Function) validateModel(v *Validator) {
	v.Add(CheckModel(f.Model))
	v.Require(f.Name == ModelFunction(f.Model), "function %s: want the name %s", clip(f.Name), ModelFunction(f.Model))
	v.Require(f.Artifact == "" && f.ArtifactBytes == 0, "model %q with an artifact", clip(f.Model))
}
