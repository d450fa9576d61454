package input

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

// Editors and spreadsheets save the same settings in different ways.
func TestEnvironmentFiles(t *testing.T) {
	want := map[string]string{"CITY": "Zürich", "KEY": "a b=c", "EMPTY": ""}
	const text = "# settings\nCITY=Zürich\n\nexport KEY=\"a b=c\"\nEMPTY=\n"
	read := func(text string) (map[string]string, error) {
		file := filepath.Join(t.TempDir(), "app.env")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return Variables("--env", nil, []string{file}, nil)
	}
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	for _, same := range []string{
		utf16, text, "\ufeff" + text, strings.ReplaceAll(text, "\n", "\r\n"), strings.ReplaceAll(text, "\n", "\r"),
	} {
		if env, err := read(same); err != nil || !maps.Equal(env, want) {
			t.Errorf("%q: %q, %v", same, env, err)
		}
	}
	for bad, why := range map[string]string{
		"CITY=Z\xfcrich\n": "not UTF-8", "A\x00=\x00": "not UTF-8",
		"A=1\r\n\r\nsecret\r\n": "line 3: want", "A='1\n2'\n=secret": "line 3: want",
		"A=1\nB=\"secret\nC=2\n": "line 2: the value has no closing quote",
		"A=\"secret\nB=\"2\"\n":  "line 1: the value has no closing quote",
	} {
		env, err := read(bad)
		if err == nil || !strings.Contains(err.Error(), why) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %q, %v", bad, env, err)
		}
	}
}

// envValues are files that set only A.
var envValues = map[string]string{
	// As in Docker Compose.
	"A=5 # days": "5", `A="abc" # from the "vault"`: "abc", "A=a#b": "a#b", `A="x # y"`: "x # y", "A=#1": "#1",
	"A = 'x'#y": "x", "A: a=b": "a=b", "A:1": "1", `A="1" A=2`: "2", `A=a\nb`: `a\nb`,
	"A=\"host=db\r\n# user\r\n\r\nB=2 \"": "host=db\n# user\n\nB=2 ",
	"A='1\n2'":                            "1\n2",
	`A="{\"a\": 1}\n\t\\n\$\d\0101"`:      "{\"a\": 1}\n\t\\n$\\dA",
	`A='it\'s \n \\'`:                     `it's \n \\`,
	// Compose would expand these.
	"A=$HOME": "$HOME", `A="${B:-1} $$"`: "${B:-1} $$",
	// Compose would keep these comments.
	"A= # none": "", "A=1\t# one": "1",
	// Compose cannot read these.
	"A='it's' \t# odd": "it's", `A="{"a": 1}"`: `{"a": 1}`, `A="a"b`: `"a"b`, `A='C:\new\'`: `C:\new\`,
}

func TestEnvironmentValues(t *testing.T) {
	for text, want := range envValues {
		env := map[string]string{}
		err := parseEnvFile(text+"\nLog:Level='x'", env)
		if err != nil || !maps.Equal(env, map[string]string{"A": want, "Log:Level": "x"}) {
			t.Errorf("%q: %q, %v, want %q", text, env, err, want)
		}
	}
}

// No text makes the parser panic, and any text survives as a quoted value.
func FuzzEnvFile(f *testing.F) {
	for text := range envValues {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		env := map[string]string{}
		_ = parseEnvFile(text, env)
		quoted := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\r", `\r`).Replace(text)
		if err := parseEnvFile(`A="`+quoted+`"`, env); err != nil || env["A"] != text {
			t.Errorf("%q: %q, %v", text, env["A"], err)
		}
	})
}
