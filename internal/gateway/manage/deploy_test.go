package manage

import (
	"archive/zip"
	"bytes"
	"debug/elf"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// program is the header of one for a machine.
func program(m elf.Machine, class elf.Class) string {
	h := make([]byte, 64)
	copy(h, elf.ELFMAG)
	h[elf.EI_CLASS], h[elf.EI_DATA], h[18], h[19] = byte(class), byte(elf.ELFDATA2LSB), byte(m), byte(m>>8)
	return string(h)
}

func TestVersionsHaveDatesUnlessTheRequestMayBeRetried(t *testing.T) {
	d := newFixture(t, "off")
	body, before := `{"runtime":"process","modified_ms":5,"artifact":"`+d.put("one")+`"}`, time.Now().UnixMilli()
	d.want(d.do("PUT", "/v1/functions/g", "", body), 200, `"version":1`)
	if at := d.z.Deployed["default/g"].ModifiedMs; at < before || at > time.Now().UnixMilli() {
		t.Errorf("deployed at %d, and the request began at %d", at, before)
	}
	d.want(d.do("PUT", "/v1/functions/g?keep=true", "", body, "Idempotency-Key: k"), 200, `"version":2`)
	if at := d.z.Deployed["default/g"].ModifiedMs; at != 0 {
		t.Errorf("with an idempotency key, the command has the time %d", at)
	}
}

func TestDeployKeepsWhatIsNotNamed(t *testing.T) {
	d := newFixture(t, "off")
	one, two := d.put("one"), d.put("two")
	whole := `{"runtime":"process","artifact":"` + one + `","memory_mb":512,"timeout_ms":5000,"idempotent":true,"min_warm":2,"tags":["a","b"],"env":{"A":"1","B":"2"}}`
	d.want(d.do("PUT", "/v1/functions/g?keep=true", "", whole), 200, `"version":1`) // there is nothing to keep
	first := d.z.Deployed["default/g"]
	d.want(d.do("PUT", "/v1/functions/g?keep=true", "",
		`{"artifact":"`+two+`","min_warm":0,"tags":["c"],"env":{"B":"3","C":"4"}}`), 200, `"version":2`)
	f := d.z.Deployed["default/g"]
	if f.Artifact != two || f.MemoryMB != 512 || f.Timeout.Seconds() != 5 || !f.Idempotent || f.MinWarm != 0 ||
		fmt.Sprint(f.Needs.Tags, f.Env) != "[c] map[A:1 B:3 C:4]" {
		t.Errorf("deployed %+v", f)
	}
	if fmt.Sprint(first.Needs.Tags, first.Env) != "[a b] map[A:1 B:2]" {
		t.Errorf("the version before was changed: %+v", first)
	}
	d.want(d.do("PUT", "/v1/functions/g?keep=perhaps", "", whole), 400, "want true or false")
	d.want(d.do("PUT", "/v1/functions/g", "", `{"runtime":"process","artifact":"`+one+`"}`), 200, `"version":3`)
	if f := d.z.Deployed["default/g"]; f.MemoryMB != DefaultMemoryMB || f.Env != nil || f.Idempotent {
		t.Errorf("a whole description kept something: %+v", f)
	}
}

func TestDeploySettingsOfFunctions(t *testing.T) {
	d := newFixture(t, "off")
	one, layer := d.put(string(packed(t, map[string]string{"app.py": ""}))), d.put(string(packed(t, nil)))
	d.want(d.do("PUT", "/v1/functions/Shop", "", `{"runtime":"process","artifact":"`+one+`","package":"zip",
		"interpreter":"python3","handler":"app.handler","layers":[{"artifact":"`+layer+`","bytes":1,"name":"libs"}],
		"hold_memory":true,"http":{"origins":["*"]},"tags":["ssd"],"owner_tags":{"team":"a"}}`), 200, `"version":1`)
	first := d.z.Deployed["default/Shop"]
	if first.Layers[0].Bytes != int64(len(packed(t, nil))) || !first.HoldMemory || first.Handler != "app.handler" ||
		fmt.Sprint(first.Needs.Tags, first.Tags) != "[ssd] map[team:a]" {
		t.Errorf("deployed %+v", first)
	}
	d.want(d.do("PUT", "/v1/functions/Shop?keep=true", "",
		`{"artifact":"`+one+`","owner_tags":{"cost":"b"},"http":{"origins":["https://a.org"]}}`), 200, `"version":2`)
	if first.HTTP.Origins[0] != "*" || len(first.Tags) != 1 {
		t.Errorf("the version before was changed: %+v", first)
	}
	d.want(d.do("GET", "/v1/functions/Shop", "", ""), 200, fmt.Sprintf(
		`"hold_memory":true,"http":{"origins":["https://a.org"]},"modified_ms":%d,"owner_tags":{"cost":"b","team":"a"}`,
		d.z.Deployed["default/Shop"].ModifiedMs))
	d.want(d.do("PUT", "/v1/functions/f2", "", `{"runtime":"process","artifact":"`+one+`","layers":[{"artifact":"`+
		strings.Repeat("0", 64)+`"}]}`), 400, "put it under /v1/artifacts/")
	d.want(d.do("PUT", "/v1/functions/f2", "", `{"runtime":"process","artifact":"`+one+`","network":"some"}`), 400,
		"want none, outbound or host")
	d.want(d.do("PUT", "/v1/functions/f2", "", `{"runtime":"process","artifact":"`+one+`","at_most_once":true}`), 400,
		"at_most_once: this release does not support")
}

func TestArchIsTheArtifacts(t *testing.T) {
	d := newFixture(t, "off")
	arm, amd := d.put(program(elf.EM_AARCH64, elf.ELFCLASS64)), d.put(program(elf.EM_X86_64, elf.ELFCLASS64))
	short, old, script := d.put("\x7fELF"), d.put(program(elf.EM_386, elf.ELFCLASS32)),
		d.put("#!/bin/sh\nexec sleep 1000\n")
	for i, c := range []struct {
		artifact, more, query, want string
		status                      int
	}{
		{arm, ``, "", "arm64", 200},
		{arm, `,"arch":"arm64"`, "", "arm64", 200},
		{arm, `,"arch":"amd64"`, "", "is a program for arm64", 400},
		{arm, `,"arch":"armv9"`, "", "armv9", 200}, // a name that an operator gave to nodes
		{amd, ``, "?keep=true", "amd64", 200},
		{script, ``, "?keep=true", "amd64", 200},
		{script, ``, "", "", 200},
		{script, `,"arch":"arm64"`, "", "arm64", 200},
		{short, ``, "", "", 200},
		{old, `,"arch":"amd64"`, "", "amd64", 200},
		{old, ``, "", "", 200},
	} {
		w := d.do("PUT", "/v1/functions/g"+c.query, "", `{"runtime":"process","artifact":"`+c.artifact+`"`+c.more+`}`)
		if c.status != 200 {
			d.want(w, c.status, c.want)
			continue
		}
		d.want(w, 200, "")
		if got := d.z.Deployed["default/g"].Needs.Arch; got != c.want {
			t.Errorf("case %d: arch %q, want %q", i, got, c.want)
		}
	}
}

// command is a WASM module that does nothing, with 16 MB of memory.
const command = "\x00asm\x01\x00\x00\x00" + "\x01\x04\x01\x60\x00\x00" + "\x03\x02\x01\x00" +
	"\x05\x04\x01\x00\x80\x02" + "\x07\x0a\x01\x06_start\x00\x00" + "\x0a\x04\x01\x02\x00\x0b"

func TestDeployRejectsUnfitModules(t *testing.T) {
	d := newFixture(t, "off")
	d.want(d.do("PUT", "/v1/functions/g", "", `{"runtime":"wasm","artifact":"`+d.put(command)+`"}`), 200, `"version":1`)
	for artifact, want := range map[string]string{
		"#!/bin/sh\nexec sleep 1000\n":                  "not a WebAssembly module",
		"\x00asm\x0d\x00\x01\x00":                       "component",
		strings.Replace(command, "_start", "render", 1): "no entry point",
	} {
		d.want(d.do("PUT", "/v1/functions/g?keep=true", "", `{"artifact":"`+d.put(artifact)+`"}`), 400, want)
	}
	d.want(d.do("PUT", "/v1/functions/g?keep=true", "", `{"memory_mb":15}`), 400, "needs 16 MB")
	d.want(d.do("PUT", "/v1/functions/g?keep=true", "", `{"memory_mb":16}`), 200, `"version":2`)
}

// declaring returns a zip whose directory lists n files of this size. With 1000, it is longer than zipTailBytes.
func declaring(t *testing.T, n int, size uint64) string {
	t.Helper()
	var b strings.Builder
	z := zip.NewWriter(&b)
	for i := range n {
		name := fmt.Sprint(strings.Repeat("d/", 5000), i)
		if _, err := z.CreateRaw(&zip.FileHeader{Name: name, UncompressedSize64: size}); err != nil {
			t.Fatal(err)
		}
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestDeployRejectsZipsAboveTheLimits(t *testing.T) {
	d := newFixture(t, "off")
	large, huge := d.put(declaring(t, 1000, 1<<20)), d.put(declaring(t, 2, 1<<30))
	deploy := func(body string, status int, want string) {
		t.Helper()
		d.want(d.do("PUT", "/v1/functions/g?keep=true", "", body), status, want)
	}
	layer := func(digest string) string { return `{"artifact":"` + digest + `"}` }
	deploy(`{"runtime":"process","package":"zip","artifact":"`+large+`","layers":[`+layer(large)+`]}`, 200, `"version":1`)
	deploy(`{"artifact":"`+huge+`"}`, 400, "more than 1024 MiB")
	deploy(`{"layers":[`+layer(large)+`,`+layer(d.put(declaring(t, 1, 100<<20)))+`]}`, 400, "at layer 2")
	deploy(`{"layers":[`+layer(d.put("text"))+`]}`, 400, "not a zip")
	deploy(`{"memory_mb":64}`, 200, `"version":2`)
}

func TestDeployRefusesWhatIsNoZip(t *testing.T) {
	d := newFixture(t, "off")
	zip := string(packed(t, map[string]string{"bootstrap": "#!/bin/sh"}))
	for _, c := range []struct {
		artifact, want string
		status         int
	}{
		{zip, `"version":1`, 200},
		{string(packed(t, nil)), `"version":2`, 200},
		{"#!/bin/sh\n" + strings.Repeat("#", 1<<17) + zip, `"version":3`, 200}, // unpacks itself
		{"#!/bin/sh\n", "not a zip", 400},
		{zip[:len(zip)-30], "truncated", 400},
	} {
		w := d.do("PUT", "/v1/functions/g", "", `{"runtime":"process","package":"zip","artifact":"`+d.put(c.artifact)+`"}`)
		d.want(w, c.status, c.want)
	}
}

func TestDeployRefusesWhatNoNodeCanRun(t *testing.T) {
	d := newFixture(t, "off")
	digest := d.put(string(packed(t, nil)))
	nodes := map[string]string{
		"test": `[{"labels":{"arch":"amd64"},"mem_mb":1000}]`,
		"far":  `[{"labels":{"arch":"amd64","accelerator":"gpu-a100"},"mem_mb":4000},{"labels":{"arch":"arm64","tags":["ssd"]},"mem_mb":500}]`,
	}
	d.spread(nodes)
	deploy := func(more string, status int, want string) {
		t.Helper()
		d.want(d.do("PUT", "/v1/functions/g", "", `{"runtime":"process","artifact":"`+digest+`"`+more+`}`), status, want)
	}
	deploy(``, 200, `"version":1`)
	deploy(`,"accelerator":"gpu","memory_mb":4000`, 200, `"version":2`) // in another zone
	deploy(`,"accelerator":"tpu"`, 400, "function g needs accelerator tpu: no node of any zone offers that")
	deploy(`,"memory_mb":4001`, 400, "function g needs 4001 MB: the largest node has 4000")
	deploy(`,"tags":["ssd"],"memory_mb":501`, 400, "the largest node with tag ssd has 500")
	deploy(`,"package":"zip","interpreter":"python3","handler":"app.run"`,
		400, "function g needs interpreter python3: no node")
	if v := d.z.Deployed["default/g"].Version; v != 2 {
		t.Errorf("version %d is in force, want the one before", v)
	}
	nodes["far"] = `` // it does not answer
	deploy(`,"accelerator":"tpu"`, 200, `"version":3,"warnings":["it was not checked whether a node can run the `+
		`function: no reply in time from zone far"]`)
	nodes["far"] = `[]`
	deploy(`,"accelerator":"tpu"`, 200, `"version":4`) // as before: only calls tell
	deploy(`,"accelerator":"fpga"`, 400, "fpga")
	nodes["test"] = `[]`
	deploy(`,"accelerator":"fpga"`, 200, `"version":5`) // before any node
}

// packed returns a zip with these files.
func packed(t testing.TB, files map[string]string) []byte {
	t.Helper()
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	for name, text := range files {
		w, err := z.Create(name)
		if err == nil {
			_, err = w.Write([]byte(text))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestNeedsAndWarmSandboxes(t *testing.T) {
	d := newFixture(t, "off")
	const digest = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08" // of "test"
	d.want(d.do("PUT", "/v1/artifacts/"+digest, "", "test"), 201, "")
	body := func(more string) string { return `{"runtime":"process","artifact":"` + digest + `",` + more + `}` }
	d.want(d.do("PUT", "/v1/functions/g", "", body(`"arch":"arm64","accelerator":"gpu","tags":["ssd"],"min_warm":2`)),
		200, `"version":1`)
	d.want(d.do("GET", "/v1/functions/g", "", ""), 200, `"arch":"arm64","accelerator":"gpu","tags":["ssd"],"min_warm":2`)
	d.want(d.do("PUT", "/v1/functions/g", "", body(`"tags":["No Name"]`)), 400, "tag")
	d.want(d.do("PUT", "/v1/functions/g", "", body(`"min_warm":101`)), 400, "min_warm 101: want 0-100")
	d.wantQuery(d.do("POST", "/v1/functions/g/prewarm", "", `{"count":3}`), 202, "test prewarm default/g,3")
	for _, body := range []string{`{}`, ``} {
		d.wantQuery(d.do("POST", "/v1/functions/g/prewarm", "", body), 202, "test prewarm default/g,1")
	}
	d.want(d.do("POST", "/v1/functions/g/prewarm", "", `{"count":99999}`), 400, "want 1-8")
	d.want(d.do("POST", "/v1/functions/none/prewarm", "", `{}`), 404, "none")
}

func TestConcurrencyNoticeComesOnce(t *testing.T) {
	for want, extras := range map[string]api.Extras{
		"--batching":     {Web: &api.Web{}, Concurrency: 32},
		"forked workers": {Interpreter: "python3", Concurrency: 4, AffinityFrom: "json:key"},
	} {
		f := &api.Function{Extras: extras}
		if got := concurrencyNotice(&api.Function{}, f); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("%+v: %q", extras, got)
		}
		if got := concurrencyNotice(f, f); got != nil {
			t.Errorf("at the next deployment: %q", got)
		}
	}
	for _, extras := range []api.Extras{
		{Web: &api.Web{}}, {Web: &api.Web{}, Concurrency: 32, Batching: true}, {Interpreter: "python3", Concurrency: 4},
	} {
		if got := concurrencyNotice(&api.Function{}, &api.Function{Extras: extras}); got != nil {
			t.Errorf("%+v: %q", extras, got)
		}
	}
}
