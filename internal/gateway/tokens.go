package gateway

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/api"
)

// tokensDebounce is how long the tokens file must stay the same before it is used: a file that is being copied may be
// valid without some of its tokens. It is also the polling interval.
const tokensDebounce = time.Second

// tokensFile detects changes of the tokens file. Requests poll it, so an idle gateway does nothing.
type tokensFile struct {
	cfg  Config // with the tokens that are not from the file
	log  *slog.Logger
	last atomic.Pointer[time.Time] // of the last poll

	polling sync.Mutex
	used    []byte // the text that was last used, or rejected
	seen    []byte // the text at the last poll
}

// changed returns all tokens if the file has changed. While it is missing or invalid, the previous tokens stay valid.
func (f *tokensFile) changed(now time.Time) ([]Token, bool) {
	last := f.last.Load()
	recent := last != nil && now.Sub(*last).Abs() < tokensDebounce
	if f.cfg.Auth == "off" || f.cfg.TokensFile == "" || recent || !f.polling.TryLock() {
		return nil, false
	}
	defer f.polling.Unlock()
	f.last.Store(new(now))
	text, written, err := f.read()
	settled := now.Sub(written) >= tokensDebounce || f.seen != nil && bytes.Equal(text, f.seen)
	if f.seen = text; !settled || bytes.Equal(text, f.used) {
		return nil, false
	}
	f.used = text
	var list []Token
	if err == nil {
		list, err = f.cfg.with(text)
	}
	if err != nil {
		f.log.Error("cannot use the changed tokens file; the previous tokens stay valid", "err", err)
		return nil, false
	}
	f.log.Info("read the changed tokens file", "file", f.cfg.TokensFile)
	return list, true
}

// read returns the file's text and when it was written. After an error, the text is a comment that has the error.
func (f *tokensFile) read() (text []byte, written time.Time, err error) {
	var st os.FileInfo
	if st, err = os.Stat(f.cfg.TokensFile); err == nil {
		written = st.ModTime()
		text, err = os.ReadFile(f.cfg.TokensFile)
	}
	if err != nil {
		return []byte("# " + err.Error()), time.Now(), err
	}
	return text, written, nil
}

// with returns the configuration's own tokens and those of a text.
func (c Config) with(text []byte) ([]Token, error) {
	list, err := parseTokens(c.TokensFile, text)
	if err != nil {
		return nil, err
	}
	c.Tokens, c.TokensFile = slices.Concat(c.Tokens, list), ""
	return c.Tokens, c.Validate()
}

// TokensHash returns a hash of the tokens in the configuration and the tokens file. It is equal for gateways that
// accept the same, and empty if callers need none.
func (c Config) TokensHash() (string, error) {
	list, _, err := c.tokens()
	if err = errors.Join(err, c.Validate()); err != nil || c.Auth == "off" {
		return "", err
	}
	var lines []string
	for _, t := range slices.Concat(c.Tokens, list) {
		line := fmt.Sprintf("%q %q %v %q", t.Token, t.Tenant, t.Operator, t.AccessKey)
		if t.CallOnly { // other tokens have the same hash in all releases
			line += " call_only"
		}
		lines = append(lines, line)
	}
	slices.Sort(lines) // the order in the file does not matter
	sum := sha256.Sum256([]byte(strings.Join(lines, "\n")))
	return hex.EncodeToString(sum[:8]), nil
}

// tokens reads the tokens file, and also returns its text. With auth off, it reads nothing.
func (c Config) tokens() ([]Token, []byte, error) {
	if c.Auth == "off" || c.TokensFile == "" {
		return nil, nil, nil
	}
	text, err := os.ReadFile(c.TokensFile)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: gateway tokens: %w", api.ErrInvalid, err)
	}
	list, err := parseTokens(c.TokensFile, text)
	return list, text, err
}

// parseTokens reads a list of tokens, and after a line "---" a list of call-only ones. Releases up to 1a12ec2b read
// only the first YAML document, and reject unknown fields there. So they accept the file, but no call-only token.
func parseTokens(path string, text []byte) (tokens []Token, err error) {
	nodes, strict := yaml.NewDecoder(bytes.NewReader(text)), yaml.NewDecoder(bytes.NewReader(text))
	strict.KnownFields(true)
	for first := true; first || bytes.Contains(text, []byte("call_only")); first = false {
		list, err := nextTokens(nodes, strict)
		if !first && errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil,
				fmt.Errorf("gateway tokens %s: %w: want a list of {token, tenant, operator, access_key, call_only}: %w",
					path, api.ErrInvalid, err)
		}
		if i := slices.IndexFunc(list, func(t Token) bool { return t.CallOnly == first }); i >= 0 {
			return nil, fmt.Errorf(`gateway tokens %s: %w: token %d of tenant %s: want those with "call_only: true" at the `+
				`end, after a line "---", and all others before it`, path, api.ErrInvalid, len(tokens)+i, list[i].Tenant)
		}
		tokens = append(tokens, list...)
	}
	return tokens, nil
}

// nextTokens reads the same document from two decoders: yaml.Node.Decode would accept unknown fields.
func nextTokens(nodes, strict *yaml.Decoder) (tokens []Token, err error) {
	var list []struct {
		Token     string `yaml:"token"`
		Tenant    string `yaml:"tenant"`
		Operator  bool   `yaml:"operator"`
		AccessKey string `yaml:"access_key"`
		CallOnly  bool   `yaml:"call_only"`
	}
	var doc yaml.Node
	if err = nodes.Decode(&doc); err == nil {
		err = checkMappings(&doc)
	}
	if err == nil {
		err = strict.Decode(&list)
	}
	for _, t := range list {
		tokens = append(tokens, Token(t))
	}
	return tokens, err
}

// maxTokenKeys limits the keys of one mapping in the tokens file; a token has five. Larger ones are rejected before
// decoding, which takes time quadratic in their size.
const maxTokenKeys = 16

func checkMappings(n *yaml.Node) error {
	if n.Kind == yaml.MappingNode && len(n.Content) > 2*maxTokenKeys {
		return fmt.Errorf("line %d: a mapping with %d keys", n.Line, len(n.Content)/2)
	}
	for _, child := range n.Content {
		if err := checkMappings(child); err != nil {
			return err
		}
	}
	return nil
}
