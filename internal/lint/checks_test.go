package lint

import (
	"fmt"
	"go/ast"
	"slices"
	"strings"
)

// packageComments checks that each package has exactly one package comment. That includes packages that have only
// tests.
func packageComments(files []*file) []string {
	var out []string
	names, by := packages(files)
	for _, pkg := range names {
		group := slices.DeleteFunc(slices.Clone(by[pkg]), func(f *file) bool { return f.test })
		if len(group) == 0 {
			group = by[pkg]
		}
		var with []string
		for _, f := range group {
			if f.ast.Doc == nil {
				continue
			}
			with = append(with, f.path)
			name := f.ast.Name.Name
			if text := f.ast.Doc.Text(); name != "main" && !strings.HasPrefix(text, "Package "+name+" ") {
				out = append(
					out,
					fmt.Sprintf(
						"%s: the package comment begins %.30q: begin with \"Package %s \", because go doc shows that line alone",
						f.path, text, name,
					),
				)
			}
		}
		switch {
		case len(with) == 0:
			out = append(
				out,
				fmt.Sprintf("%s: no package comment: say what it is, what it is not, who calls it, units and concurrency", pkg),
			)
		case len(with) > 1:
			out = append(
				out,
				fmt.Sprintf("%s: package comments in %s: keep one, because two would soon differ", pkg,
					strings.Join(with, " and ")),
			)
		}
	}
	return out
}

// importLayers checks that imports go strictly down.
func importLayers(files []*file) []string {
	var out []string
	known := map[string]bool{}
	for _, f := range files {
		if !known[f.pkg] && !f.test {
			known[f.pkg] = true
			if layerOf(f.pkg) == noLayer && !isHelper(f.pkg) && !isExample(f.pkg) {
				out = append(
					out,
					fmt.Sprintf(
						"%s: in no layer: add it to the table in internal/lint/layers_test.go, in the lowest layer above its imports",
						f.pkg,
					),
				)
			}
		}
		for _, i := range f.imports() {
			to, ok := i.own()
			if !ok {
				continue
			}
			if why := refuse(f, to); why != "" {
				out = append(out, fmt.Sprintf("%s: %s imports %s: %s", i.at, f.pkg, to, why))
			}
		}
	}
	return out
}

// refuse returns why a file may not import a package of the project, or "" if it may.
func refuse(f *file, to string) string {
	from := layerOf(f.pkg)
	above := f.test || from >= layerSystems
	switch {
	case isHelper(to):
		if f.test || isHelper(f.pkg) {
			return ""
		}
		return "use it from _test.go files, because it is a test helper, and would add package testing to binaries"
	case isExample(to):
		if f.pkg == to || above && matchAny(sharedExamples, to) || isExample(f.pkg) && matchAny(sharedExamples, to) {
			return ""
		}
		return "pass what it offers in from cmd, daemons or a test, because examples are programs of their own"
	case isExample(f.pkg) && !f.test:
		if isBeside(f.pkg, to) {
			return ""
		}
		return "use the public HTTP interface or copy the few lines, because an example must work outside this repository"
	case f.test:
		return "" // tests may import higher layers
	case isHelper(f.pkg):
		if layerOf(to) > layerAdapters {
			return "keep helpers below the shells, because tests of all layers use them"
		}
		return ""
	}
	return refuseLayer(f.pkg, to)
}

// refuseLayer is like refuse, for production packages in the table.
func refuseLayer(from, to string) string {
	for _, n := range never {
		if match(n[0], from) && match(n[1], to) {
			return n[2]
		}
	}
	a, b := layerOf(from), layerOf(to)
	if a == noLayer || b == noLayer || b < a {
		return "" // importLayers reports packages without a layer
	}
	if b > a {
		return fmt.Sprintf(
			"declare an interface in the layer %s and pass in an implementation from the layer %s, "+
				"because imports go strictly down",
			a, b,
		)
	}
	if isBeside(from, to) {
		return ""
	}
	if a == layerShells {
		return "send messages over the bus, because daemons run on different machines and shells never import each other"
	}
	return fmt.Sprintf("move what both need to a package in a lower layer, "+
		"because packages of the layer %s do not import each other", a)
}

// What a pure package must not use, and what to use instead.
var (
	impureImports = map[string]string{
		"sync":      "leave locking to the shell, because one goroutine owns a core",
		"math/rand": "use math/rand/v2 with a seed from the configuration, because a replay must draw the same numbers",
		"log":       "return an action with the information, because the shell logs",
		"log/slog":  "return an action with the information, because the shell logs",
		"context":   "take deadlines as times in the event, because a core never waits",
	}
	impureTrees = map[string]string{
		"net": "return an action, because the shell does the I/O",
		"os":  "return an action or take it as configuration, because the shell does the I/O",
	}
	clock = map[string]string{
		"Now": "use the now that Step was given", "Since": "use now.Sub", "Until": "use at.Sub(now)",
		"After": "return a wake action", "AfterFunc": "return a wake action", "Sleep": "return a wake action",
		"NewTimer": "return a wake action", "NewTicker": "return a wake action", "Tick": "return a wake action",
	}
	// seeded are the names of math/rand/v2 that do not draw from the global source.
	seeded = []string{"New", "NewPCG", "NewChaCha8", "NewZipf", "Rand", "Source", "PCG", "ChaCha8", "Zipf"}
)

// purity checks that pure packages use no goroutines, clock, I/O, locks or global random numbers.
func purity(files []*file) []string {
	var out []string
	for _, f := range files {
		if f.test || !matchAny(pure, f.pkg) {
			continue
		}
		for _, i := range f.imports() {
			why := impureImports[i.path]
			if tree, _, _ := strings.Cut(i.path, "/"); why == "" {
				why = impureTrees[tree]
			}
			if why == "" && i.name == "." {
				why = "use a normal import, because a dot import hides what the code uses"
			}
			if why != "" {
				out = append(out, fmt.Sprintf("%s: pure package %s imports %s: %s", i.at, f.pkg, i.path, why))
			}
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			if g, ok := n.(*ast.GoStmt); ok {
				out = append(
					out,
					fmt.Sprintf(
						"%s: go statement in a pure package: return an action, because a goroutine's order differs from run to run",
						f.at(g.Pos()),
					),
				)
			}
			return true
		})
		f.uses(f.ast, "time", func(name, at string) {
			if instead := clock[name]; instead != "" {
				out = append(
					out,
					fmt.Sprintf(
						"%s: time.%s in a pure package: %s, because simulation and replay use virtual time", at, name, instead,
					),
				)
			}
		})
		f.uses(f.ast, "math/rand/v2", func(name, at string) {
			if !slices.Contains(seeded, name) {
				out = append(
					out,
					fmt.Sprintf(
						"%s: global rand.%s in a pure package: use rand.New with a seeded source, "+
							"because a replay must draw the same numbers",
						at, name,
					),
				)
			}
		})
	}
	return out
}

// exits checks that only main ends the process, after everything is closed. TestMain may end its test binary. The main
// package of a program that tests start may do so, too, and the launcher of sandboxes, which becomes another program.
func exits(files []*file) []string {
	var out []string
	for _, f := range files {
		main := f.ast.Name.Name == "main" && (strings.HasPrefix(f.pkg, "cmd/") || isExample(f.pkg) || isHelper(f.pkg))
		if main || f.pkg == "internal/sandbox/internal/prepare" {
			continue
		}
		for _, d := range f.ast.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && f.test && fn.Name.Name == "TestMain" {
				continue
			}
			problem := func(what, at string) {
				out = append(out, fmt.Sprintf("%s: %s: return an error, because only main knows what is still open", at, what))
			}
			f.uses(d, "os", func(name, at string) {
				if name == "Exit" {
					problem("os.Exit", at)
				}
			})
			f.uses(d, "log", func(name, at string) {
				if strings.HasPrefix(name, "Fatal") {
					problem("log."+name, at)
				}
			})
		}
	}
	return out
}

// sleeps checks that tests do not sleep. A sleep makes a test slow, and lets it fail on a slow machine.
func sleeps(files []*file) []string {
	var out []string
	for _, f := range files {
		if !f.test && (!isHelper(f.pkg) || f.ast.Name.Name == "main") {
			continue
		}
		f.uses(f.ast, "time", func(name, at string) {
			if name == "Sleep" {
				out = append(
					out,
					fmt.Sprintf(
						"%s: time.Sleep in a test: wait on a channel, use testing/synctest, or poll with polltest, "+
							"because a sleep makes tests slow and unreliable",
						at,
					),
				)
			}
		})
	}
	return out
}

// technologies checks that only the listed packages import a technology.
func technologies(files []*file) []string {
	var out []string
	for _, f := range files {
		for _, i := range f.imports() {
			for _, t := range technology {
				of := i.path == t.module || strings.HasPrefix(i.path, t.module+"/")
				if of && !matchAny(t.by, f.pkg) {
					out = append(
						out,
						fmt.Sprintf(
							"%s: %s imports %s: use its interface, because only %s may import this technology", i.at, f.pkg, i.path,
							strings.Join(t.by, ", "),
						),
					)
				}
			}
		}
	}
	return out
}

// prescribed checks that the product uses each technology, and not only its tests.
func prescribed(files []*file) []string {
	used := map[string]bool{}
	for _, f := range files {
		for _, i := range f.imports() {
			for _, t := range technology {
				if !f.test && (i.path == t.module || strings.HasPrefix(i.path, t.module+"/")) {
					used[t.module] = true
				}
			}
		}
	}
	var out []string
	for _, t := range technology {
		if !used[t.module] {
			out = append(
				out,
				fmt.Sprintf(
					"%s is imported by no package of the product: use it in %s, because the product must be built on it", t.module,
					strings.Join(t.by, ", "),
				),
			)
		}
	}
	return out
}

// directRequirements checks that go.mod lists each technology as a direct requirement.
func directRequirements(gomod string) []string {
	var out []string
	for _, t := range technology {
		found := false
		for line := range strings.Lines(gomod) {
			fields := strings.Fields(strings.TrimPrefix(strings.TrimSpace(line), "require "))
			if len(fields) >= 2 && fields[0] == t.module && !strings.Contains(line, "// indirect") {
				found = true
			}
		}
		if !found {
			out = append(
				out,
				fmt.Sprintf(
					"go.mod: %s is no direct requirement: import it where it belongs and run go mod tidy, "+
						"because the product must be built on it",
					t.module,
				),
			)
		}
	}
	return out
}
