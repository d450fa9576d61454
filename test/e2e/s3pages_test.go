//go:build compat

package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/needtest"
	"github.com/rubato-faas/rubato/internal/progtest"
)

// commandsOf returns the bash blocks of a page.
func commandsOf(t *testing.T, page string) (blocks []string) {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile("(?s)```bash\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		blocks = append(blocks, m[1])
	}
	return blocks
}

// offline prepares a shell without a network. Copying stands in for "pip install -t".
const offline = `set -e
ip link set lo up
mkdir bin; ln -s "$RUBATO" "$SOFTWARE/env/bin/minio" "$SOFTWARE/env/bin/mc" bin
printf '#!/bin/sh\nfor to; do :; done; cp -r "$SOFTWARE/python/." "$to"' >bin/pip; chmod +x bin/pip
export RUN=$PWD PATH=$PWD/bin:$PATH MC_CONFIG_DIR=$PWD/mc MINIO_UPDATE=off
export npm_config_cache=$SOFTWARE/npm-cache npm_config_offline=true npm_config_audit=false
`

// moreLogs sends 20 more logs through the pipeline, two at a time.
const moreLogs = `
for i in $(seq 10); do
	for name in "$i a" "$i+b"; do mc cp --quiet $RUN/access.log "local/logs/incoming/$name"; done
	for name in "$i a" "$i+b"; do until mc cat "local/logs/reports/$name" 2>/dev/null; do sleep 0.2; done; done
done
`

// tracing returns when MinIO's trace of requests has all earlier ones.
const tracing = `
mark=$RANDOM-mark; until grep -q $mark $RUN/trace; do mc stat local/logs/$mark 2>/dev/null || sleep 0.1; done
`

// The test follows docs/guides/s3.md and then examples/pipeline/README.md, in a private network, where their ports are
// free. By MinIO's own count, the pipeline downloads each input once, and under a tenth of its own outputs.
func TestCompatS3GuideAndPipeline(t *testing.T) {
	private := []string{"--net", "--pid", "--fork", "--kill-child", "--mount-proc"} // also terminates the servers
	if err := exec.Command("unshare", append(private, "true")...).Run(); err != nil {
		needtest.Lacks(t, "only root may create a network namespace: ", err)
	}
	example, err := filepath.Abs("../../examples/pipeline")
	if err != nil {
		t.Fatal(err)
	}
	shell(t, `go mod download -C "$1/report"`, example)
	guide, readme := commandsOf(t, "../../docs/guides/s3.md"), commandsOf(t, example+"/README.md")
	script := offline + strings.ReplaceAll(guide[0], "\n", " >>servers.log 2>&1 &\n") +
		"until grep -q 'S3 store' servers.log && grep -q API: servers.log; do sleep 0.1; done\n" +
		strings.Join(guide[1:], "") + "cd $EXAMPLE\n" + readme[0] +
		"mc admin trace --json local >$RUN/trace &" + tracing +
		strings.ReplaceAll(readme[1], "/tmp/", "$RUN/") + moreLogs + tracing + "kill %2; wait %2"

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // it may have to compile the SDK
	defer cancel()
	cmd := exec.CommandContext(ctx, "unshare", append(private, "bash", "-c", script)...)
	cmd.Dir = t.TempDir()
	cmd.Env = append(os.Environ(), "RUBATO="+progtest.Rubato(t), "SOFTWARE="+s3Software(t), "EXAMPLE="+example)
	out, err := cmd.CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("S3 cache: hits 1, misses 0, saved 20.0 MB")) ||
		bytes.Count(out, []byte(`{"200":25000}`)) != 21 {
		log, _ := os.ReadFile(filepath.Join(cmd.Dir, "servers.log"))
		t.Fatalf("%v\n%s\n%s", err, out, log)
	}
	checkDownloads(t, filepath.Join(cmd.Dir, "trace"))
}

// checkDownloads reads the output of "mc admin trace".
func checkDownloads(t *testing.T, trace string) {
	t.Helper()
	text, err := os.ReadFile(trace)
	if err != nil {
		t.Fatal(err)
	}
	written, read := map[string]float64{}, map[string]float64{}
	for line := range bytes.Lines(text) {
		var request struct {
			API, Path string
			CallStats struct{ Rx, Tx float64 }
		}
		if json.Unmarshal(line, &request) != nil {
			continue // the last line may be incomplete
		}
		switch request.API {
		case "s3.PutObject":
			written[request.Path] += request.CallStats.Rx
		case "s3.GetObject":
			read[request.Path] += request.CallStats.Tx
		}
	}
	var inputs int
	var outputBytes, downloadedBytes float64
	for path, size := range written {
		switch strings.Split(path, "/")[2] {
		case "incoming":
			if inputs++; read[path] < 0.99*size || read[path] > 1.01*size { // the counts include headers
				t.Errorf("%s was downloaded %.2f times", path, read[path]/size)
			}
		case "parsed", "anonymous":
			outputBytes, downloadedBytes = outputBytes+size, downloadedBytes+read[path]
		}
	}
	t.Logf("%d inputs; downloaded %.1f of %.1f MB of outputs", inputs, downloadedBytes/1e6, outputBytes/1e6)
	if inputs != 21 || downloadedBytes >= outputBytes/10 {
		t.Error("want 21 inputs, and downloads of under a tenth of the outputs")
	}
}
