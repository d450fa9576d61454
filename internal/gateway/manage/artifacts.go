package manage

import (
	"context"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/objectstore"
)

// checkArtifacts checks that the artifact and the layers of a deployment are stored. It sets the architecture and the
// sizes of the layers, and returns the size of the artifact.
func (s *Functions) checkArtifacts(ctx context.Context, tenant string, d *deployment) (size int64, err error) {
	if !gateway.IsDigest(d.Artifact) {
		return 0,
			fmt.Errorf("%w: artifact %q: want the SHA-256, in lower-case hex, of an artifact put under /v1/artifacts/",
				api.ErrInvalid, d.Artifact)
	}
	info, head, err := s.artifact(ctx, tenant, d.Artifact)
	if errors.Is(err, api.ErrNotFound) {
		return 0, fmt.Errorf("%w: artifact %s: put it under /v1/artifacts/%s first", api.ErrInvalid, d.Artifact, d.Artifact)
	}
	if err != nil {
		return 0, err
	}
	return info.Bytes, errors.Join(d.setArch(archOfProgram(head)), s.findLayers(ctx, tenant, d.Layers))
}

// findLayers checks that the layers are stored, and sets their sizes.
func (s *Functions) findLayers(ctx context.Context, tenant string, layers []api.Layer) error {
	if len(layers) > api.MaxImageLayers {
		return fmt.Errorf("%w: %d layers: want at most %d", api.ErrInvalid, len(layers), api.MaxImageLayers)
	}
	for i := range layers {
		l := &layers[i]
		if !gateway.IsDigest(l.Artifact) {
			return fmt.Errorf("%w: layer %q: want the SHA-256, in lower-case hex, of a zip put under /v1/artifacts/",
				api.ErrInvalid, l.Artifact)
		}
		info, err := s.store.Stat(ctx, objectstore.ArtifactKey(tenant, l.Artifact))
		if errors.Is(err, api.ErrNotFound) {
			return fmt.Errorf("%w: layer %s: put it under /v1/artifacts/%s first", api.ErrInvalid, l.Artifact, l.Artifact)
		}
		if err != nil {
			return err
		}
		l.Bytes = info.Bytes
	}
	return nil
}

// setArch sets the architecture of a process function to that of its artifact ("" if the artifact does not say). It
// fails if the deployment names another one.
func (d *deployment) setArch(artifact string) error {
	switch {
	case d.Runtime != api.RuntimeProcess || artifact == "":
	case d.Arch == "":
		d.Arch = artifact
	case d.Arch != artifact && slices.Contains(slices.Collect(maps.Values(archOf)), d.Arch):
		return fmt.Errorf("%w: arch %s: the artifact is a program for %s. Build it for %s, or leave arch out",
			api.ErrInvalid, d.Arch, artifact, d.Arch)
	}
	return nil
}

// archOf has the names that nodes use for architectures. 32-bit programs are missing: most 64-bit nodes run them, too.
var archOf = map[elf.Machine]string{elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64", elf.EM_RISCV: "riscv64",
	elf.EM_LOONGARCH: "loong64"}

// ELFHeaderBytes is how many bytes of a program identify its architecture.
const ELFHeaderBytes = 20

// artifact finds an artifact, and its first bytes: ELFHeaderBytes of them, or all if it has fewer.
func (s *Functions) artifact(ctx context.Context, tenant, digest string) (objectstore.Info, []byte, error) {
	ctx, cancel := context.WithCancel(ctx) // do not transfer the rest of the artifact
	defer cancel()
	body, info, err := s.store.Get(ctx, objectstore.ArtifactKey(tenant, digest))
	if err != nil {
		return info, nil, err
	}
	defer body.Close()
	head := make([]byte, ELFHeaderBytes)
	n, err := io.ReadFull(body, head)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return info, nil, fmt.Errorf("read artifact: %w", err)
	}
	return info, head[:n], nil
}

// ELFArch returns the architecture that the first bytes of a program name. It is empty if they are not those of a
// native program, or name an architecture that nodes do not report.
func ELFArch(head []byte) string {
	if len(head) < ELFHeaderBytes || string(head[:4]) != elf.ELFMAG {
		return ""
	}
	return archOf[elf.Machine(binary.LittleEndian.Uint16(head[18:]))]
}

// archOfProgram is ELFArch for 64-bit little-endian programs only.
func archOfProgram(head []byte) string {
	arch := ELFArch(head)
	if arch == "" || elf.Class(head[elf.EI_CLASS]) != elf.ELFCLASS64 || elf.Data(head[elf.EI_DATA]) != elf.ELFDATA2LSB {
		return ""
	}
	return arch
}
