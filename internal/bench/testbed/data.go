package testbed

import (
	"context"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// sources has the functions, and the programs that make and upload their data.
//
//go:embed python/*.py
var sources embed.FS

// dataFiles are the arguments of generate.py.
var dataFiles = []string{
	fmt.Sprint("shard=", shards), fmt.Sprint("photo=", photos), fmt.Sprint("series=", series),
	fmt.Sprint("model=", models),
}

// prepareData returns a directory in state with the data files, and with the sources in "python". Its name changes with
// the sources. If it does not exist yet, it is built in scratch.
func prepareData(ctx context.Context, state, scratch string) (string, error) {
	names, _ := fs.Glob(sources, "python/*") // the pattern is valid
	all := fmt.Append(nil, dataFiles)
	for _, name := range names {
		text, _ := sources.ReadFile(name) // it was just listed
		all = append(all, text...)
	}
	dir, draft := filepath.Join(state, "data-"+shortHash(all)), filepath.Join(scratch, "data")
	if exists(dir) {
		return dir, nil
	}
	if err := os.CopyFS(draft, sources); err != nil {
		return "", err
	}
	line := append([]string{python, filepath.Join(draft, "python", "generate.py"), draft}, dataFiles...)
	if err := execute(command(ctx, line...)); err != nil {
		return "", fmt.Errorf("generate data: %w", err)
	}
	return dir, os.Rename(draft, dir)
}

func shortHash(b []byte) string { return fmt.Sprintf("%.6x", sha256.Sum256(b)) }
