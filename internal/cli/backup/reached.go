package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// reachedFile lists the sites that any backup has reached, below the cluster directory. It tells a site that is down
// from one that only dials out.
const reachedFile = "admin/backed-up-sites.txt"

// checkReached follows a backup that was written. It fails if that lacks a site that an earlier one had.
func (o *Options) checkReached(s *Summary) error {
	if len(s.Sites)+len(s.Unreached) == 0 {
		return nil
	}
	file := filepath.Join(o.Dir, reachedFile)
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	earlier := strings.Fields(string(text))
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(earlier, s.Sites))))
	if !slices.Equal(all, earlier) {
		err := os.WriteFile(file, []byte(strings.Join(all, "\n")+"\n"), 0o600)
		if err != nil {
			fmt.Fprintf(o.Progress, "warning: later backups will not fail if a joined site drops out: %v\n", err)
		}
	}
	dropped := slices.DeleteFunc(earlier, func(name string) bool { return !slices.Contains(s.Unreached, name) })
	if len(dropped) == 0 {
		return nil
	}
	return fmt.Errorf("the backup is written, but lacks sites that an earlier one has reached: %s. If that is expected, "+
		"use --without, or remove them from %s", strings.Join(dropped, ", "), file)
}
