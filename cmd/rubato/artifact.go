package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/examples/functions"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/base/console"
)

// args checks the number of arguments. Without a file, the name of an example function is probably meant as one.
func (o *deployOptions) args(cmd *cobra.Command, a []string) error {
	if o.example != "" {
		return cobra.MaximumNArgs(1)(cmd, a)
	}
	if o.image != "" {
		return cobra.ExactArgs(1)(cmd, a)
	}
	if len(a) == 1 {
		if _, err := functions.Find(a[0]); err == nil {
			return usage("missing PATH: to deploy the example function, run rubato deploy --example %s", a[0])
		}
	}
	return cobra.ExactArgs(2)(cmd, a)
}

// artifact sets the function's name and runtime, and returns its file.
func (o *deployOptions) artifact(cmd *cobra.Command, a []string) ([]byte, error) {
	if o.example != "" {
		return o.useExample(cmd, a)
	}
	if o.image != "" {
		return o.openImage(cmd, a[0])
	}
	f := &o.named
	f.Name, f.Runtime = a[0], api.RuntimeProcess
	interpreter, ok := pack.ParseRuntime(o.runtime)
	if !ok && o.runtime != "" && o.runtime != string(api.RuntimeProcess) {
		if f.Runtime = api.RuntimeWasm; o.runtime != string(f.Runtime) {
			return nil, usage("--runtime %s: want process, wasm, python3 or nodejs", o.runtime)
		}
	}
	art, err := o.open(cmd, a[1], interpreter)
	switch {
	case errors.Is(err, pack.ErrUnclear):
		return nil, usage("%v", err)
	case errors.Is(err, os.ErrNotExist) && strings.Contains(a[1], ":"): // like nginx:latest
		return nil, fmt.Errorf("%w (for a container image, use rubato deploy %s --image %s)", err, a[0], a[1])
	case err != nil:
		return nil, err
	case art.Zip:
		f.Package, f.Interpreter, f.Handler, f.Arch = api.PackageZip, art.Interpreter, art.Handler, cmp.Or(f.Arch, art.Arch)
		flags := "override with --runtime and --handler"
		if f.Web != nil {
			f.Web.Command, flags = art.Command, "override with --command"
			o.setPackageEnv(art.Env)
		}
		if art.Guessed != "" {
			fmt.Fprintf(cmd.ErrOrStderr(), "%s: %s (%s)\n", a[1], art.Guessed, flags)
		}
		o.applyDefaults(cmd, art)
	case o.runtime != "":
	case bytes.HasPrefix(art.Content, []byte("\x00asm")):
		f.Runtime = api.RuntimeWasm
	case !bytes.HasPrefix(art.Content, []byte("\x7fELF")) && !isScript(art.Content):
		return nil, usage("%s: want a directory, a zip, a Linux executable (ELF), a script that starts with #!, a "+
			"WASM module, or Python or JavaScript source (--runtime process accepts any file)", a[1])
	}
	return art.Content, nil
}

// open reads a function or a web server. A directory without a handler can say how its web server starts.
func (o *deployOptions) open(cmd *cobra.Command, path, interpreter string) (*pack.Artifact, error) {
	given := cmd.Flags().Changed
	if o.web || given("command") || given("port") {
		o.named.Web = &api.Web{Port: o.port}
		if o.handler != "" && o.command == "" {
			return pack.OpenApplication(path, o.handler, o.omit...)
		}
		return pack.OpenServer(path, o.command, o.omit...)
	}
	art, err := pack.Open(path, interpreter, o.handler, o.omit...)
	if !errors.Is(err, pack.ErrUnclear) || interpreter != "" || o.handler != "" || given("web") {
		return art, err
	}
	server, no := pack.OpenServer(path, "", o.omit...)
	if no != nil && !errors.Is(no, pack.ErrNoServer) { // a known kind of project that cannot run as it is
		return nil, no
	}
	if no == nil && (server.Command != "" || server.Handler != "") {
		o.named.Web = &api.Web{}
		return server, nil
	}
	return nil, err
}

// setDigests names the artifact and the new layers in f. An empty --layer is for a function without layers.
func (o *deployOptions) setDigests(cmd *cobra.Command, f *client.Function) error {
	f.Artifact, f.ArtifactBytes = digestOf(o.content), int64(len(o.content))
	if o.openedImage != nil {
		f.Layers = imageLayers(o.openedImage)
	} else if cmd.Flags().Changed("layer") {
		f.Layers = nil
		for _, path := range nonEmpty(o.layers) {
			art, err := pack.Layer(path, o.omit...)
			if errors.Is(err, os.ErrNotExist) {
				return fmt.Errorf("--layer: %w", err)
			} else if err != nil {
				return err
			}
			for _, w := range art.Warnings {
				fmt.Fprintf(cmd.ErrOrStderr(), "warning: layer %s: %s\n", path, w)
			}
			content := art.Content
			l := api.Layer{Artifact: digestOf(content), Bytes: int64(len(content)), Name: filepath.Base(path)}
			f.Layers, o.layerContents[l.Artifact] = append(f.Layers, l), content
		}
	}
	return nil
}

// uploadAll stores what setDigests has named in f.
func (o *deployOptions) uploadAll(ctx context.Context, cmd *cobra.Command, c *client.Client, f *client.Function) error {
	if o.openedImage != nil {
		if err := uploadImage(ctx, cmd, c, o.openedImage); err != nil {
			return err
		}
	}
	for _, l := range f.Layers {
		content, ok := o.layerContents[l.Artifact]
		if !ok { // inherited, or of an image
			continue
		}
		if err := upload(ctx, cmd, c, l.Name, l.Artifact, content); err != nil {
			return fmt.Errorf("layer %s: %w", l.Name, err)
		}
	}
	return upload(ctx, cmd, c, f.Name, f.Artifact, o.content)
}

// applyDefaults prints the warnings about a package, and uses its defaults. Flags and kept settings replace these.
func (o *deployOptions) applyDefaults(cmd *cobra.Command, art *pack.Artifact) {
	for _, w := range art.Warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", w)
	}
	if art.Missing != "" && !o.install.on {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: %s is not in the package. Unless a layer or the nodes have it, list it "+
			"in requirements.txt, and deploy with --install\n", art.Missing)
	}
	if !cmd.Flags().Changed("memory") {
		o.named.MemoryMB = cmp.Or(art.MemoryMB, o.named.MemoryMB)
	}
	o.named.Concurrency, o.stateful = cmp.Or(o.named.Concurrency, art.Concurrency), art.Stateful
}

func digestOf(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

// upload stores an artifact.
func upload(ctx context.Context, cmd *cobra.Command, c *client.Client, name, digest string, content []byte) error {
	size := int64(len(content))
	bar := console.NewTransfer(cmd.ErrOrStderr(), "uploading "+name, size)
	defer bar.Done()
	return c.PutArtifact(ctx, digest, size, func() (io.Reader, error) {
		return bar.Reader(bytes.NewReader(content)), nil
	})
}

func isScript(art []byte) bool { return bytes.HasPrefix(art, []byte("#!")) }

// useExample is artifact for an example function. Flags replace the example's settings.
func (o *deployOptions) useExample(cmd *cobra.Command, a []string) ([]byte, error) {
	s, err := functions.Find(o.example)
	if err != nil {
		return nil, usage("--example: %v", err)
	}
	f := &o.named
	if f.Runtime != "" && f.Runtime != api.RuntimeProcess {
		return nil, usage("--runtime %s: example functions run as processes", f.Runtime)
	}
	f.Name, f.Runtime = s.Name, api.RuntimeProcess
	if len(a) > 0 {
		f.Name = a[0]
	}
	input := ""
	if strings.Contains(s.Call, "KEY") {
		input = " (upload an input with rubato put KEY FILE)"
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "%s: call it with %s%s\n", s.Name, exampleCall(&s, f.Name), input)
	given := cmd.Flags().Changed
	if !given("memory") {
		f.MemoryMB = max(s.MemoryMB, minExampleMB)
	}
	if !given("run-timeout") {
		f.TimeoutMs = s.TimeoutMs
	}
	if !given("deadline") {
		f.ObjectiveDeadlineMs = s.ObjectiveDeadlineMs
	}
	return s.Script(), nil
}
