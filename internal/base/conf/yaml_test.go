package conf

import (
	"fmt"
	"testing"
)

// Strict parsers reject or misread these forms, but the files of running clusters can have them.
func TestLenientYAMLKeepsItsMeaning(t *testing.T) {
	for text, want := range map[string]string{
		`password: "a"#comment`:   "map[password:a]",
		`hosts: [fd00::, b]`:      "map[hosts:[fd00:: b]]",
		`parts: [-, a]`:           "map[parts:[- a]]",
		`login: {password: abc:}`: "map[login:map[password:abc:]]",
	} {
		got, err := parseYAML([]byte(text))
		if err != nil || fmt.Sprint(got) != want {
			t.Errorf("%s: %v, %v; want %s", text, got, err, want)
		}
	}
}
