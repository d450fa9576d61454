package lint

import (
	"fmt"
	"go/ast"
	"go/types"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// maxZoneMethods keeps zonesched.Zone from collecting every method of its package.
const maxZoneMethods = 140

func TestZoneStaysSmall(t *testing.T) { check(t, zoneMethods) }

// zoneMethods checks the number of Zone's methods. It rejects embedded fields, whose methods it would not count.
func zoneMethods(files []*file) (problems []string) {
	methods := 0
	for _, f := range files {
		if f.pkg != "zonesched" || f.test {
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				if n.Recv != nil && strings.TrimPrefix(types.ExprString(n.Recv.List[0].Type), "*") == "Zone" {
					methods++
				}
			case *ast.TypeSpec:
				if s, ok := n.Type.(*ast.StructType); ok && n.Name.Name == "Zone" {
					for _, field := range s.Fields.List {
						if len(field.Names) == 0 {
							problems = append(problems, f.at(field.Pos())+": Zone embeds a type: name the field")
						}
					}
				}
			}
			return true
		})
	}
	if methods == 0 || methods > maxZoneMethods {
		problems = append(problems, fmt.Sprintf("Zone has %d methods, want 1-%d: move some to the component whose "+
			"state they touch (zonesched/DESIGN.md)", methods, maxZoneMethods))
	}
	return problems
}

func TestTheCheckOfZoneCanFail(t *testing.T) {
	methods := func(n int) string { return strings.Repeat("func (z *Zone) f() {}\n", n) }
	for source, want := range map[string]int{
		methods(maxZoneMethods) + "func (f *fleet) f() {}": 0,
		methods(maxZoneMethods + 1):                        1,
		methods(1) + "type Zone struct{ fleet }":           1,
		"":                                                 1,
	} {
		f, err := parse("zonesched/a.go", "package zonesched\n"+source)
		if err != nil {
			t.Fatal(err)
		}
		if got := zoneMethods([]*file{f}); len(got) != want {
			t.Errorf("%.60q: %q, want %d problems", source, got, want)
		}
	}
}

func TestDesignMapsEveryFileOfTheZone(t *testing.T) { checkTree(t, unmappedFiles) }

// unmappedFiles returns the source files of zonesched that the section "Files" of its design lacks.
func unmappedFiles(all tree) (problems []string) {
	_, section, _ := strings.Cut(all["zonesched/DESIGN.md"], "\n## Files\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, file := range slices.Sorted(maps.Keys(all)) {
		name, isGo := strings.CutSuffix(path.Base(file), ".go")
		if !isGo || path.Dir(file) != "zonesched" || strings.HasSuffix(name, "_test") {
			continue
		}
		if !regexp.MustCompile(`[|,] ` + name + `(,| \|\n)`).MatchString(section) {
			problems = append(problems, file+": add it to the map of files in zonesched/DESIGN.md")
		}
	}
	return problems
}

func TestTheCheckOfTheMapCanFail(t *testing.T) {
	all := tree{"zonesched/DESIGN.md": "\n## Files\n| b | a, ab |\n", "zonesched/a.go": "", "zonesched/b.go": ""}
	if got := unmappedFiles(all); len(got) != 1 || !strings.HasPrefix(got[0], "zonesched/b.go") {
		t.Errorf("got %q", got)
	}
}
