package build

import (
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestPHPNeedsSettings(t *testing.T) {
	for command, want := range map[string]bool{
		"php -S 0.0.0.0:$PORT":                 true,
		"sh -c '/usr/bin/php8.2 server.php'":   true,
		"php artisan serve":                    true,
		"php -c php.ini -S 0.0.0.0:$PORT":      false,
		"php -d display_errors=0 server.php":   false,
		"PHPRC=. php -S 0.0.0.0:$PORT":         false,
		"./frankenphp php-server index.php -v": false,
		"cd php && node server.js":             false,
	} {
		f := api.Function{Extras: api.Extras{Web: &api.Web{Command: command}}}
		if got := lacksPHPSettings(&f); got != want {
			t.Errorf("%s: got %v", command, got)
		}
		image, configured := f, f
		image.Package = api.PackageImage
		configured.Env = map[string]string{"PHPRC": "."}
		if lacksPHPSettings(&image) || lacksPHPSettings(&configured) {
			t.Errorf("%s: a warning in an image, or with PHPRC", command)
		}
	}
}
