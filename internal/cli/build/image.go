package build

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/image"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/cli/input"
	"github.com/rubato-faas/rubato/internal/setting"
)

// detectImage reads a container image, and returns its configuration, which becomes the artifact.
func (b *Build) detectImage(ctx context.Context, f *api.Function) (_ []byte, err error) {
	p := b.patch
	server := p.Web || p.Command != "" || p.Port != 0
	function := p.Handler != "" || p.Has("web") && !p.Web
	if server && function {
		return nil, input.Usage("conflicting flags: --handler and --web=false are for Lambda images; --web, --command " +
			"and --port are for web servers")
	}
	if b.image == nil { // standard input can be read only once
		if b.image, err = image.Open(ctx, p.Image, b.imageArch(ctx), b.Stdin); err != nil {
			return nil, err
		}
	}
	i := new(*b.image) // SetHandler changes it
	if err := checkImage(i, p.Command); err != nil {
		return nil, input.Usage("image %s: %v", p.Image, err)
	}
	if p.Arch != "" && i.Arch != "" && p.Arch != i.Arch {
		b.warnf("--arch %s is ignored: the image is only for %s", p.Arch, i.Arch)
	}
	f.Package, f.Needs.Arch, f.Layers = api.PackageImage, cmp.Or(i.Arch, p.Arch), imageLayers(i)
	switch {
	case p.Handler != "":
		f.Handler = p.Handler
		if err := i.SetHandler(p.Handler); err != nil {
			return nil, usage("handler", "--handler: %v", err)
		}
	case function:
	case !server && i.Lambda():
		b.notef(Detected, p.Image, "detected an AWS Lambda function (override with --web)")
	default:
		f.Web = &api.Web{Command: p.Command, Port: p.Port}
		if p.Port == 0 {
			f.Web.Port, err = b.imagePort(server)
		}
	}
	return i.Config, err
}

// imageArch chooses among the platforms of an image. A Linux machine takes its own, as Docker does. That of a laptop
// with macOS or Windows says nothing about the nodes.
func (b *Build) imageArch(ctx context.Context) string {
	if runtime.GOOS != "linux" {
		if arch, err := b.nodesArch(ctx, b.patch, nil); err == nil {
			return arch
		}
	}
	return cmp.Or(b.patch.Arch, runtime.GOARCH)
}

// checkImage rejects an image that cannot run, before its layers are uploaded.
func checkImage(i *image.Image, command string) error {
	if !i.HasCommand() && command == "" {
		return errors.New("no ENTRYPOINT or CMD: use --command")
	}
	if len(i.Layers) > api.MaxImageLayers {
		return fmt.Errorf("%d layers: want at most %d", len(i.Layers), api.MaxImageLayers)
	}
	for _, l := range i.Layers {
		if l.Bytes > api.MaxLayerBytes {
			return fmt.Errorf("a layer has %d bytes: want at most %d GiB", l.Bytes, api.MaxLayerBytes>>30)
		}
	}
	return nil
}

// imagePort chooses the port of the image's web server, and reports it. named: the patch says that it is a server.
func (b *Build) imagePort(named bool) (int, error) {
	port, reason, err := b.image.Port()
	switch name := b.patch.Image; {
	case err != nil:
		return 0, input.Usage("%s: %v", name, err)
	case port != 0:
		b.notef(Detected, name, "detected a web server on port %d (%s; override with --port)", port, reason)
	case !named:
		b.notef(Info, "", "%s exposes no port: it must listen on $PORT, or you must set --port.", name)
		b.notef(Info, "", "For an AWS Lambda function, use --web=false.")
	}
	return port, nil
}

func imageLayers(i *image.Image) (out []api.Layer) {
	for n, l := range i.Layers {
		name := fmt.Sprintf("layer %d of %d", n+1, len(i.Layers))
		out = append(out, api.Layer{Artifact: l.Digest, Bytes: l.Bytes, Name: name})
	}
	return out
}

func (b *Build) inapplicableToImage() []string {
	if command := b.patch.Repeated()["command"]; command != "" {
		names := pack.Names{}
		if b.image.Files(names.Add) == nil && (names.Lack(command) || names.LackProgram(command)) {
			return setting.StartKeys
		}
		return nil
	}
	if b.image.Lambda() == (b.code.Web != nil) {
		return setting.StartKeys
	}
	if port, _, _ := b.image.Port(); port != 0 && !b.image.Exposes(b.patch.Port) {
		return []string{"port"}
	}
	return nil
}
