package compile

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/git-pkgs/gitignore"

	"github.com/rubato-faas/rubato/internal/artifact/pack"
)

// A build gets the files that would be packed, so that what the user has excluded cannot reach its output.

const nodeModules = "node_modules"

// intermediate are the directories of installed packages, and those in which tools keep their state.
var intermediate = []string{
	nodeModules, ".venv", ".astro", ".aws-sam", ".next", ".nitro", ".nuxt", ".output", ".parcel-cache", ".svelte-kit",
	".turbo", ".wrangler",
}

// outputs are the usual directories for the output of a build. Some projects have sources there.
var outputs = []string{"dist", "build", "out", "lib", "target", "coverage"}

// Generated returns the filter for what earlier builds and installations have left in a project.
func Generated(r Request) pack.Filter {
	output := filepath.Join(r.Dir, r.Output)
	// Without a build script, Wrangler takes the assets that another command has made.
	rebuilds := !r.Workerd || r.Command != "" || readPackage(r.Dir).Scripts["build"] != ""
	return func(file string, isDir bool) bool {
		dir, name := filepath.Dir(file), filepath.Base(file)
		usual := rebuilds && isDir && isOutput(name) && (dir == filepath.Clean(r.Dir) || exists(dir, packageJSON))
		return slices.Contains(intermediate, name) || strings.HasSuffix(name, ".tsbuildinfo") ||
			(usual || file == output) && gitIgnores(file, isDir)
	}
}

// gitIgnores reports whether a .gitignore above a file lists it.
func gitIgnores(file string, isDir bool) bool {
	dir, err := filepath.Abs(file)
	for name := ""; err == nil && dir != filepath.Dir(dir) && !exists(dir, ".git"); {
		dir, name = filepath.Dir(dir), filepath.Join(filepath.Base(dir), name)
		text, _ := pack.ReadFile(filepath.Join(dir, ".gitignore"), maxTextBytes) // without one, nothing is listed
		patterns := gitignore.New("")
		patterns.AddPatterns(bytes.ReplaceAll(text, []byte("\r"), []byte("\n")), "")
		if patterns.MatchPath(filepath.ToSlash(name), isDir) {
			return true
		}
	}
	return false
}

// sources are the files that a build gets.
type sources struct {
	root  string                 // the directory that has all of them
	files map[string]fs.FileInfo // by absolute path
}

// listSources lists absolute paths, of which the first is the project.
func listSources(r Request, paths []string) (*sources, error) {
	r.Dir = paths[0]
	s := &sources{root: r.Dir, files: map[string]fs.FileInfo{}}
	for _, path := range paths {
		found, err := pack.Files(path, Generated(r))
		if errors.Is(err, fs.ErrNotExist) && path != r.Dir {
			continue
		} else if err != nil {
			return nil, err
		}
		maps.Copy(s.files, found)
		for !contains(s.root, path) && s.root != filepath.Dir(s.root) {
			s.root = filepath.Dir(s.root)
		}
	}
	maps.DeleteFunc(s.files, func(_ string, info fs.FileInfo) bool {
		return slices.ContainsFunc(r.Omit, func(o fs.FileInfo) bool { return os.SameFile(o, info) })
	})
	dirs := map[string]bool{r.Dir: true}
	for file := range s.files {
		for dir := filepath.Dir(file); contains(s.root, dir) && !dirs[dir]; dir = filepath.Dir(dir) {
			dirs[dir] = true
		}
	}
	for dir := range dirs { // their patterns apply to the output, too
		if info, err := os.Stat(filepath.Join(dir, pack.IgnoreFile)); err == nil {
			s.files[filepath.Join(dir, pack.IgnoreFile)] = info
		}
	}
	return s, nil
}

func contains(dir, path string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rel)
}

// name returns the path of a file in the copy.
func (s *sources) name(file string) string {
	rel, _ := filepath.Rel(s.root, file) // root contains it
	return rel
}

// maxTextBytes limits the files that are searched or parsed.
const maxTextBytes = 4 << 20

var (
	// buildPrefixes begin the variables that tools read, although no source names them.
	buildPrefixes = []string{"GO", "CGO_", "NODE_", "VITE_", "NUXT_", "NITRO_", "NEXT_", "PUBLIC_"}
	// shellVariables change without meaning anything to a build.
	shellVariables = []string{"PWD", "OLDPWD", "SHLVL"}
)

// digest covers the files that match, and the environment variables that they or the command may read.
func (s *sources) digest(command string, match func(name string) bool) (string, error) {
	sum, words := sha256.New(), map[string]bool{}
	addWords(words, []byte(command))
	for _, file := range slices.Sorted(maps.Keys(s.files)) {
		if info := s.files[file]; match(filepath.Base(file)) {
			fmt.Fprintf(sum, "%q %v %d\n", s.name(file), info.Mode(), info.Size())
			var text bytes.Buffer
			to := io.Writer(sum)
			if info.Size() <= maxTextBytes {
				to = io.MultiWriter(sum, &text)
			}
			if err := read(to, file, info); err != nil {
				return "", err
			}
			addWords(words, text.Bytes())
		}
	}
	for _, variable := range slices.Sorted(slices.Values(environment())) {
		name, _, _ := strings.Cut(variable, "=")
		if words[name] && !slices.Contains(shellVariables, name) ||
			slices.ContainsFunc(buildPrefixes, func(p string) bool { return strings.HasPrefix(name, p) }) {
			fmt.Fprintf(sum, "%q\n", variable)
		}
	}
	return hex.EncodeToString(sum.Sum(nil)), nil
}

// addWords adds those words of a text that are the names of environment variables.
func addWords(words map[string]bool, text []byte) {
	separates := func(r rune) bool { return (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '_' }
	for word := range bytes.FieldsFuncSeq(text, separates) {
		if len(word) > 1 && !words[string(word)] {
			if _, isSet := os.LookupEnv(string(word)); isSet {
				words[string(word)] = true
			}
		}
	}
}

// read writes the content of a file, or the target of a link. Other files, such as sockets, have none.
func read(to io.Writer, file string, info fs.FileInfo) error {
	if info.Mode()&fs.ModeSymlink != 0 {
		target, err := os.Readlink(file)
		_, _ = io.WriteString(to, target) // to is a hash or a buffer
		return err
	} else if info.Mode().Type()&^fs.ModeIrregular != 0 {
		return nil
	}
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	_, err = io.Copy(to, f)
	return err
}

// copyTo copies the files that match into a directory.
func (s *sources) copyTo(dir string, match func(file string) bool) error {
	for file, info := range s.files {
		if match(file) {
			if err := s.copyFile(filepath.Join(dir, s.name(file)), file, info); err != nil {
				return err
			}
		}
	}
	return nil
}

// copyFile keeps a link, unless it leads out of the sources: a build could write through it.
func (s *sources) copyFile(to, file string, info fs.FileInfo) error {
	if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	if info.Mode()&fs.ModeSymlink != 0 {
		target, err := os.Readlink(file)
		if err != nil {
			return err
		}
		if filepath.IsAbs(target) || !contains(s.root, filepath.Join(filepath.Dir(file), target)) {
			return fmt.Errorf("%s is a symbolic link to %s, outside the project: copy the files, or list it in %s", file,
				target, pack.IgnoreFile)
		}
		return os.Symlink(target, to)
	}
	f, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, info.Mode().Perm()|0o600)
	if err != nil {
		return err
	}
	return errors.Join(read(f, file, info), f.Close())
}
