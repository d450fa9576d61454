// Package kubetest installs Kubernetes, CoreDNS, Helm and runc from conda-forge, builds the chart's image, and runs a
// control plane. Tests add their own nodes. It serves the packages directly below test/, and needs micromamba and
// Debian.
package kubetest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

// Image is the name of the image in ImageFile.
const Image = "rubato:1.0.0-runtimes"

// repository returns the absolute path of a file of the repository.
func repository(file string) string {
	path, err := filepath.Abs("../../" + file)
	if err != nil {
		panic(err) // the working directory is gone
	}
	return path
}

func cache() string { return repository(".cache/compat/kubernetes") }

// Program returns the path of a program that Install provides: one from conda-forge, or the image's rubato.
func Program(name string) string { return filepath.Join(cache(), "bin", name) }

// ImageFile returns the path of the image that Install builds.
func ImageFile() string {
	return cache() + "/build/package/rubato_1.0.0_linux_" + runtime.GOARCH + ".runtimes.image.tar"
}

// Install downloads the programs into .cache/compat/kubernetes unless they are there, and builds the image.
func Install() error {
	out, err := exec.Command("bash", "-eo", "pipefail", "-c", `
		[ -x "$0/bin/kubelet" ] || { rm -rf "$0"; micromamba create -qy -p "$0" -c conda-forge kubernetes-server=1.34.3 \
			kubernetes-node=1.34.3 kubernetes-client=1.34.3 kubernetes-helm=4.2.0 coredns=1.8.4 runc=1.4.1; }
		make -sC ../.. package BIN="$0/build" KINDS=runtimes ARCHES="$1" VERSION=1.0.0
		layer=$(tar -xOf "$2" manifest.json | grep -o '[0-9a-f]*\.tar\.gz' | tail -n 1)
		tar -xOf "$2" "$layer" | tar -xzC "$0/bin" --strip-components 2 usr/bin/rubato`,
		cache(), runtime.GOARCH, ImageFile()).CombinedOutput()
	if err != nil {
		return fmt.Errorf("install Kubernetes: %w\n%s", err, out)
	}
	return nil
}

// Guide returns the first Bash or YAML block in the Kubernetes guide that has this text, without the last newline.
func Guide(t testing.TB, text string) string {
	t.Helper()
	page, err := os.ReadFile(repository("docs/guides/kubernetes.md"))
	must(t, err)
	for _, block := range regexp.MustCompile("(?s)```(?:bash|yaml)\n(.*?)\n```").FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(block[1], text) {
			return block[1]
		}
	}
	t.Fatalf("the guide has no block with %q", text)
	return ""
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
