package install

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// maxIncludeDepth limits how deep requirements files include each other. More is an error.
const maxIncludeDepth = 16

var (
	commentRE = regexp.MustCompile(`(?m)(?:^|[ \t])#.*$`)
	// optionRE matches an option and its value.
	optionRE = regexp.MustCompile(`(?:^|\s)(--[a-z-]+\b|-[a-z])(?:[\s=]*("[^"]*"|'[^']*'|[^\s-]\S*))?`)
	// nameAtRE matches the start of "name[extra] @ location".
	nameAtRE = regexp.MustCompile(`^[\w.-]+\s*(?:\[[^\]]*\])?\s*@\s*`)
	// suffixRE matches what can follow a location: options, a marker, extras or a fragment.
	suffixRE = regexp.MustCompile(`\s+--.*|\s*;.*|\[.*|#.*`)
	// driveRE matches the start of an absolute path of Windows.
	driveRE = regexp.MustCompile(`^[A-Za-z]:/`)
	// archiveRE matches the name of a wheel or a source distribution.
	archiveRE = regexp.MustCompile(`\.(?:whl|zip|tar|tgz|tbz|txz|tar\.\w+)$`)
)

// scanner reads pip's requirements files, to find the local files that they refer to, and what pip would build. It
// leaves the validation of everything else to pip.
type scanner struct {
	*job
	project *Project
}

func (s scanner) file(file string, depth int) error {
	if depth > maxIncludeDepth {
		return fmt.Errorf("%s includes itself, or is more than %d levels deep", file, maxIncludeDepth)
	}
	text, err := s.read(file)
	if err != nil {
		return err
	}
	return s.text(file, text, depth)
}

func (s scanner) text(file, text string, depth int) (err error) {
	for line := range strings.Lines(strings.ReplaceAll(commentRE.ReplaceAllString(text, ""), "\\\n", "")) {
		if line = strings.TrimSpace(os.ExpandEnv(line)); strings.HasPrefix(line, "-") {
			for _, o := range optionRE.FindAllStringSubmatch(line, -1) {
				if err := s.option(file, o[1], strings.Trim(o[2], `"'`), depth); err != nil {
					return err
				}
			}
		} else if line != "" {
			err = errors.Join(err, s.requirement(file, line))
		}
	}
	return err
}

func (s scanner) option(file, name, value string, depth int) error {
	local, isLocal := localPath(s.project.host, value)
	if !filepath.IsAbs(local) {
		local = filepath.Join(filepath.Dir(file), local)
	}
	switch name {
	case "-r", "--requirement", "-c", "--constraint":
		if !isLocal {
			return fmt.Errorf("%s: --install does not support %s with a URL: copy that file into the project",
				filepath.Base(file), name)
		}
		return s.file(local, depth+1)
	case "-e", "--editable":
		return errDirectory(file, "an editable requirement", buildWheel)
	case "--no-binary", "--only-binary": // they override the command line
		if name == "--no-binary" || strings.Contains(value, ":none:") {
			s.needsScripts = name + " " + value
		}
	case "-f", "--find-links":
		return s.addArchives(local)
	}
	return nil
}

const buildWheel = `build it with "pip wheel", and list the .whl file`

func (s scanner) requirement(file, line string) error {
	s.empty = false
	location := suffixRE.ReplaceAllString(nameAtRE.ReplaceAllString(line, ""), "")
	local, isLocal := localPath(s.project.host, location)
	switch isArchive := archiveRE.MatchString(local); {
	case isLocal && !isArchive && (strings.Contains(local, "/") || strings.HasPrefix(local, ".")):
		return errDirectory(file, local, buildWheel)
	case isLocal && !isArchive: // a name in an index
		if name := pythonName(line); !s.located[name] { // a constraint can repeat the name of a wheel
			s.located[name] = false
		}
		return nil
	case !strings.HasSuffix(local, ".whl"):
		s.needsScripts = filepath.Base(local) // a URL can have a password
	}
	name, _, _ := strings.Cut(filepath.Base(local), "-")
	s.located[pythonName(cmp.Or(nameAtRE.FindString(line), name))] = true
	if isLocal {
		return s.addArchive(s.project.path(local))
	}
	return nil
}

// localPath returns the path in a location, and whether that is on this machine.
func localPath(host, location string) (path string, ok bool) {
	if host == windows {
		if location = strings.ReplaceAll(location, `\`, "/"); driveRE.MatchString(location) {
			return location, true
		}
	}
	u, err := url.Parse(location)
	if err != nil || u.Scheme == "" {
		return location, !strings.Contains(location, "://")
	}
	path = u.Opaque + u.Path
	if rest := strings.TrimPrefix(path, "/"); host == windows && driveRE.MatchString(rest) { // file:///C:/a
		path = rest
	}
	return path, u.Scheme == "file"
}
