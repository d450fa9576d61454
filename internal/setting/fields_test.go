package setting_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/setting"
)

// leaves returns the paths of a struct's fields as rows write them, and the JSON path of each.
func leaves(t reflect.Type, path, jsonPath string, found map[string]string) map[string]string {
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		inner := f.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		switch {
		case f.Anonymous:
		case inner.Kind() == reflect.Struct:
			leaves(inner, path+f.Name+".", jsonPath+name+".", found)
		default:
			found[path+f.Name] = jsonPath + name
		}
	}
	return found
}

func TestEveryFieldHasARow(t *testing.T) {
	stored := func(s *setting.Setting) string { return s.Field }
	for _, c := range []struct {
		of      reflect.Type
		rows    []*setting.Setting
		column  func(*setting.Setting) string
		without []string // no settings
	}{
		{
			reflect.TypeFor[api.Function](), setting.Versioned, stored,
			[]string{"Tenant", "Name", "Version", "SecretsStamp", "Needs.Runs", "Needs.Models"},
		},
		// rubato private and rubato restart are actions.
		{reflect.TypeFor[api.Controls](), setting.Controls, stored, []string{"Private", "Restarts"}},
		{reflect.TypeFor[setting.Options](), setting.All, func(s *setting.Setting) string { return s.Option }, nil},
	} {
		for path := range leaves(c.of, "", "", map[string]string{}) {
			hasRow := slices.ContainsFunc(c.rows, func(s *setting.Setting) bool { return c.column(s) == path })
			if !hasRow && !slices.Contains(c.without, path) {
				t.Errorf("%v.%s has no row in table.go", c.of, path)
			}
		}
	}
}

func TestRowsHaveTheNamesOfTheHTTPAPI(t *testing.T) {
	names := map[string]bool{"web": true}
	for _, of := range []any{client.Function{}, api.Controls{}, api.AsyncPolicy{}} {
		for _, name := range leaves(reflect.TypeOf(of), "", "", map[string]string{}) {
			names[name] = true
		}
	}
	for _, s := range slices.Concat(setting.Versioned, setting.Controls) {
		if !names[s.JSON] {
			t.Errorf("%s: the API has no field %s", s.Key, s.JSON)
		}
	}
}
