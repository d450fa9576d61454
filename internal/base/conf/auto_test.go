package conf

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestAnIntegerCanBeAuto(t *testing.T) {
	type limits struct {
		Running int `koanf:"running" auto:"true"`
		Waiting int `koanf:"waiting"`
	}
	for arg, want := range map[string]string{
		"--running=auto": "running: auto\n", "--running=7": "running: 7\n", "--waiting=3": "running: 256\n",
		"--running=many": "",
	} {
		cfg, flags := limits{Running: 256}, pflag.NewFlagSet("", pflag.ContinueOnError)
		if err := BindFlags(flags, &cfg); err != nil {
			t.Fatal(err)
		}
		if err := flags.Parse([]string{arg}); err != nil {
			t.Fatal(err)
		}
		err := Load(&cfg, Options{Flags: flags})
		if (err != nil) != (want == "") {
			t.Errorf("%s: %v", arg, err)
		}
		var printed strings.Builder
		if err := WriteYAML(&printed, &cfg); err != nil || !strings.Contains(printed.String(), want) {
			t.Errorf("%s: prints %q, %v", arg, &printed, err)
		}
	}
	if err := Load(&limits{}, Options{Values: map[string]any{"waiting": "auto"}}); err == nil {
		t.Error("any integer takes auto")
	}
}
