package lint

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"unicode"
)

func TestLinksResolve(t *testing.T)            { checkTree(t, brokenLinks) }
func TestManualUsesStandardTerms(t *testing.T) { checkTree(t, paraphrases) }
func TestIndexListsEveryPage(t *testing.T)     { checkTree(t, unlistedPages) }

func checkTree(t *testing.T, find func(tree) []string) {
	t.Helper()
	root, err := moduleRoot()
	if err != nil {
		t.Fatal(err)
	}
	for _, problem := range find(readTree(t, os.DirFS(root))) {
		t.Error(problem)
	}
}

// tree has an entry for each file and directory, by its path. Files that can name a page have their text.
type tree map[string]string

var textFile = regexp.MustCompile(`(\.(md|go|ya?ml|json|js|mjs|html|py|sh|tf|conf|service|txtar)|Makefile)$`)

func readTree(t *testing.T, files fs.FS) tree {
	t.Helper()
	all := tree{}
	err := fs.WalkDir(files, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && slices.Contains([]string{".git", ".cache", ".terraform", "bin", "node_modules"}, d.Name()) {
			return fs.SkipDir
		}
		var text []byte
		// This file's examples are broken on purpose.
		if !d.IsDir() && textFile.MatchString(name) && name != "internal/lint/docs_test.go" {
			text, err = fs.ReadFile(files, name)
		}
		all[name] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

var (
	codeBlock  = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	inlineCode = regexp.MustCompile("`[^`]*`")
	heading    = regexp.MustCompile(`(?m)^#+ +(.*)$`)
	link       = regexp.MustCompile(`(?:\]\(|src(?:set)?=")([^)"\s]+)`)
	// mention is a page's path from the root, as messages, comments and URLs of the repository have it.
	mention = regexp.MustCompile(`\b(?:docs/[\w/-]+\.(?:md|yaml)|SECURITY\.md)(?:#[\w-]+)?`)
)

// quotedTitle matches how messages and comments name a section: its title in quotes, "in", and its page.
var quotedTitle = regexp.MustCompile(`"([A-Z][^"\\\n]*)\\?" in (docs/[\w/-]+\.md)`)

// titles returns the text of a page's headings.
func titles(page string) (all []string) {
	for _, h := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(page, ""), -1) {
		all = append(all, h[1])
	}
	return all
}

// anchors returns those that GitHub makes for the headings of a page.
func anchors(page string) (all []string) {
	seen := map[string]int{}
	for _, title := range titles(page) {
		slug := strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case r == '-', r == '_', unicode.IsLetter(r), unicode.IsDigit(r):
				return unicode.ToLower(r)
			}
			return -1
		}, title)
		if seen[slug]++; seen[slug] > 1 {
			slug = fmt.Sprint(slug, "-", seen[slug]-1)
		}
		all = append(all, slug)
	}
	return all
}

// targets returns the paths from the root, with their anchors, that a file links to or mentions.
func (all tree) targets(name string) (found []string) {
	text := all[name]
	if path.Ext(name) == ".md" {
		prose := inlineCode.ReplaceAllString(codeBlock.ReplaceAllString(text, ""), "")
		for _, l := range link.FindAllStringSubmatch(prose, -1) {
			if strings.HasPrefix(l[1], "#") {
				found = append(found, name+l[1])
			} else if !strings.Contains(l[1], ":") {
				found = append(found, path.Join(path.Dir(name), l[1]))
			}
		}
		text = link.ReplaceAllString(text, "") // other projects have a directory docs, too
	}
	return append(found, mention.FindAllString(text, -1)...)
}

// brokenLinks checks the links of all pages, and the pages that other files name, such as in messages.
func brokenLinks(all tree) (problems []string) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		for _, q := range quotedTitle.FindAllStringSubmatch(all[name], -1) {
			if !slices.Contains(titles(all[q[2]]), q[1]) {
				problems = append(problems, fmt.Sprintf("%s: %s has no section %q", name, q[2], q[1]))
			}
		}
		for _, target := range all.targets(name) {
			file, anchor, _ := strings.Cut(target, "#")
			if text, exists := all[file]; !exists {
				problems = append(problems, fmt.Sprintf("%s: %s does not exist", name, file))
			} else if anchor != "" && !slices.Contains(anchors(text), anchor) {
				problems = append(problems, fmt.Sprintf("%s: %s has no heading for #%s", name, file, anchor))
			}
		}
	}
	return problems
}

// manualPage matches the pages that the index lists.
var manualPage = regexp.MustCompile(`^docs/(tutorial|guides|concepts|reference|evidence|internals)/[^/]+$`)

func unlistedPages(all tree) (problems []string) {
	const index = "docs/README.md"
	listed := all.targets(index)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if manualPage.MatchString(name) && !slices.Contains(listed, name) {
			problems = append(problems, fmt.Sprintf("%s: add a link to %s", index, name))
		}
	}
	return problems
}

// standardTerms has the term that readers search for, and a pattern for its paraphrases.
var standardTerms = [][2]string{
	{"response, result, reply or respond", `answer(s|ed|ing)?`},
	{"reject", `refus(e|es|ing|al)`},
	{"directory", `folders?`},
	{"receive", `hear[sd]?`},
	{"isolated", `kept apart`},
	{"function URL", `own address`},
	{"ping", `signs? of life`},
	{"cgroup", `control groups?`},
	{"timeline", `time line`},
	{"dashboard", `boards?`},
	{"again", `anew`},
}

// quoted matches what a page quotes from messages, which stay the same between releases.
var quoted = regexp.MustCompile(`"[^"]*"`)

// paraphrases checks the prose of the pages that users read.
func paraphrases(all tree) (problems []string) {
	patterns := [][2]string{{"a leading zero", `[ (]\.\d+`}}
	for _, term := range standardTerms {
		patterns = append(patterns, [2]string{term[0], `(?i)\b(` + term[1] + `)\b`})
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		top := slices.Contains([]string{"README.md", "SECURITY.md", "CONTRIBUTING.md", "CHANGELOG.md"}, name)
		if !top && (!strings.HasPrefix(name, "docs/") || path.Ext(name) != ".md") {
			continue
		}
		prose := all[name]
		for _, other := range []*regexp.Regexp{codeBlock, inlineCode, link, quoted} {
			prose = other.ReplaceAllString(prose, "_")
		}
		for _, p := range patterns {
			for _, found := range regexp.MustCompile(p[1]).FindAllString(prose, -1) {
				problems = append(problems, fmt.Sprintf("%s: %q: use %s", name, found, p[0]))
			}
		}
	}
	return problems
}

func TestTheChecksOfDocsCanFail(t *testing.T) {
	const guide = "# A guide\n## Use `--web`, or not\n## Limits\n## Limits\n```\n# a comment\n```\n"
	for _, c := range []struct {
		find       func(tree) []string
		file, text string
		want       string // part of the only problem; empty: none
	}{
		{brokenLinks, "docs/README.md", "[a](guides/a.md#use---web-or-not) [b](guides/a.md#limits-1) [c](guides)", ""},
		{brokenLinks, "docs/README.md", "[a](https://example.org/docs/b.md) `[b](c.md)`", ""},
		{brokenLinks, "docs/README.md", "[a](a.md)", "docs/a.md does not exist"},
		{brokenLinks, "docs/README.md", "[a](guides/a.md#a-comment)", "no heading"},
		{brokenLinks, "docs/README.md", "# Here\n[a](#there)", "no heading"},
		{brokenLinks, "README.md", `<img src="docs/a.png">`, "does not exist"},
		{brokenLinks, "a.go", `"see docs/guides/a.md#limits."`, ""},
		{brokenLinks, "a.go", `"see docs/guides/a.md#limit"`, "no heading"},
		{brokenLinks, "a.go", `"see \"Limits\" in docs/guides/a.md"`, ""},
		{brokenLinks, "a.go", `// see "Limit" in docs/guides/a.md`, "no section"},
		{unlistedPages, "docs/README.md", "[a](guides/a.md)", ""},
		{unlistedPages, "docs/README.md", "", "add a link"},
		{paraphrases, "README.md", "The gateway Answers.", "use response"},
		{paraphrases, "README.md", "It takes .2 ms.", "leading zero"},
		{paraphrases, "README.md", "The dashboard says \"no answer\" or `folder` after 0.2 ms.", ""},
	} {
		got := c.find(readTree(t, fstest.MapFS{
			"docs/guides/a.md": {Data: []byte(guide)}, c.file: {Data: []byte(c.text)},
		}))
		if c.want == "" && len(got) > 0 || c.want != "" && (len(got) != 1 || !strings.Contains(got[0], c.want)) {
			t.Errorf("%s with %q: %q, want %q", c.file, c.text, got, c.want)
		}
	}
}
