package lambda

import (
	"archive/zip"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/gateway"
	"github.com/rubato-faas/rubato/internal/gateway/manage"
)

// codeSource says where the code is. Only zips in the document are supported.
type codeSource struct {
	ZipFile            []byte
	ImageUri, S3Bucket string
	SourceKMSKeyArn    string
}

func (c *codeSource) validate() error {
	switch {
	case c.ImageUri != "":
		return fmt.Errorf("%w: ImageUri: container images are not supported: want ZipFile", api.ErrInvalid)
	case c.S3Bucket != "":
		return fmt.Errorf("%w: S3Bucket: code in S3 is not supported: want ZipFile", api.ErrInvalid)
	case len(c.ZipFile) == 0:
		return fmt.Errorf("%w: no code: want ZipFile", api.ErrInvalid)
	}
	return nil
}

// setCode stores the code of a function. If the caller names no architecture, it is that of the program. A script or
// source code does not say, and then the function keeps the one that it has.
func (fs *functions) setCode(ctx context.Context, f *api.Function, code *codeSource, archNamed bool) error {
	if err := code.validate(); err != nil {
		return err
	}
	arch, err := checkZip(code.ZipFile, f.Interpreter)
	if err != nil {
		return err
	}
	switch {
	case arch == "":
	case !archNamed:
		f.Needs.Arch = arch
	case arch != f.Needs.Arch:
		return fmt.Errorf("%w: Architectures: bootstrap is a program for %s", api.ErrInvalid, arch)
	}
	f.Runtime, f.Package, f.ArtifactBytes = api.RuntimeProcess, api.PackageZip, int64(len(code.ZipFile))
	keep(f, keptCodeKey, code.SourceKMSKeyArn, "")
	f.Artifact, err = storeZip(ctx, fs.artifacts, f.Tenant, code.ZipFile)
	return err
}

// readZip rejects a zip that nodes cannot unpack, with the types of errors that clients know for this.
func readZip(b []byte) (*zip.Reader, error) {
	z, err := new(pack.Usage).OpenZip(bytes.NewReader(b), int64(len(b)))
	if errors.Is(err, pack.ErrNoZip) {
		return nil, badZip("%w", pack.ErrNoZip)
	}
	if err != nil {
		return nil, fmt.Errorf("ZipFile: %w", err)
	}
	return z, nil
}

func badZip(format string, args ...any) error {
	return awsError{http.StatusBadRequest, "InvalidZipFileException",
		fmt.Errorf("%w: ZipFile: "+format, append([]any{api.ErrInvalid}, args...)...)}
}

// checkZip rejects a package that cannot work, and returns the architecture of its program, if it has one.
func checkZip(b []byte, interpreter string) (arch string, err error) {
	z, err := readZip(b)
	if err != nil || interpreter != "" {
		return "", err
	}
	program, err := z.Open("bootstrap")
	if err != nil {
		return "", badZip("want a program or script with the name bootstrap at its root")
	}
	defer func() { _ = program.Close() }()
	h := make([]byte, manage.ELFHeaderBytes)
	if _, err := io.ReadFull(program, h); err != nil && !errors.Is(err, io.ErrUnexpectedEOF) && err != io.EOF {
		return "", badZip("bootstrap: %w", err)
	}
	return manage.ELFArch(h), nil
}

// storeZip stores a package or layer as an artifact, and returns its SHA-256.
func storeZip(ctx context.Context, artifacts *gateway.Objects, tenant string, b []byte) (string, error) {
	digest := fmt.Sprintf("%x", sha256.Sum256(b))
	_, _, err := artifacts.StoreArtifact(ctx, tenant, digest, bytes.NewReader(b))
	return digest, err
}
