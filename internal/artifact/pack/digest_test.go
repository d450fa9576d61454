package pack_test

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

// The digests here are those of Linux. The workflows also run these tests on macOS and Windows. If one changes, for
// example with Go's compression, every function is deployed again although its files are the same.

func checkDigest(t *testing.T, dir, want string) {
	t.Helper()
	a, err := pack.Layer(dir)
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprintf("%x", sha256.Sum256(a.Content)); got != want {
		t.Errorf("the digest is %s, want %s; packed %v", got, want, pack.NamesIn(a.Content))
	}
}

func TestDigestIsTheSameOnEverySystem(t *testing.T) {
	checkDigest(t, folder(t, map[string]string{
		"app.py": python, "Zebra.txt": "upper case sorts first\r\n", "lib.txt": "", "lib/sub/größe.txt": "1",
		"bootstrap*": "#!/bin/sh\n", "bin/tool*": "\x7fELF\x02\x01\x01", "tool.exe": "MZ",
		".rubatoignore": "/lib/sub/*.log\r\nbuild/\r\n", "lib/sub/a.log": "", "lib/build/a": "", "lib/sub/B.LOG": "",
		"lib/.rubatoignore": "sub/private", "lib/sub/private": "", ".DS_Store": "",
	}), "f5502a4ff5f73c2c2aa96fc6a92c41d14e41d8e4437723bc068db6d77adebab3")
}

func TestDigestOfLinksIsTheSameOnEverySystem(t *testing.T) {
	dir := folder(t, map[string]string{"lib/sub/a.txt": "a", "bin/b.txt": "b"})
	for link, to := range map[string]string{"bin/file": "../lib/sub/a.txt", "directory": "lib/sub"} {
		if err := os.Symlink(filepath.FromSlash(to), filepath.Join(dir, link)); err != nil {
			t.Fatal(err)
		}
	}
	checkDigest(t, dir, "e19ec3acfa303053a49365059e9edb5936aff5c70ed0ed8e11ba42946fd6ce2d")
}
