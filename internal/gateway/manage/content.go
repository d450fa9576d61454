package manage

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/sandbox/wasm"
)

const (
	// maxContentChecks is how many deployments have their content checked concurrently. The others wait. Each can hold an
	// artifact in memory.
	maxContentChecks = 2
	// zipTailBytes is how much of a zip is kept at first: enough for the directory of some 30,000 files. For a longer
	// one, the zip is fetched again.
	zipTailBytes = 4 << 20
)

// checkContent rejects a valid function whose module, zip or layers no node could load: it would replace a version that
// works. What the current version has is not read again.
func (s *Functions) checkContent(ctx context.Context, f *api.Function) error {
	before, _ := s.finder.Function(f.ID())
	sameKind := f.Runtime == before.Runtime && f.Package == before.Package
	sameCode := sameKind && f.Artifact == before.Artifact
	sameLayers := sameKind && slices.Equal(f.Layers, before.Layers)
	checkModule := f.Runtime == api.RuntimeWasm && (!sameCode || f.MemoryMB < before.MemoryMB)
	checkZip := f.Package == api.PackageZip && !sameCode
	checkLayers := f.Package != api.PackageImage && len(f.Layers) > 0 && !sameLayers
	if !checkModule && !checkZip && !checkLayers {
		return nil
	}
	select {
	case s.checking <- struct{}{}:
		defer func() { <-s.checking }()
	case <-ctx.Done():
		return api.Hide(fmt.Errorf("%w: %w", api.ErrCanceled, ctx.Err()), api.ErrCanceled.Error())
	}
	open := func(digest string, size int64) *artifactTail {
		return &artifactTail{ctx: ctx, store: s.store, key: objectstore.ArtifactKey(f.Tenant, digest), size: size}
	}
	code := open(f.Artifact, f.ArtifactBytes)
	if checkModule {
		if err := code.fetch(0); err != nil {
			return err
		}
		return wasm.Validate(code.tail, f.MemoryMB)
	}
	if checkZip {
		if _, err := new(pack.Usage).OpenZip(code, code.size); err != nil {
			return fmt.Errorf("package of %s: %w", f.Name, err)
		}
	}
	var layers pack.Usage
	for i := 0; checkLayers && i < len(f.Layers); i++ {
		l := &f.Layers[i]
		if _, err := layers.OpenZip(open(l.Artifact, l.Bytes), l.Bytes); err != nil {
			return fmt.Errorf("layers of %s, at layer %d %q: %w", f.Name, i+1, l.Name, err)
		}
	}
	return nil
}

// artifactTail reads the end of an artifact, where a zip has its directory. The store can only send whole objects.
type artifactTail struct {
	ctx   context.Context
	store objectstore.Store
	key   string
	size  int64
	tail  []byte
}

func (a *artifactTail) ReadAt(p []byte, at int64) (int, error) {
	if at >= a.size {
		return 0, io.EOF
	}
	if at < a.size-int64(len(a.tail)) {
		if err := a.fetch(max(0, at-zipTailBytes)); err != nil {
			return 0, err
		}
	}
	n := copy(p, a.tail[int64(len(a.tail))-(a.size-at):])
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// fetch keeps the bytes from this offset on.
func (a *artifactTail) fetch(from int64) error {
	body, _, err := a.store.Get(a.ctx, a.key)
	if err != nil {
		return fmt.Errorf("read artifact: %w", err)
	}
	defer func() { _ = body.Close() }()
	a.tail = make([]byte, a.size-from)
	if _, err = io.CopyN(io.Discard, body, from); err == nil {
		_, err = io.ReadFull(body, a.tail)
	}
	if err != nil {
		return fmt.Errorf("%w: read artifact: %s", api.ErrUnavailable, err.Error()) // package zip must not see io.EOF
	}
	return nil
}
