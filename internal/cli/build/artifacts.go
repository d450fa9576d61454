package build

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/artifact/image"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/base/console"
)

// packLayers packs the layers that the patch names. An empty name is for a function without layers.
func (b *Build) packLayers() error {
	if !b.patch.Has("layer") || b.image != nil {
		return nil
	}
	var layers []api.Layer
	for _, path := range b.patch.Layers {
		if path == "" {
			continue
		}
		art, err := pack.Layer(path, b.omit...)
		if errors.Is(err, os.ErrNotExist) {
			err = fmt.Errorf("--layer: %w", err)
		}
		if err != nil {
			return &Error{"layer", err}
		}
		for _, w := range art.Warnings {
			b.warnf("layer %s: %s", path, w)
		}
		b.packed = append(b.packed, art.Objections...)
		layers = append(layers, b.addLayer(filepath.Base(path), art.Content))
	}
	b.patch.Set("layer", layers)
	return nil
}

// addLayer keeps the content of a layer for Upload.
func (b *Build) addLayer(name string, content []byte) api.Layer {
	l := api.Layer{Artifact: api.SHA256(content), Bytes: int64(len(content)), Name: name}
	b.layers[l.Artifact] = content
	return l
}

// Share makes builds with equal code or layers keep one copy. contents has those of earlier builds, by digest.
func (b *Build) Share(contents map[string][]byte) {
	first := func(digest string, content []byte) []byte {
		if contents[digest] == nil {
			contents[digest] = content
		}
		return contents[digest]
	}
	b.content = first(b.code.Artifact, b.content)
	for digest, content := range b.layers {
		b.layers[digest] = first(digest, content)
	}
}

// Upload stores the artifacts of a version that Resolve has returned. It shows progress on w.
func (b *Build) Upload(ctx context.Context, c *client.Client, f *api.Function, w io.Writer) error {
	for n, l := range f.Layers {
		if b.image != nil {
			if err := uploadImageLayer(ctx, c, l.Name, b.image.Layers[n], w); err != nil {
				return fmt.Errorf("%s: %w", l.Name, err)
			}
		} else if content, isNew := b.layers[l.Artifact]; isNew {
			if err := upload(ctx, c, l.Name, l.Artifact, content, w); err != nil {
				return fmt.Errorf("layer %s: %w", l.Name, err)
			}
		}
	}
	return upload(ctx, c, f.Name, f.Artifact, b.content, w)
}

func upload(ctx context.Context, c *client.Client, name, digest string, content []byte, w io.Writer) error {
	size := int64(len(content))
	bar := console.NewTransfer(w, "uploading "+name, size)
	defer bar.Done()
	return c.PutArtifact(ctx, digest, size, func() (io.Reader, error) {
		return bar.Reader(bytes.NewReader(content)), nil
	})
}

// uploadImageLayer does not open a layer that is stored already, since it may come from a registry.
func uploadImageLayer(ctx context.Context, c *client.Client, name string, l image.Layer, w io.Writer) error {
	if has, err := c.HasArtifact(ctx, l.Digest); has || err != nil {
		return err
	}
	bar := console.NewTransfer(w, "uploading "+name, l.Bytes)
	defer bar.Done()
	return c.PutArtifact(ctx, l.Digest, l.Bytes, func() (io.Reader, error) {
		r, err := l.Open()
		if err != nil {
			return nil, err
		}
		return struct { // the HTTP client closes it
			io.Reader
			io.Closer
		}{bar.Reader(r), r}, nil
	})
}
