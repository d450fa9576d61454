package cgroup

import "path/filepath"

// legacyGroups returns the groups in dir that 0.4.0 or an earlier release has left. Those had no sharedGroup.
func (p *Parent) legacyGroups(dir string) ([]string, error) {
	return filepath.Glob(filepath.Join(dir, p.prefix+"*"))
}
