package pack

import (
	"archive/zip"
	"fmt"
	"path"
	"regexp"
	"strings"
)

var (
	envFile    = regexp.MustCompile(`\.env$|^\.env\.|^\.envrc$`)
	envExample = regexp.MustCompile(`(?i)\b(?:example|sample|template|dist)\b`)
	// registryFile matches the files in which package managers find a registry, and registryLogin a password or token
	// there that is not a variable.
	registryFile  = regexp.MustCompile(`^(?:\.npmrc|pip\.conf|pip\.ini|uv\.toml|pyproject\.toml|requirements.*\.txt)$`)
	registryLogin = regexp.MustCompile(`://[^/\s:@]*:[^/\s@$]+@|_(?:auth|authToken|password)\s*=\s*"?[^\s"$]`)
	// privateKey matches a key in PEM format, also in a JSON string, and the seed in NATS credentials.
	privateKey = regexp.MustCompile(`-----BEGIN [A-Z ]*(?:PRIVATE KEY(?: BLOCK)?|NKEY SEED)-----(?:\s|\\[rn])+` +
		`(?:[\w+/]{40}|Proc-Type:)`)
)

// maxKeyBytes limits the files that are searched for private keys.
const maxKeyBytes = 32 << 10

// warnConfidential names the files in a zip that probably hold secrets. They stay, since the function may need them.
func (a *Artifact) warnConfidential() {
	z, err := openZip(a.Content)
	if err != nil { // no zip, or the caller reports it
		return
	}
	var found []string
	for _, f := range z.File {
		if isConfidential(f) {
			found = append(found, NameOf(f))
		}
	}
	if len(found) > 0 {
		a.warn("uploading files that may hold secrets, and are stored unencrypted: %s. List them in %s, and use "+
			"rubato secret set", abridged(found), ignoreFile)
	}
}

func isConfidential(f *zip.File) bool {
	name := NameOf(f)
	switch base := path.Base(name); {
	case !f.Mode().IsRegular() || f.UncompressedSize64 == 0:
		return false
	case strings.Contains("/"+name, "/node_modules/") || languageOf(name) != "": // libraries have keys for their tests
		return false
	case envFile.MatchString(base):
		return !envExample.MatchString(base)
	case f.UncompressedSize64 > maxKeyBytes:
		return false
	}
	content, _ := contentOf(f) // a node reports a damaged file
	return privateKey.Match(content) || clusterFileRE.Match(content) ||
		registryFile.MatchString(path.Base(name)) && registryLogin.Match(content)
}

// abridged lists the first few names.
func abridged(names []string) string {
	const most = 5
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}
