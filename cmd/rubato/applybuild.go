package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/artifact/image"
	"github.com/rubato-faas/rubato/internal/cli/manifest"
	gw "github.com/rubato-faas/rubato/internal/gateway"
)

// build is "rubato deploy --reset" for a function of an application, stopped before the upload.
type build struct {
	deployOptions
	// notes are what was detected, and warnings. They are printed only if the plan deploys the function.
	notes strings.Builder
}

// newBuild passes a function's settings to the flags of deploy, and packs its code. It fills in fn, and reports errors
// to file. Paths are relative to dir, and omit is not packed.
func newBuild(
	ctx context.Context, g *globals, dir string, omit []fs.FileInfo, file *manifest.File, fn *manifest.Function,
) *build {
	b := &build{}
	cmd := b.newCommand(g)
	useNumberSyntax(cmd)
	cmd.SetContext(ctx)
	cmd.SetOut(io.Discard)
	cmd.SetErr(&b.notes)
	b.reset, b.omit = true, omit
	args := []string{fn.Name}
	for _, s := range fn.Settings {
		for _, value := range s.Values {
			if value = located(dir, s.Key, value); s.Key == manifest.Path {
				args = append(args, value)
			} else if want := setFlag(cmd, s.Key, value); want != "" {
				file.Reject(&fn.Entry, s.Line, "%s %.80q: %s", s.Key, value, want)
			}
		}
	}
	// File.Check validates the policy. In prepare, its error would hide the others.
	fn.Controls = api.Controls{MaxRunning: b.maxRunning.limit, Async: b.async.over(cmd, api.AsyncPolicy{})}
	b.async = asyncFlags{}
	if err := cmp.Or(b.secrets.check(nil), b.secrets.apply(&fn.Spec)); err != nil {
		file.Reject(&fn.Entry, fn.LineOf("secret"), "%s", withoutKind(err))
	}
	if !fn.Broken {
		if err := b.describe(cmd, g, args, &fn.Spec); err != nil {
			file.Reject(&fn.Entry, lineOf(fn, err), "%s", withoutKind(err))
		}
	}
	return b
}

// describe sets f to the version that the gateway will store.
func (b *build) describe(cmd *cobra.Command, g *globals, args []string, f *client.Function) error {
	if err := b.prepare(cmd, g, args); err != nil {
		return err
	}
	if *f = b.named; f.Runtime == api.RuntimeProcess {
		f.Arch = cmp.Or(f.Arch, gw.ELFArch(b.content))
	}
	return b.finish(cmd, f)
}

// share makes builds with equal code or layers keep one copy. packages has those of earlier builds, by digest.
func (b *build) share(packages map[string][]byte, artifact string) {
	first := func(digest string, content []byte) []byte {
		if packages[digest] == nil {
			packages[digest] = content
		}
		return packages[digest]
	}
	if artifact != "" { // otherwise the build has failed
		b.content = first(artifact, b.content)
	}
	for digest, content := range b.layerContents {
		b.layerContents[digest] = first(digest, content)
	}
}

// lineOf returns the line of the flag that an error of deploy begins with, or else that of the function's code.
func lineOf(fn *manifest.Function, err error) int {
	subject := subjectOfError.FindStringSubmatch(withoutKind(err))[1]
	return fn.LineOf(strings.ReplaceAll(subject, "_", "-"), manifest.Path, "image", "example")
}

var subjectOfError = regexp.MustCompile(`^(?:read )?(?:--)?([\w-]*)`)

// withoutKind returns the message of an error without the name of its kind.
func withoutKind(err error) string {
	return strings.TrimPrefix(strings.TrimPrefix(err.Error(), errUsage.Error()+": "), api.ErrInvalid.Error()+": ")
}

// located resolves the value of a key that names a file. "-" is a file, too: several functions cannot share standard
// input.
func located(dir, key, value string) string {
	switch key {
	case "image":
		return image.RelativeTo(dir, value)
	case manifest.Path, "layer", "env-file", "payload-file":
		if value == "" || filepath.IsAbs(value) {
			return value
		}
		if value = filepath.Join(dir, value); value == stdio {
			return "./" + stdio
		}
	}
	return value
}

// setFlag sets a flag, or says what it wants. pflag's own types would say that in terms of package strconv.
func setFlag(cmd *cobra.Command, name, value string) (want string) {
	err := cmd.Flags().Set(name, value)
	if err == nil {
		return ""
	}
	switch cmd.Flags().Lookup(name).Value.Type() {
	case "int":
		return "want a whole number"
	case "float64":
		return "want a number"
	}
	return cmp.Or(errors.Unwrap(err), err).Error() // without the name of the flag
}
