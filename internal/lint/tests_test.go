package lint

import (
	"fmt"
	"go/ast"
	"go/types"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// maySkip lists the only files that may call Skip, and so the only tests that CI does not run, each with its reason.
var maySkip = map[string]string{
	"internal/testkit/needtest/needtest.go":         "it fails instead with CI=true",
	"internal/testkit/soaktest/soaktest.go":         "long forms run in make soak",
	"test/chaos/chaos_test.go":                      "the long form runs in make chaos",
	"test/dashboard/pictures_test.go":               "make screenshots takes the pictures",
	"internal/sandbox/internal/cgroup/find_test.go": "a machine has its controllers in cgroup v1 or in v2, never in both",
}

func TestNoTestIsSkippedInCI(t *testing.T) { check(t, skips) }
func TestEveryTestHasATarget(t *testing.T) { check(t, testNames) }
func TestOnePollingHelper(t *testing.T)    { check(t, pollers) }

// skips finds calls of Skip that CI would not notice. Fuzz targets may skip inputs.
func skips(files []*file) (problems []string) {
	for _, f := range files {
		if maySkip[f.path] != "" || !f.test && !isHelper(f.pkg) {
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			if fn, ok := n.(*ast.FuncDecl); ok && strings.HasPrefix(fn.Name.Name, "Fuzz") {
				return false
			}
			if sel, ok := n.(*ast.SelectorExpr); ok && slices.Contains([]string{"Skip", "Skipf", "SkipNow"}, sel.Sel.Name) {
				problems = append(problems, f.at(sel.Pos())+": use package needtest, because a skip must fail in CI")
			}
			return true
		})
	}
	return problems
}

var (
	pollerName    = regexp.MustCompile(`(?i)^(eventually|until|poll|a?wait|retry)`)
	conditionType = regexp.MustCompile(`^func\(\) (bool|error)$`)
)

// pollers finds copies of polltest: functions and closures that are named like one, and take a condition.
func pollers(files []*file) (problems []string) {
	for _, f := range files {
		if f.pkg == "internal/testkit/polltest" || !f.test && !isHelper(f.pkg) {
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			if name, params := namedFunc(n); pollerName.MatchString(name) && slices.ContainsFunc(params, isCondition) {
				problems = append(problems, f.at(n.Pos())+": "+name+": use package polltest, because its timeout is long "+
					"enough for a busy machine, and it reports the last error")
			}
			return true
		})
	}
	return problems
}

func isCondition(param *ast.Field) bool {
	return conditionType.MatchString(types.ExprString(param.Type))
}

// namedFunc returns the name and the parameters if n declares a function or assigns a closure.
func namedFunc(n ast.Node) (name string, params []*ast.Field) {
	switch n := n.(type) {
	case *ast.FuncDecl:
		return n.Name.Name, n.Type.Params.List
	case *ast.AssignStmt:
		if fn, ok := n.Rhs[0].(*ast.FuncLit); ok {
			return types.ExprString(n.Lhs[0]), fn.Type.Params.List
		}
	}
	return "", nil
}

// tests returns the names of a file's tests.
func (f *file) tests() (names []string) {
	for _, d := range f.ast.Decls {
		fn, ok := d.(*ast.FuncDecl)
		if ok && f.test && fn.Recv == nil && strings.HasPrefix(fn.Name.Name, "Test") && fn.Name.Name != "TestMain" {
			names = append(names, fn.Name.Name)
		}
	}
	return names
}

// tagged reports whether a file is built only with this tag.
func (f *file) tagged(tag string) bool {
	return len(f.ast.Comments) > 0 && f.ast.Comments[0].List[0].Text == "//go:build "+tag
}

// testNames checks that the name of a test matches the build tag of its file. The Makefile selects tests by both.
func testNames(files []*file) (problems []string) {
	for _, f := range files {
		for _, name := range f.tests() {
			for _, kind := range []struct{ tag, prefix string }{{"integration", "TestIntegration"}, {"compat", "TestCompat"}} {
				if f.tagged(kind.tag) != strings.HasPrefix(name, kind.prefix) {
					problems = append(problems, fmt.Sprintf("%s: %s: a test needs both the build tag and the prefix %s, or "+
						"neither, because make %s selects it by both", f.path, name, kind.prefix, kind.tag))
				}
			}
		}
	}
	return problems
}

func TestQuickTestsExist(t *testing.T) {
	text, err := os.ReadFile("../../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	check(t, func(files []*file) []string { return quickTests(files, string(text)) })
}

// quickTests checks the Makefile's QUICK. A test that is renamed would move to make integration unnoticed.
func quickTests(files []*file, makefile string) (problems []string) {
	_, names, _ := strings.Cut(strings.ReplaceAll(makefile, "\\\n", ""), "\nQUICK = ")
	if names, _, _ = strings.Cut(names, "\n"); names == "" {
		return []string{"the Makefile has no QUICK"}
	}
	for name := range strings.FieldsSeq(names) {
		if !slices.ContainsFunc(files, func(f *file) bool {
			return !f.tagged("integration") && !f.tagged("compat") && slices.Contains(f.tests(), name)
		}) {
			problems = append(problems, "Makefile: "+name+" in QUICK is no test without a build tag")
		}
	}
	return problems
}

func TestTheChecksOfTestsCanFail(t *testing.T) {
	quick := func(files []*file) []string { return quickTests(files, "\nQUICK = TestA \\\n\tTestB\nC = TestC\n") }
	const plain, tagged = "package a\n", "//go:build integration\n\npackage a\n"
	for _, c := range []struct {
		check        func([]*file) []string
		source, want string // want is a part of the only problem; empty for none
	}{
		{skips, plain + "func TestA(t *testing.T) { t.Skip() }", "needtest"},
		{skips, plain + "func FuzzA(f *testing.F) { f.Fuzz(func(t *testing.T) { t.Skip() }) }", ""},
		{pollers, plain + "func (b *bed) until(what string, ok func() bool) {}", "use package polltest"},
		{pollers, plain + "func TestA() { eventually := func(f func() error) {} }", "use package polltest"},
		{pollers, plain + "func awaitLog(want string) {}\nfunc every(do func() error) {}", ""},
		{testNames, tagged + "func TestIntegrationA() {}\nfunc TestMain() {}", ""},
		{testNames, tagged + "func TestA() {}", "make integration"},
		{testNames, plain + "func TestCompatA() {}", "make compat"},
		{quick, plain + "func TestA() {}\nfunc TestB() {}", ""},
		{quick, plain + "func TestA() {}", "TestB in QUICK"},
	} {
		f, err := parse("a/a_test.go", c.source)
		if err != nil {
			t.Fatal(err)
		}
		got := c.check([]*file{f})
		if c.want == "" && len(got) > 0 || c.want != "" && (len(got) != 1 || !strings.Contains(got[0], c.want)) {
			t.Errorf("%s\nsays %q, want %q", c.source, got, c.want)
		}
	}
}
