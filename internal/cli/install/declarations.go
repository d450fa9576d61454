package install

import (
	"os"
	"regexp"
	"slices"
)

var declarationRE = regexp.MustCompile(`^(?:package(?:-lock)?\.json|npm-shrinkwrap\.json|pnpm-.*\.yaml|` +
	`\.pnpmfile\..*|\.yarnrc|(?:yarn|uv)\.lock|pyproject\.toml|(?:requirements|constraints).*\.txt|` +
	`.*\.(?:patch|tgz|whl))$`)

// Declares reports whether a file with this name determines what is installed.
func Declares(name string) bool {
	return declarationRE.MatchString(name) || slices.Contains(toolSettings, name)
}

// Declarations returns those files in the project's directory. An installation reads them also if they are not packed.
func (p *Project) Declarations() (files []string) {
	entries, _ := os.ReadDir(p.dir) // the installation reports it
	for _, e := range entries {
		if Declares(e.Name()) {
			files = append(files, p.path(e.Name()))
		}
	}
	return files
}
