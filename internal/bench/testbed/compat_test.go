//go:build compat

package testbed

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

func minioProgram(t *testing.T) string {
	t.Helper()
	if path, err := exec.LookPath("minio"); err == nil {
		return path
	}
	needtest.Programs(t, "micromamba")
	const install = `micromamba create -qy -p "$PWD/env" -c conda-forge minio-server=2025.01.20.14.49.07`
	return filepath.Join(progtest.Generated(t, "minio", install), "env", "bin", "minio")
}

// A short form runs every function, stays within links and quotas, removes its cgroups and resumes.
func TestCompatTestbed(t *testing.T) {
	minio, state, keep := minioProgram(t), t.TempDir(), t.TempDir()
	if err := CheckHost(t.Context(), minio); err != nil {
		needtest.Lacks(t, err)
	}
	rubato := progtest.WithoutRace(t, "cmd/rubato")
	compare := func(scenes string) (r Result) {
		cmd := exec.CommandContext(t.Context(), rubato, "bench", "real", "-o", "json", "--minio", minio, "--state", state,
			"--keep", keep, "--scenes", scenes, "--policies", "fixed-delay=4s", "--seeds", "1", "--quotas", "0.6,0.5",
			"--links", "30", "--warmup", "0s", "--duration", "3s", "--rate", "1", "--job-timeout", "5m")
		cmd.Stderr = t.Output()
		output, err := cmd.Output()
		if err != nil || json.Unmarshal(output, &r) != nil || len(r.Scenes) == 0 {
			t.Fatalf("%v: %s", err, output)
		}
		return r
	}
	compare("input")
	for _, s := range compare("input,query,thumb,pipeline,infer").Scenes {
		run := &s.Rows[0].Runs[0]
		if run.Resumed != (s.Name == "input") || run.ColdStarts == 0 || run.Failed == run.Jobs {
			t.Errorf("%+v", run)
		}
		checkRun(t, run)
	}
	c, err := hostCgroups(state)
	if err != nil || slices.ContainsFunc(c.Roots(), exists) {
		t.Errorf("cgroups %v remain: %v", c.Roots(), err)
	}
}

func TestCompatTestbedRunsAPolicyTrial(t *testing.T) {
	minio := minioProgram(t)
	if err := CheckHost(t.Context(), minio); err != nil {
		needtest.Lacks(t, err)
	}
	cmd := exec.CommandContext(t.Context(), progtest.WithoutRace(t, "cmd/rubato"), "bench", "real", "--minio", minio,
		"--state", t.TempDir(), "--scenes", "input", "--policies", "rubato,least-loaded", "--seeds", "1", "--rate", "3",
		"--warmup", "0s", "--duration", "2s", "--job-timeout", "5m", "--trial", "16s", "--trial-period", "1s")
	cmd.Stderr = t.Output()
	output, err := cmd.Output()
	if err != nil || !regexp.MustCompile(`Trial, [1-8] rounds\. .*\n +=> rubato: [1-9]\d* ms`).Match(output) {
		t.Errorf("%v: %s", err, output)
	}
}

// checkRun compares the kept calls with the kernel's counters. A busy host only makes its bounds easier to meet.
func checkRun(t *testing.T, run *Run) {
	t.Helper()
	var kept struct{ Jobs []outcome }
	text, err := os.ReadFile(filepath.Join(run.Kept, jobsFile))
	if err != nil || json.Unmarshal(text, &kept) != nil || len(kept.Jobs) != run.Jobs {
		t.Fatalf("%s: %v: %.300s", run.Scene, err, text)
	}
	for _, j := range kept.Jobs {
		if j.Error != "" {
			continue
		}
		c := j.Calls[0]
		i := slices.Index([]string{nodeName(0), nodeName(1)}, c.Node)
		used, seconds := run.Nodes[i], run.ElapsedMs/1000+0.1 // both limits allow a short burst
		if len(c.Explain) == 0 {
			t.Errorf("%s: no explain record for %+v", run.Scene, c)
		}
		if got := float64(used.ReceivedBytes); got < float64(c.Size) || got > seconds*run.LinksMbps[i]*1e6/8 {
			t.Errorf("%s: %s received %v bytes in %v s, and read %d", run.Scene, c.Node, got, seconds, c.Size)
		}
		if used.CPUSeconds == 0 || used.CPUSeconds > seconds*run.Quotas[i] {
			t.Errorf("%s: %s used %v s of CPU in %v s", run.Scene, c.Node, used.CPUSeconds, seconds)
		}
	}
}
