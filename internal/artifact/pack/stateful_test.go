package pack

import (
	"archive/zip"
	"strings"
	"testing"
)

func TestStatefulLibraries(t *testing.T) {
	for file, want := range map[string]string{
		"gradio/__init__.py": "Gradio's", "socketio/__init__.py": "socket.io's", "mcp/server/__init__.py": "MCP",
		"gradio_client/__init__.py": "",
	} {
		if got, _, _ := strings.Cut(statefulLibrary(map[string]*zip.File{file: {}}), " "); got != want {
			t.Errorf("%s: got %q, want %q", file, got, want)
		}
	}
}
