// Package look reports the environment and the files that a function sees. scripts has the same for Python and Node.js.
package look

import (
	"os"
	"strings"
)

// Around returns the report, with the request as the function got it.
func Around(request any) map[string]any {
	env, files := map[string]string{}, map[string]any{}
	for _, kv := range os.Environ() {
		k, v, _ := strings.Cut(kv, "=")
		env[k] = v
	}
	files["cwd"], _ = os.Getwd()
	for _, dir := range []string{".", "$HOME", "$TMPDIR", "/tmp", "/dev/shm"} {
		if os.ExpandEnv(dir) != "" && os.WriteFile(os.ExpandEnv(dir)+"/written", nil, 0o600) == nil {
			files["write "+dir] = true
		}
	}
	for _, file := range []string{
		"own.txt", "/opt/layer.txt", "$RUBATO_INPUTS/notes.txt", "/inputs/notes.txt", "/etc/hosts", "/etc/resolv.conf",
		"/dev/null", "/dev/urandom", "/proc/self/status", "/bin/sh",
	} {
		if f, err := os.Open(os.ExpandEnv(file)); err == nil {
			files["read "+file] = f.Close() == nil
		}
	}
	return map[string]any{"request": request, "env": env, "files": files}
}
