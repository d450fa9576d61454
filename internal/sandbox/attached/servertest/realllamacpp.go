package servertest

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/rubato-faas/rubato/internal/base/freeport"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// RealLlamaCpp installs and starts llama.cpp with one model, and returns its URL. With an embedding model, it reranks.
func RealLlamaCpp(t testing.TB, m Model) string {
	args := []string{"--model", filepath.Join(writeModels(t, m), m.Name+".gguf"), "--alias", m.Name}
	if m.Embedding {
		args = append(args, "--reranking")
	}
	return startLlamaCpp(t, args...)
}

// RealRouter is the same in router mode, like Router.
func RealRouter(t testing.TB, models ...Model) string {
	return startLlamaCpp(t, "--models-dir", writeModels(t, models...), "--models-max", "1")
}

func writeModels(t testing.TB, models ...Model) (dir string) {
	dir = t.TempDir()
	for _, m := range models {
		if err := os.WriteFile(filepath.Join(dir, m.Name+".gguf"), GGUF(m), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func startLlamaCpp(t testing.TB, args ...string) (url string) {
	t.Helper()
	program := install(t, llamaCpp)
	port, err := freeport.Port()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(program, append(args, "--port", fmt.Sprint(port), "--threads", "1", "--offline",
		"--parallel", fmt.Sprint(RouterSlots), "--ctx-size", fmt.Sprint(RouterSlots*DefaultContext))...)
	cmd.Env, cmd.SysProcAttr = []string{"HOME=" + t.TempDir()}, &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { killGroup(cmd) })
	url = fmt.Sprint("http://127.0.0.1:", port)
	awaitServer(t, url+"/health")
	return url
}

// killGroup kills a server and the processes of its loaded models.
func killGroup(cmd *exec.Cmd) {
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // it may have exited
	_ = cmd.Wait()                                      // reports the signal
}

func awaitServer(t testing.TB, url string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), polltest.Timeout)
	defer cancel()
	polltest.NoError(t, "the server has started", func() error {
		_, err := try(ctx, http.MethodGet, url, nil)
		return err
	})
}
