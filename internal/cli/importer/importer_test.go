package importer

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/txtar"
	"golang.org/x/text/encoding/unicode"

	"github.com/rubato-faas/rubato/internal/base/cron"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
	"github.com/rubato-faas/rubato/internal/setting"
)

var update = flag.Bool("update", false, "rewrite the expected files")

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// projects reads testdata. The first file of a project is its source, and the last is the expected app.yaml.
func projects(t testing.TB) map[string]*txtar.Archive {
	files, err := filepath.Glob("testdata/*.txtar")
	must(t, err)
	all := map[string]*txtar.Archive{}
	for _, file := range files {
		all[file], err = txtar.ParseFile(file)
		must(t, err)
	}
	return all
}

// checkValid reads a file as apply does, except for the code.
func checkValid(t *testing.T, content []byte) {
	t.Helper()
	f := manifest.Parse("app.yaml", content, nil)
	for _, fn := range f.Functions {
		var patch setting.Patch
		for _, s := range fn.Settings {
			for _, value := range s.Values {
				must(t, patch.Parse(s.Key, value))
			}
		}
		_, err := patch.MergeSecrets(nil)
		must(t, err)
		if patch.Has("public") {
			t.Errorf("%s is public", fn.Name)
		}
		fn.Broken = true // it has no version to check
	}
	if f.Check(); f.Err() != nil {
		t.Fatalf("%v\n%s", f.Err(), content)
	}
}

func TestProjects(t *testing.T) {
	for file, p := range projects(t) {
		dir := filepath.Join(t.TempDir(), "Shop")
		must(t, os.Mkdir(dir, 0o755))
		must(t, txtar.Write(p, dir))
		source, err := Find(dir)
		must(t, err)
		text, want := string(p.Files[0].Data), &p.Files[len(p.Files)-1].Data
		utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
		must(t, err)
		for i, encoded := range []string{text, "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"), utf16} {
			must(t, os.WriteFile(source, []byte(encoded), 0o644))
			r, err := Import(source, Options{})
			must(t, err)
			if *update && i == 0 {
				*want = r.Content
				must(t, os.WriteFile(file, txtar.Format(p), 0o644))
			}
			if d := cmp.Diff(string(*want), string(r.Content)); d != "" {
				t.Errorf("%s in encoding %d: %s", file, i, d)
			}
			checkValid(t, r.Content)
		}
	}
}

func translate(name, text string, parameters map[string]string) (*Result, error) {
	return (&application{name: "shop", dir: "testdata"}).translate(name, []byte(text), parameters)
}

const oneFunction = "Resources:\n  F:\n    Type: AWS::Serverless::Function\n" +
	"    Properties:\n      Runtime: python3.12\n      Handler: a.b\n"

func TestValuesReachTheFunctionUnchanged(t *testing.T) {
	const template = "Parameters: {P: {Type: String}, S: {NoEcho: 'True'}}\n" + oneFunction +
		"      Environment: {Variables: {A: !Ref P, B: !Ref S}}"
	for _, value := range []string{"${P}", "$${P} $P", "no", "~", "007", "a: b #c", "\tx\r\n", "\u2028'\"", "end "} {
		r, err := translate("template.yaml", template, map[string]string{"P": value, "S": "hunter2"})
		must(t, err)
		f := manifest.Parse("app.yaml", r.Content, nil)
		must(t, f.Err())
		if got := f.Functions[0].Value("env"); got != "A="+value || strings.Contains(string(r.Content), "hunter2") {
			t.Errorf("%q became %q in\n%s", value, got, r.Content)
		}
	}
}

func TestSchedulesFireAsOnAWS(t *testing.T) {
	start := time.Date(2027, time.March, 1, 0, 0, 0, 0, time.UTC) // a Monday
	for expression, want := range map[string]string{
		"rate(1 minute)":            "Mon 1 00:01, Mon 1 00:02, Mon 1 00:03",
		"rate(12 hours)":            "Mon 1 12:00, Tue 2 00:00, Tue 2 12:00",
		"cron(5/20 * * * ? *)":      "Mon 1 00:05, Mon 1 00:25, Mon 1 00:45",
		"cron(0 23-1 * * ? *)":      "Mon 1 01:00, Mon 1 23:00, Tue 2 00:00",
		"cron(0 9 1/10 * ? *)":      "Mon 1 09:00, Thu 11 09:00, Sun 21 09:00",
		"cron(0 9 L * ? *)":         "Wed 31 09:00, Fri 30 09:00, Mon 31 09:00",
		"cron(0 9 ? * 1,7 *)":       "Sat 6 09:00, Sun 7 09:00, Sat 13 09:00",
		"cron(0 9 ? * 1-3 *)":       "Mon 1 09:00, Tue 2 09:00, Sun 7 09:00",
		"cron(0 9 ? * fri-tue/2 *)": "Tue 2 09:00, Fri 5 09:00, Sun 7 09:00",
		"cron(0 9 ? * */3 *)":       "Wed 3 09:00, Sat 6 09:00, Sun 7 09:00",
		"cron(0 9 ? * L *)":         "Sat 6 09:00, Sat 13 09:00, Sat 20 09:00",
		"cron(0 9 ? * 6L *)":        "Fri 26 09:00, Fri 30 09:00, Fri 28 09:00",
		"cron(0 9 ? MAR-MAY 3#2 *)": "Tue 9 09:00, Tue 13 09:00, Tue 11 09:00",
		"cron(0 9 * * ? 2027)":      "",
		"cron(0 9 1 * 2 *)":         "",
		"cron(0 9 ? * 0 *)":         "",
		"cron(0 9 * * *)":           "",
		"at(2027-03-01T09:00:00)":   "",
	} {
		var ticks []string
		if ours, err := awsSchedule(expression); err == nil {
			e, err := cron.Parse(ours, "")
			must(t, err)
			for tick := e.Next(start); len(ticks) < 3; tick = e.Next(tick) {
				ticks = append(ticks, tick.Format("Mon 2 15:04"))
			}
		}
		if got := strings.Join(ticks, ", "); got != want {
			t.Errorf("%s: got %q, want %q", expression, got, want)
		}
	}
}

func TestBadFilesAreRejected(t *testing.T) {
	bomb := "!Ref AWS::StackName"
	for range 12 {
		bomb = `!Sub ["${a}${a}${a}${a}${a}${a}${a}${a}", {a: ` + bomb + "}]"
	}
	for _, c := range []struct{ name, text, want string }{
		{"a.yaml", "", "want an AWS SAM template"},
		{"a.yaml", "- a", "want a mapping"},
		{"a.yaml", "a: caf\xe9", "not UTF-8"},
		{"a.yaml", "a:\n\tb: c", "line 2"},
		{"a.yaml", oneFunction + "      Handler: c.d", `line 7: "Handler" is already defined`},
		{"a.yaml", "Resources: &a {b: *a}", "too deeply nested"},
		{"a.yaml", oneFunction + "      Description: " + bomb, "too large"},
		{"ol.yaml", "triggers: {http: [GET]}", "triggers.http: want"},
	} {
		if _, err := translate(c.name, c.text, nil); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.80q: %v; want %q", c.text, err, c.want)
		}
	}
}

func FuzzTranslationsAreValid(f *testing.F) {
	for _, p := range projects(f) {
		f.Add(p.Files[0].Name == "ol.yaml", string(p.Files[0].Data))
	}
	f.Fuzz(func(t *testing.T, openLambda bool, text string) {
		name := "template.yaml"
		if openLambda {
			name = "ol.yaml"
		}
		if r, err := translate(name, text, nil); err == nil && r.Content != nil {
			checkValid(t, r.Content)
		}
	})
}
