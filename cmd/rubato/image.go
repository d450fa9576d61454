package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/console"
	"github.com/rubato-faas/rubato/internal/image"
)

// openImage reads the container image of --image, and returns its configuration, which becomes the artifact.
func (o *deployOptions) openImage(cmd *cobra.Command, fnName string) ([]byte, error) {
	f := &o.named
	i, err := image.Open(cmd.Context(), o.image, cmp.Or(f.Arch, runtime.GOARCH))
	if err != nil {
		return nil, err
	}
	f.Name, f.Runtime, f.Package, f.Arch = fnName, api.RuntimeProcess, api.PackageImage, i.Arch
	if !i.Lambda || o.web {
		f.Web = &api.Web{Command: o.command, Port: cmp.Or(o.port, i.Port)}
	}
	o.picture = i
	return i.Config, nil
}

// uploadImage stores the layers that are not stored yet.
func uploadImage(ctx context.Context, cmd *cobra.Command, c *client.Client, i *image.Image) ([]api.Layer, error) {
	var out []api.Layer
	for n, l := range i.Layers {
		name := fmt.Sprintf("layer %d of %d", n+1, len(i.Layers))
		out = append(out, api.Layer{Artifact: l.Digest, Bytes: l.Bytes, Name: name})
		if has, err := c.HasArtifact(ctx, l.Digest); err != nil {
			return nil, err
		} else if has {
			continue
		}
		bar := console.NewTransfer(cmd.ErrOrStderr(), "uploading "+name, l.Bytes)
		err := c.PutArtifact(ctx, l.Digest, l.Bytes, func() (io.Reader, error) {
			r, err := l.Open()
			if err != nil {
				return nil, err
			}
			return bar.Reader(r), nil
		})
		bar.Done()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	return out, nil
}
