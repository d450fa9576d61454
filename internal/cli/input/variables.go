package input

import (
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/rubato-faas/rubato/internal/base/bom"
)

// Variables reads NAME=VALUE from the files of FLAG-file, then from the arguments of flag. A later value replaces an
// earlier one.
func Variables(flag string, stdin io.Reader, files, args []string) (map[string]string, error) {
	env := map[string]string{}
	for _, path := range files {
		b, err := File(stdin, path, MaxTextBytes)
		if err != nil {
			return nil, fmt.Errorf("read %s-file: %w", flag, err)
		}
		b = bom.Decode(b)
		if !utf8.Valid(b) || strings.Contains(string(b), "\x00") {
			return nil, Usage("%s-file %s: not UTF-8, or UTF-16 with a byte order mark: save the file as UTF-8", flag, path)
		}
		if err := parseEnvFile(string(b), env); err != nil {
			return nil, Usage("%s-file %s, %v", flag, path, err)
		}
	}
	for _, kv := range args {
		k, v, ok := strings.Cut(kv, "=")
		if !ok {
			return nil, Usage("%s %q: want NAME=VALUE", flag, kv)
		}
		env[k] = v
	}
	return env, nil
}

var (
	// envAssignment matches up to the value. A colon separates too, except in a name such as Logging:Level=Debug.
	envAssignment = regexp.MustCompile(`^(?:export[ \t]+)?(?:([\pL\pN_.\[\]-]+)[ \t]*:[ \t]|([^=\n]+)=|` +
		`([\pL\pN_.\[\]-]+)[ \t]*:)`)
	// envQuoted matches a quoted value, which can span lines.
	envQuoted = regexp.MustCompile(`(?s)^(?:"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*')`)
	// envAfterQuoted matches what can follow one: the end of the line, a comment, or another variable.
	envAfterQuoted = regexp.MustCompile(`^(?:[\t\pZ]*(?:\n|#|$)|[ \t]+(?:export[ \t]+)?[\w.-]+=)`)
	// envEnclosed matches a line whose value is between quotes, whatever it contains.
	envEnclosed = regexp.MustCompile(`^(?:"(.*?)"|'(.*?)')(?:[ \t]+#.*|\s*)$`)
	envComment  = regexp.MustCompile(`[ \t]#.*`)
	envEscape   = regexp.MustCompile(`\\(?:[abfnrtv$"\\]|0[0-3][0-7]{2})`)
)

// parseEnvFile adds the variables of a file in the format of Docker Compose to env. Compose's own parser does not suit:
// it expands $ and reads the environment, and its errors quote values, which may be secrets.
func parseEnvFile(text string, env map[string]string) error {
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	for rest := strings.TrimSpace(text); rest != ""; rest = strings.TrimSpace(rest) {
		if rest[0] == '#' {
			_, rest, _ = strings.Cut(rest, "\n")
			continue
		}
		problem, after := "want NAME=VALUE, a # comment or an empty line", ""
		if m := envAssignment.FindStringSubmatch(rest); m != nil {
			var ok bool
			if env[strings.TrimSpace(m[1]+m[2]+m[3])], after, ok = envValue(rest[len(m[0]):]); ok {
				rest = after
				continue
			}
			problem = "the value has no closing quote at the end of a line"
		}
		return fmt.Errorf("line %d: %s", 1+strings.Count(text[:strings.LastIndex(text, rest)], "\n"), problem)
	}
	return nil
}

// envValue reads the value at the start of text. ok is false if its quote is not closed.
func envValue(text string) (value, rest string, ok bool) {
	line, rest, _ := strings.Cut(text, "\n")
	unquoted, trimmed := strings.TrimSpace(envComment.ReplaceAllString(line, "")), strings.TrimSpace(line)
	if trimmed == "" || trimmed[0] != '"' && trimmed[0] != '\'' {
		return unquoted, rest, true
	}
	text = text[strings.IndexAny(text, `"'`):]
	quoted := envQuoted.FindString(text)
	if after := text[len(quoted):]; quoted != "" && envAfterQuoted.MatchString(after) {
		return unquoteEnv(quoted), after, true
	}
	// Compose cannot read these, but their meaning is clear: "{"a": 1}", 'C:\data\', "two words" --flag.
	if m := envEnclosed.FindStringSubmatch(trimmed); m != nil {
		return m[1] + m[2], rest, true
	}
	return unquoted, rest, quoted != "" && len(quoted) < len(trimmed)
}

// unquoteEnv removes the quotes and resolves escape sequences. Single quotes have only \'.
func unquoteEnv(quoted string) string {
	value := quoted[1 : len(quoted)-1]
	if quoted[0] == '\'' {
		return strings.ReplaceAll(value, `\'`, `'`)
	}
	return envEscape.ReplaceAllStringFunc(value, func(escape string) string {
		if escape == `\$` {
			return "$"
		}
		r, _, _, _ := strconv.UnquoteChar(strings.Replace(escape, `\0`, `\`, 1), '"') // envEscape has checked it
		return string(r)
	})
}
