package install

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

// fileVariables name further files or directories that select packages.
var fileVariables = []string{
	"NPM_CONFIG_USERCONFIG", "NPM_CONFIG_GLOBALCONFIG", "PIP_CONFIG_FILE", "PIP_CONSTRAINT", "PIP_REQUIREMENT",
	"PIP_FIND_LINKS", "UV_CONFIG_FILE", "UV_CONSTRAINT", "UV_OVERRIDE", "UV_FIND_LINKS",
}

// addSettings adds the package managers' variables and configuration files to a job's inputs. With another registry or
// constraint, the same name is another package.
func (p *Project) addSettings(j *job, interpreter string) {
	home, _ := os.UserHomeDir() // without one, there are no such files
	config, _ := os.UserConfigDir()
	prefixes, files := []string{"NPM_CONFIG_", "PNPM_CONFIG_", "YARN_"}, []string{
		filepath.Join(home, npmrc), filepath.Join(home, yarnrc), filepath.Join(home, yarnrcYAML),
		filepath.Join(config, "pnpm/rc"), filepath.Join(config, "pnpm/config.yaml"),
	}
	if interpreter == pack.Python {
		prefixes, files = []string{"PIP_", "UV_"}, []string{
			"uv.toml", filepath.Join(config, "uv/uv.toml"), "/etc/uv/uv.toml",
			filepath.Join(home, ".pip/pip.conf"), filepath.Join(config, "pip/pip.conf"), "/etc/pip.conf",
		}
		switch p.host {
		case darwin:
			files = append(files, filepath.Join(home, ".config/uv/uv.toml"), filepath.Join(home, ".config/pip/pip.conf"))
		case windows:
			files = append(files, filepath.Join(config, "pip/pip.ini"), filepath.Join(home, "pip/pip.ini"))
		}
	}
	for _, variable := range slices.Sorted(slices.Values(os.Environ())) {
		name, value, _ := strings.Cut(variable, "=")
		name = strings.ToUpper(name)
		if !slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			continue
		}
		fmt.Fprintf(j.inputs, "%q\n", variable)
		if slices.Contains(fileVariables, name) {
			files = append(files, strings.Fields(strings.ReplaceAll(value, ",", " "))...)
		}
	}
	for _, file := range files { // most do not exist, and the package manager reports those that it needs
		switch info, err := os.Stat(p.path(file)); {
		case err != nil:
		case info.IsDir():
			_ = j.addArchives(p.path(file))
		case info.Mode().IsRegular():
			_, _ = j.read(p.path(file))
		}
	}
}
