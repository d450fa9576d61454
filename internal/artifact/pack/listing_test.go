package pack_test

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

// listed returns the names in the package of dir, or the error.
func listed(dir string) (names, warnings string) {
	a, err := pack.Layer(dir)
	if err != nil {
		return err.Error(), ""
	}
	z, err := zip.NewReader(bytes.NewReader(a.Content), int64(len(a.Content)))
	if err != nil {
		return err.Error(), ""
	}
	for _, f := range z.File {
		names += " " + f.Name
	}
	return strings.TrimSpace(names), strings.Join(a.Warnings, "\n")
}

func TestIgnoreFiles(t *testing.T) {
	for patterns, want := range map[string]string{
		"":                                  "a.log a.py lib/a.log lib/b.py",
		"\ufeff# logs\r\n*.log\r\n":         "a.py lib/b.py",
		"/a.log\rb.py":                      "a.py lib/a.log",
		"lib/\n!lib/b.py\n!.vscode":         "a.log a.py",
		"*\n!*/\n!*.py":                     "a.py lib/b.py",
		"*":                                 "all are ignored",
		"\n[a.log":                          ".rubatoignore:2: invalid pattern",
		"\xff\xfe*\x00.\x00l\x00o\x00g\x00": "save it as UTF-8",
	} {
		got, _ := listed(folder(t, files{
			".rubatoignore": patterns, "a.py": "", "a.log": "", ".vscode/x": "",
			"lib/.rubatoignore": "/a.py", "lib/a.py": "", "lib/b.py": "", "lib/a.log": "",
		}))
		if got != want && (strings.Contains(want, ".py") || !strings.Contains(got, want)) {
			t.Errorf("%q: got %s, want %s", patterns, got, want)
		}
	}
}

func TestIgnoreFileOfANextProject(t *testing.T) {
	a, err := pack.OpenServer(folder(t, files{
		"package.json": nextStart, ".next/required-server-files.json": "{}", ".rubatoignore": "/.env",
		".next/standalone/server.js": "x", ".next/standalone/.env": "A=1",
	}), "")
	if err != nil || packed(t, a, ".env") != "" || packed(t, a, "server.js") == "" {
		t.Errorf("%v, %v", a, err)
	}
}

// cmd/rubato tests what the commands write. These are older or partial forms, and what only looks like them.
func TestOwnFilesAreRecognizedByContent(t *testing.T) {
	var backup bytes.Buffer
	w := tar.NewWriter(&backup)
	err := w.WriteHeader(&tar.Header{Name: "index.sha256", Size: 64, Format: tar.FormatPAX})
	_, werr := w.Write(make([]byte, 64))
	if err = errors.Join(err, werr, w.Close()); err != nil {
		t.Fatal(err)
	}
	got, warnings := listed(folder(t, files{
		"monday": backup.String(), "m/node.creds": "", "m/site.yaml": `# "rubato site --print-config" prints all settings.`,
		"n/jetstream/A/streams/OBJ_rubato_objects/meta.inf": "", "c/raft.db": "", "c/snapshots/1": "",

		"rubato-cluster/admin/ca.key": "", "rubato-cluster/admin/cluster.yaml": "", "secrets.key": "", "tokens.yaml": "",
		"shop/catalog.json": "[]", "shop/lock": "",
	}))
	want := "rubato-cluster/admin/ca.key rubato-cluster/admin/cluster.yaml secrets.key shop/catalog.json shop/lock " +
		"tokens.yaml"
	if got != want || !strings.Contains(warnings, "monday") {
		t.Errorf("got %s, want %s\n%s", got, want, warnings)
	}
}

func TestConfidentialFilesArePackedWithAWarning(t *testing.T) {
	key := "-----BEGIN EC PRIVATE KEY-----\n" + strings.Repeat("A", 64)
	dir := folder(t, files{
		".env": "A=1", ".env.local": "A=1", "account.json": strings.ReplaceAll(key, "\n", `\n`), "tls/server": key,
		".env.example": "A=", "node_modules/x/test.key": key, "README": "-----BEGIN PRIVATE KEY-----\n...",
	})
	a, err := pack.Layer(dir)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "f.zip")
	if err := os.WriteFile(file, a.Content, 0o600); err != nil {
		t.Fatal(err)
	}
	const want = ": .env, .env.local, account.json, tls/server. "
	for _, path := range []string{dir, file} {
		names, warnings := listed(path)
		if len(strings.Fields(names)) != 7 || !strings.Contains(warnings, want) {
			t.Errorf("%s: %s\n%s", path, names, warnings)
		}
	}
}

func TestRegistryLoginsGetAWarning(t *testing.T) {
	const index = "--index-url https://me:pw@example.org/simple\n"
	for _, c := range []struct {
		name, text string
		warns      bool
	}{
		{"requirements.txt", strings.Repeat("a==1\n", 1e4) + index, true},
		{"requirements.txt", "\xff\xfe" + strings.Join(strings.Split(index, ""), "\x00") + "\x00", true},
		{"requirements.txt", "-i https://token@example.org", true},
		{"requirements.txt", "-i https://me:${PW}@example.org\n-f https://${TOKEN}@example.org", false},
		{"requirements.txt", "git+ssh://git@example.org/a@v1\nhttps://example.org:8443/@a/b.whl", false},
		{"deps/prod.txt", index, true},
		{"dev.in", "a[b] @ git+https://token@example.org/a", true},
		{"LICENSE.txt", "Proxies look like http://user:password@host.", false},
		{"uv.lock", `source = { registry = "https://me:pw@example.org" }`, true},
		{"package-lock.json", `{"resolved":"https://token@example.org/a.tgz"}`, true},
		{"package.json", `{"homepage":"https://example.org","author":"me@example.org"}`, false},
		{"pyproject.toml", `django_auth = "1"`, false},
		{".yarnrc.yml", "npmAuthToken: abc", true},
		{".netrc", "machine example.org login me password pw", true},
		{".npmrc~", "_auth=abc", true},
		{"#prod.env#", "A=1", true},
		{".env.example~", "A=", false},
		{".dev.vars", "A=1", true},
		{".dev.vars.staging", "A=1", true},
		{".dev.vars.example", "A=", false},
		{"local.settings.json", `{"Values": {"A": "1"}}`, true},
	} {
		if _, warnings := listed(folder(t, files{c.name: c.text})); strings.Contains(warnings, c.name) != c.warns {
			t.Errorf("%s with %.80q: warnings %q", c.name, c.text, warnings)
		}
	}
}

func TestFilesThatSeemIgnoredGetAWarning(t *testing.T) {
	dir := folder(t, files{
		".rubatoignore": "api/\n*.db\n!seed.db\n/src/api/dump\n/app.py", "src/api/.rubatoignore": "keys.json",
		"src/api/app.py": "", "src/api/app.py~": "", "src/api/data/users.db": "", "src/api/seed.db": "", "src/api/dump": "",
		"src/api/keys.json.bak": "", "src/api/.keys.json.swp": "",
	})
	names, warnings := listed(filepath.Join(dir, "src/api"))
	for _, want := range []string{"left out: .keys.json.swp, keys.json.bak. ", "uploading data/users.db, dump: " + dir} {
		if len(strings.Fields(names)) != 7 || !strings.Contains(warnings, want) {
			t.Errorf("packed %s; want %q in:\n%s", names, want, warnings)
		}
	}
}
