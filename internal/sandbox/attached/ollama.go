package attached

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/api"
)

const (
	// showBudget is how long one poll looks up new models. The next poll continues.
	showBudget = time.Second
	// psTimeout is how much longer than /api/tags a poll waits for /api/ps. Since Ollama 0.32.4, that route can block
	// while any model loads. In 0.40, it does for models that run on MLX.
	psTimeout = time.Second
)

// What is known of Ollama 0.40.
var (
	ollamaPaths = []string{api.PathResponses, api.PathMessages}
	// serialFamilies run one call at a time, whatever OLLAMA_NUM_PARALLEL is.
	serialFamilies = strings.Fields("lfm2 lfm2moe mllama nemotron_h nemotron_h_moe nemotron_h_omni qwen35 qwen35moe " +
		"qwen3next qwen3vl qwen3vlmoe")
	// reloadRE matches the lines of a Modelfile in which two models must agree to share a loaded copy.
	reloadRE = regexp.MustCompile(`(?m)^(FROM|ADAPTER|DRAFT|PARAMETER ` +
		`(num_ctx|num_batch|num_gpu|main_gpu|use_mmap|num_thread|draft_num_predict)) .+$`)
)

// ollamaList is the response of /api/tags and /api/ps.
type ollamaList struct {
	Models []struct {
		Name, Digest string
		Size         int64
		ExpiresAt    time.Time `json:"expires_at"`
		Context      int       `json:"context_length"`
		RemoteHost   string    `json:"remote_host"`
	}
}

func (in *inspector) ollama(ctx context.Context) (inventory, error) {
	inv := inventory{kind: api.ServerOllama, paths: ollamaPaths, usageOnRequest: true}
	var tags, ps ollamaList
	began := time.Now()
	if err := in.fetch(ctx, "/api/tags", nil, &tags); err != nil {
		return inv, err
	}
	psCtx, cancel := context.WithTimeout(ctx, time.Since(began)+psTimeout)
	defer cancel()
	switch err := in.fetch(psCtx, "/api/ps", nil, &ps); {
	case err != nil && psCtx.Err() != nil:
		inv.stale = true
	case err != nil:
		return inv, err
	case ps.Models == nil: // some servers return 200 for any path
		return inv, &responseError{"/api/ps", http.StatusOK, "the body has no list of models"}
	}
	inv.models, inv.loaded = in.describe(ctx, &tags), map[string]loadedCopy{}
	for _, m := range ps.Models {
		key := cmp.Or(in.shown[m.Digest].copy, m.Digest, m.Name)
		inv.loaded[key] = loadedCopy{bytes: m.Size, context: m.Context, expires: m.ExpiresAt}
	}
	return inv, nil
}

// describe returns the listed models, and looks up those that are new.
func (in *inspector) describe(ctx context.Context, tags *ollamaList) (models []listed) {
	ctx, cancel := context.WithTimeout(ctx, showBudget)
	defer cancel()
	shown := map[string]listed{}
	for _, tag := range tags.Models {
		m := cmp.Or(shown[tag.Digest], in.shown[tag.Digest])
		if tag.RemoteHost != "" { // a cloud model
			m, tag.Size = listed{permanent: true, parallel: defaultParallel}, 0
		} else if m.copy == "" {
			m = in.show(ctx, tag.Name, tag.Digest)
		}
		shown[tag.Digest] = m
		m.id, m.bytes, m.copy = tag.Name, tag.Size, cmp.Or(m.copy, tag.Digest, tag.Name)
		models = append(models, m)
	}
	in.shown = shown
	return models
}

// show looks up a model. Without a response, it returns the zero value.
func (in *inspector) show(ctx context.Context, model, digest string) (m listed) {
	var show struct {
		Modelfile    string
		Capabilities []string
		Details      struct{ Family string }
		Info         map[string]any `json:"model_info"`
	}
	if err := in.fetch(ctx, "/api/show", map[string]string{"model": model}, &show); err != nil && statusOf(err) == 0 {
		return m
	}
	lines := reloadRE.FindAllString(show.Modelfile, -1)
	for _, line := range lines {
		if file, ok := strings.CutPrefix(line, "FROM "); ok && m.weights == "" {
			m.weights = shortName(file)
		} else if tokens, ok := strings.CutPrefix(line, "PARAMETER num_ctx "); ok {
			n, _ := strconv.ParseFloat(tokens, 64) // Ollama prints large numbers with an exponent
			trained, _ := show.Info[fmt.Sprint(show.Info["general.architecture"], ".context_length")].(float64)
			m.context = int(min(n, cmp.Or(trained, n)))
		}
	}
	if slices.Sort(lines); m.weights == "" {
		lines = []string{digest}
	}
	m.copy = strings.Join(lines, "\n")
	if len(show.Capabilities) > 0 && !slices.Contains(show.Capabilities, "completion") ||
		slices.Contains(serialFamilies, show.Details.Family) {
		m.parallel = 1
	}
	return m
}

// shortName names a file of weights in the same way on all servers.
func shortName(path string) string {
	name := path[strings.LastIndexAny(path, `/\`)+1:]
	if digest, ok := strings.CutPrefix(name, "sha256-"); ok {
		name = fmt.Sprintf("%.12s", digest)
	}
	return printable(name)
}

// ollamaLoad is a request without a prompt. Ollama loads the model, or unloads it if KeepAlive is 0.
type ollamaLoad struct {
	Model     string   `json:"model"`
	KeepAlive *float64 `json:"keep_alive,omitempty"` // seconds; nil for the server's OLLAMA_KEEP_ALIVE
}

func (s *Server) loadInOllama(ctx context.Context, m listed) error {
	request := ollamaLoad{Model: m.id}
	if s.keepAlive > 0 {
		request.KeepAlive = new(s.keepAlive.Seconds())
	}
	err := s.client.fetch(ctx, "/api/generate", request, new(struct{}))
	if statusOf(err) == http.StatusBadRequest { // an embedding model
		err = s.client.fetch(ctx, "/api/embed", request, new(struct{}))
	}
	if status := statusOf(err); status == http.StatusBadRequest || status == http.StatusInternalServerError {
		return fmt.Errorf("%w %q: %w", errCannotLoad, m.id, err)
	}
	return err
}

// stampOf returns api.ModelServer.Stamp. No two servers agree on the nanosecond at which a model expires.
func stampOf(loaded map[string]loadedCopy) string {
	var first time.Time
	for _, l := range loaded {
		if l.expires.Nanosecond() != 0 && (first.IsZero() || l.expires.Before(first)) {
			first = l.expires
		}
	}
	if first.IsZero() {
		return ""
	}
	return first.UTC().Format(time.RFC3339Nano)
}
