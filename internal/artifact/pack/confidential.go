package pack

import (
	"archive/zip"
	"bytes"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/internal/base/bom"
)

// urlLogin matches the start of a URL with a password or a token, unless that is a variable.
const urlLogin = `(?:\w+://[^/\s:"]*:(?:[^/\s@$"]|\$[^/\s@{A-Z])+|https?://[^/\s:@$"]+:?)@`

var (
	// envFile matches files of variables. The last two are those of Wrangler and of Azure Functions.
	envFile    = regexp.MustCompile(`\.env$|^\.env\.|^\.envrc$|^\.dev\.vars(?:\.|$)|^local\.settings\.json$`)
	envExample = regexp.MustCompile(`(?i)\b(?:example|sample|template|dist)\b`)
	// registryFile matches the files in which package managers find a registry.
	registryFile = regexp.MustCompile(`^(?:\.npmrc|\.yarnrc(?:\.yml)?|\.git-credentials|pip\.(?:conf|ini)|` +
		`(?:uv|pyproject|pylock.*|\.?bunfig)\.toml|Pipfile|(?:package|package-lock|npm-shrinkwrap)\.json|` +
		`pnpm-lock\.yaml|.*\.lock|requirements.*\.txt)$`)
	// registryLogin matches a password or token there that is not a variable.
	registryLogin = regexp.MustCompile(urlLogin + `|(?m:(?:^|[:\s])_(?:auth|authToken|password)\s*=|` +
		`^\s*npmAuth(?:Token|Ident):)[ \t]*["']?[^\s"'$]`)
	// requirementsFile matches other likely names of requirements files, and requirementLogin a line of one.
	requirementsFile = regexp.MustCompile(`\.(?:txt|in|pip)$|(?i:requirements|constraints)`)
	requirementLogin = regexp.MustCompile(`(?m)^[ \t]*(?:(?:--?[a-z][^\n]*|[\w.,\[\]-]+[ \t]*@[ \t]*)(?:\w+\+)?|\w+\+)` +
		urlLogin + `|^` + urlLogin + `\S+\.(?:whl|zip|gz)\b`)
	// passwordFile matches the files that only store logins.
	passwordFile = regexp.MustCompile(`^(?:[._]netrc|\.pypirc)$`)
	// privateKey matches a key in PEM format, also in a JSON string, and the seed in NATS credentials.
	privateKey = regexp.MustCompile(`-----BEGIN [A-Z ]*(?:PRIVATE KEY(?: BLOCK)?|NKEY SEED)-----(?:\s|\\[rn])+` +
		`(?:[\w+/]{40}|Proc-Type:)`)
)

// maxKeyBytes limits the files that are searched for private keys.
const maxKeyBytes = 32 << 10

// warnConfidential names the files in a zip that probably hold secrets. They stay, since the function may need them.
// It replaces its earlier warning, so call it again after a file is removed.
func (a *Artifact) warnConfidential() {
	const warning = "uploading files that may hold secrets"
	a.Warnings = slices.DeleteFunc(a.Warnings, func(w string) bool { return strings.HasPrefix(w, warning) })
	z, err := openZip(a.Content)
	if err != nil { // no zip, or the caller reports it
		return
	}
	var found []string
	for _, f := range z.File {
		_, isReplaced := a.replaced[NameOf(f)]
		if !isReplaced && isConfidential(f) {
			found = append(found, NameOf(f))
		}
	}
	if len(found) > 0 {
		a.warn(warning+", and are stored unencrypted: %s. List them in %s, and use rubato secret set",
			Abridged(found), ignoreFile)
	}
}

func isConfidential(f *zip.File) bool {
	name := NameOf(f)
	names := append(originals(path.Base(name)), path.Base(name))
	is := func(re *regexp.Regexp) bool { return slices.ContainsFunc(names, re.MatchString) }
	var login *regexp.Regexp
	switch {
	case !f.Mode().IsRegular() || f.UncompressedSize64 == 0:
		return false
	case strings.Contains("/"+name, "/node_modules/") || languageOf(name) != "": // libraries have keys for their tests
		return false
	case is(envFile) || is(passwordFile):
		return !is(envExample)
	case is(registryFile):
		login = registryLogin
	case is(requirementsFile) || strings.Contains("/"+name, "/requirements/"):
		login = requirementLogin
	case f.UncompressedSize64 > maxKeyBytes:
		return false
	}
	content, _ := contentOf(f) // a node reports a damaged file
	return login != nil && hasLogin(content, login) ||
		len(content) <= maxKeyBytes && (privateKey.Match(content) || clusterFileRE.Match(content))
}

// hasLogin reports whether a line matches. Lock files and text files can be large, so it skips most lines.
func hasLogin(content []byte, login *regexp.Regexp) bool {
	content = bom.Decode(content)
	for line := range bytes.Lines(content) {
		has := func(s string) bool { return bytes.Contains(line, []byte(s)) }
		if (has("@") && has("://") || has("_auth") || has("_password") || has("npmAuth")) && login.Match(line) {
			return true
		}
	}
	return false
}

// Abridged lists the first few names.
func Abridged(names []string) string {
	const most = 5
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}
