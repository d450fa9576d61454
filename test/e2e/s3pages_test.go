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
	"syscall"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
	"github.com/rubato-faas/rubato/zonesched/record"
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

// warmUp returns when each step has a sandbox on every node. Until then, a download is often faster than a cold start
// beside the object, since the functions' packages are larger than these logs.
const warmUp = `
everywhere='import json, sys
warm = lambda node: any(s["function"] == sys.argv[1] and s["idle"] for s in node["sandboxes"])
sys.exit(not all(map(warm, json.load(sys.stdin))))'
for step in parse anonymize report; do
	rubato prewarm $step --count 4
	until rubato nodes -o json | python3 -c "$everywhere" default/$step@1; do sleep 0.5; done
done
`

// countedLogs is how many logs steadyLoad sends.
const countedLogs = 20

// steadyLoad sends the logs whose downloads are counted.
const steadyLoad = `
for name in {0..9}{' a',+b}; do mc cp --quiet $RUN/access.log "local/logs/incoming/$name"; sleep 0.6; done
for name in {0..9}{' a',+b}; do until mc cat "local/logs/reports/$name" 2>/dev/null; do sleep 0.5; done; done
`

// tracing returns when MinIO's trace of requests has all earlier ones.
const tracing = `
mark=$RANDOM-mark; until grep -q $mark $RUN/trace; do mc stat local/logs/$mark 2>/dev/null || sleep 0.1; done
`

// The test follows docs/guides/s3.md and then examples/pipeline/README.md, in a private network, where their ports are
// free. By MinIO's own count, the warm pipeline downloads each input once, and under a tenth of its own outputs.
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
		strings.Join(guide[1:], "") + "cd $EXAMPLE\n" + strings.ReplaceAll(strings.Join(readme, ""), "/tmp/", "$RUN/") +
		warmUp + "mc admin trace --json local >$RUN/trace &\nrubato tail -o json >$RUN/calls &" +
		tracing + steadyLoad + tracing + "kill %2; wait %2"

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // it may have to compile the SDK
	defer cancel()
	cmd := exec.CommandContext(ctx, "unshare", append(private, "bash", "-c", script)...)
	cmd.Dir, cmd.SysProcAttr = t.TempDir(), &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Env = append(os.Environ(), "RUBATO="+progtest.Rubato(t), "SOFTWARE="+s3Software(t), "EXAMPLE="+example)
	out, err := cmd.CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("S3 cache: hits 1, misses 0, saved 2.0 MB")) ||
		bytes.Count(out, []byte(`{"200":25000}`)) != 1+countedLogs {
		log, _ := os.ReadFile(filepath.Join(cmd.Dir, "servers.log"))
		t.Fatalf("%v\n%s\n%s", err, out, log)
	}
	checkDownloads(t, filepath.Join(cmd.Dir, "trace"))
	checkSpread(t, filepath.Join(cmd.Dir, "calls"))
}

// checkSpread reads the output of "rubato tail". If all counted calls ran on one node, their hits would prove nothing.
func checkSpread(t *testing.T, tail string) {
	t.Helper()
	calls, nodes := jsonLines[record.Decision](t, tail), map[string]int{}
	for _, call := range calls[max(0, len(calls)-3*countedLogs):] {
		if call.Best >= 0 && call.Best < len(call.Candidates) {
			nodes[call.Candidates[call.Best].Node]++
		}
	}
	if t.Log("calls by node:", nodes); len(nodes) < 2 {
		t.Error("want calls on several nodes")
	}
}

// jsonLines reads a file whose writer was killed, so the last line may be incomplete.
func jsonLines[T any](t *testing.T, file string) (all []T) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range bytes.Lines(text) {
		var value T
		if json.Unmarshal(line, &value) == nil {
			all = append(all, value)
		}
	}
	return all
}

// checkDownloads reads the output of "mc admin trace".
func checkDownloads(t *testing.T, trace string) {
	t.Helper()
	type traced struct {
		API, Path string
		CallStats struct{ Rx, Tx float64 }
	}
	written, read := map[string]float64{}, map[string]float64{}
	for _, request := range jsonLines[traced](t, trace) {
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
	if inputs != countedLogs || downloadedBytes >= outputBytes/10 {
		t.Errorf("want %d inputs, and downloads of under a tenth of the outputs", countedLogs)
	}
}
