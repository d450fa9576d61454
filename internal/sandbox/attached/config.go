package attached

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/bom"
)

// Config names a model server. The zero value attaches none.
type Config struct {
	URL        string `koanf:"url" doc:"Ollama or OpenAI-compatible server whose models the node runs, and nothing else"`
	APIKey     string `koanf:"api_key" secret:"true" doc:"API key of that server"`
	APIKeyFile string `koanf:"api_key_file" doc:"file with that API key"`
	// MemoryMB is the memory for loaded models. Servers do not report it. With 0, see memoryLimit.
	MemoryMB int `koanf:"memory_mb" doc:"memory for the models of Ollama or a llama.cpp router, in MB; 0 is unknown"`
	// Parallel is how many calls one model runs at once. Too many queue in the server, where no scheduler sees them.
	Parallel int `koanf:"parallel" doc:"concurrent calls per model; 0 is 1 for Ollama, llama.cpp's slots, or 8"`
	// Aliases are further names of the server's models. One replaces a model that has its name.
	Aliases []string `koanf:"aliases" doc:"further names for that server's models, each ALIAS=MODEL"`
}

// Enabled reports whether a server is named.
func (c Config) Enabled() bool { return c.URL != "" }

// Validate reports all errors at once. It reads the key's file.
func (c Config) Validate() error {
	v := api.Validator{Prefix: "attach."}
	if !c.Enabled() {
		v.Require(c.APIKey+c.APIKeyFile == "" && c.MemoryMB == 0 && c.Parallel == 0 && len(c.Aliases) == 0,
			"url: want the server's address, since other settings of attach are set")
		return v.Err()
	}
	_, err := ParseURL(c.URL)
	v.Require(err == nil, "url: %w", err)
	_, err = c.key()
	v.Require(err == nil, "%w", err)
	v.Require(c.MemoryMB >= 0, "memory_mb %d: want at least 0", c.MemoryMB)
	v.Require(c.Parallel >= 0 && c.Parallel <= api.MaxRunning, "parallel %d: want 0-%d", c.Parallel, api.MaxRunning)
	seen := map[string]bool{}
	for _, text := range c.Aliases {
		alias, model := splitAlias(text)
		v.Require(api.CheckModel(alias) == nil && api.CheckModel(model) == nil,
			"aliases: %.100q: want ALIAS=MODEL, like coder=qwen3-coder:30b", text)
		v.Require(!seen[api.CanonicalModel(alias)], "aliases: %.100q is defined twice", alias)
		seen[api.CanonicalModel(alias)] = true
	}
	return v.Err()
}

func splitAlias(text string) (alias, model string) {
	alias, model, _ = strings.Cut(text, "=")
	return strings.TrimSpace(alias), strings.TrimSpace(model)
}

// ollamaPort is the port of an address that has neither a scheme nor a port, as in OLLAMA_HOST.
const ollamaPort = "11434"

// ParseURL returns the base URL of a server, without a trailing "/", "/v1" or "/api". It also accepts HOST and
// HOST:PORT. Its errors do not quote s, which may contain a key.
func ParseURL(s string) (*url.URL, error) {
	s = strings.TrimSpace(s)
	bare := !strings.Contains(s, "://")
	if bare {
		s = "http://" + s
	}
	u, err := url.Parse(s)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || !validPort(u.Port()) {
		return nil, errors.New("want an HTTP address, like http://gpu1:11434")
	}
	if u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return nil, errors.New("want an address without credentials or a query; a key belongs in api_key_file")
	}
	if bare && u.Port() == "" {
		u.Host = net.JoinHostPort(u.Hostname(), ollamaPort)
	}
	path := strings.TrimRight(u.Path, "/")
	if base, ok := strings.CutSuffix(path, "/v1"); ok {
		path = base
	} else {
		path = strings.TrimSuffix(path, "/api")
	}
	return &url.URL{Scheme: u.Scheme, Host: strings.ToLower(u.Host), Path: strings.TrimRight(path, "/")}, nil
}

func validPort(port string) bool {
	n, err := strconv.ParseUint(port, 10, 16)
	return port == "" || err == nil && n > 0
}

// key returns the API key, or "" if there is none.
func (c Config) key() (string, error) {
	key, setting := c.APIKey, "api_key"
	if c.APIKeyFile != "" {
		if key != "" {
			return "", errors.New("api_key and api_key_file: want only one of them")
		}
		b, err := os.ReadFile(c.APIKeyFile)
		if err != nil {
			return "", fmt.Errorf("api_key_file: %w", err)
		}
		key, setting = string(b), "api_key_file"
	}
	key = strings.TrimSpace(string(bom.Decode([]byte(key))))
	if key == "" && c.APIKeyFile != "" || strings.ContainsFunc(key, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", fmt.Errorf("%s: want only the key: one word of ASCII characters", setting)
	}
	return key, nil
}
