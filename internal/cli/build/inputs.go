package build

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/cli/compile"
	"github.com/rubato-faas/rubato/internal/cli/install"
	"github.com/rubato-faas/rubato/internal/setting"
)

// Inputs returns what a build reads if it inherits nothing. The files need not exist.
func Inputs(p *setting.Patch) (inputs []pack.Selection) {
	add := func(name string, skip pack.Filter, paths ...string) {
		for _, path := range paths {
			if path != "" {
				inputs = append(inputs, pack.Selection{Path: path, Name: name, Filter: skip})
			}
		}
	}
	add("", nil, slices.Concat(p.Layers, p.EnvFiles)...)
	if image := p.Image; filepath.IsAbs(image) { // not in a registry
		if i := strings.IndexByte(image[len(filepath.VolumeName(image)):], ':'); i >= 0 && !pack.Exists(image) { // PATH:TAG
			image = image[:len(filepath.VolumeName(image))+i]
		}
		add("", nil, image)
	}
	if p.Path == "" {
		return inputs
	}
	switch project := install.Find(p.Path); {
	case builds(p):
		add("build "+p.BuildOutput, compile.Generated(request(p)), compile.Inputs(request(p))...)
		add("", nil, filepath.Join(p.Path, pack.IgnoreFile)) // it also applies to the output
	case project != nil && (p.Install || p.InstallScripts && !p.Has("install")):
		add("install", isInstalled, slices.Concat([]string{p.Path}, project.Inputs(), project.Declarations())...)
	default:
		add("", nil, p.Path)
	}
	return inputs
}

// isInstalled matches the packages that an installation replaces.
func isInstalled(file string, _ bool) bool {
	name := filepath.Base(file)
	return name == ".venv" || name == "node_modules" && pack.Exists(filepath.Join(filepath.Dir(file), "package.json"))
}
