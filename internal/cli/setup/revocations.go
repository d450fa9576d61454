package setup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/rubato-faas/rubato/api"
)

// fileRevocations, in the directory "admin", has all revocations as the hub has stored them. The hub can lose them with
// its disks, and a backup can be older than they are.
const fileRevocations = "revocations.json"

// Revocations returns those that were made with this directory.
func (c *Cluster) Revocations() (all []api.Revocation, _ error) {
	file := filepath.Join(c.Dir, admin, fileRevocations)
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %s: %w", api.ErrInvalid, file, err)
	}
	return append(all, c.unrecordedRevocations(all)...), nil
}

// recordRevocations adds those that are new to the file.
func (c *Cluster) recordRevocations(parts []api.Revocation) error {
	all, err := c.Revocations()
	if err != nil {
		return err
	}
	for _, part := range parts {
		id := part.ID()
		if !slices.ContainsFunc(all, func(r api.Revocation) bool { return r.ID() == id }) {
			all = append(all, part)
		}
	}
	text, err := json.MarshalIndent(all, "", "  ")
	if err != nil {
		return err
	}
	return c.write(admin, map[string][]byte{fileRevocations: text})
}
