// Package cmdline has the command line that all daemons share: flags, configuration, --print-config, --validate,
// logging and signals. It depends on no daemon; the main functions call it.
package cmdline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/conf"
	"github.com/rubato-faas/rubato/internal/base/ops"
)

// Spec describes a daemon's command line.
type Spec[T any] struct {
	// Name is the name of the program, Prefix that of its environment variables. Short and Long are for its help.
	Name, Prefix, Short, Long string
	// Default is the configuration before the file, the environment and the flags change it.
	Default T
	// Log returns the level and the format of the log.
	Log func(*T) (level, format string)
	// Run serves until ctx ends.
	Run func(ctx context.Context, cfg T, log *slog.Logger) error
}

// ErrUsage marks wrong flags and wrong configurations. The exit code is then 2.
var ErrUsage = errors.New("usage")

// Main runs a daemon as a standalone program and returns its exit code: 0, 1 after an error, 2 for wrong usage.
func Main[T any](spec Spec[T], args []string, stdout, stderr io.Writer) int {
	soft, hard, stop := ops.SignalContext(context.Background())
	defer stop()
	cmd := Command(spec, spec.Name)
	cmd.Version = ops.CurrentBuild().String()
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	wrong := func(err error) error {
		if err != nil {
			err = fmt.Errorf("%w: %w", ErrUsage, err)
		}
		return err
	}
	check := cmd.Args
	cmd.Args = func(cmd *cobra.Command, a []string) error { return wrong(check(cmd, a)) }
	cmd.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return wrong(err) })
	cmd.SetArgs(args)
	cmd.SetOut(stdout)
	cmd.SetErr(stderr)
	done := make(chan error, 1)
	go func() { done <- cmd.ExecuteContext(soft) }()
	var err error
	select {
	case err = <-done:
	case <-hard.Done():
		err = errors.New("forced shutdown on second signal")
	}
	if err == nil {
		return 0
	}
	fmt.Fprintf(stderr, "%s: %s\n", spec.Name, api.Detail(err))
	if errors.Is(err, ErrUsage) {
		return 2
	}
	return 1
}

// Command returns a command that runs a daemon until the command's context ends. path is how users call it, like
// "rubato zone".
func Command[T any](spec Spec[T], path string) *cobra.Command {
	var file string
	var print, validate bool
	cmd := &cobra.Command{
		Use: path[strings.LastIndexByte(path, ' ')+1:], Short: spec.Short, Long: spec.Long,
		Args: func(_ *cobra.Command, a []string) error {
			if len(a) > 0 {
				return fmt.Errorf("unexpected argument %q: only flags are accepted (use --config FILE for a "+
					"configuration file)", a[0])
			}
			return nil
		},
		Example: fmt.Sprintf("  %s --config /etc/rubato/%s.yaml\n  %[1]s --print-config > %[2]s.yaml",
			path, strings.TrimPrefix(spec.Name, "rubato-")),
	}
	flags := cmd.Flags()
	flags.StringVarP(&file, "config", "c", "",
		"YAML configuration file; every setting is also a flag and an environment variable "+spec.Prefix+"...")
	flags.BoolVar(&print, "print-config", false, "print the effective configuration with comments, and exit")
	flags.BoolVar(&validate, "validate", false, "validate the configuration and exit")
	unbound := conf.BindFlags(flags, &spec.Default)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if unbound != nil {
			return unbound
		}
		cfg, err := load(cmd.Context(), spec.Default, conf.Options{File: file, EnvPrefix: spec.Prefix, Flags: flags})
		if errors.Is(err, errInterrupted) {
			if print || validate {
				return err
			}
			return nil // as after any shutdown on request
		}
		if print { // also if settings are not valid, because the output shows what can be set
			var faults *conf.ValidationError
			if err != nil && !errors.As(err, &faults) { // a setting could not be read
				return fmt.Errorf("%w: configuration: %w", ErrUsage, err)
			}
			if perr := conf.WriteYAML(cmd.OutOrStdout(), &cfg); perr != nil {
				return perr
			}
			if faults != nil && file != "" {
				fmt.Fprintf(cmd.ErrOrStderr(), "%s: the configuration is not valid: %v\n", spec.Name, faults)
			}
			return nil
		}
		if err != nil {
			return fmt.Errorf("%w: configuration: %w", ErrUsage, err)
		}
		if validate {
			_, err := fmt.Fprintln(cmd.OutOrStdout(), "configuration is valid")
			return err
		}
		level, format := spec.Log(&cfg)
		log, err := ops.NewLogger(cmd.ErrOrStderr(), level, format)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrUsage, err)
		}
		ops.TuneGC()
		log.Info("starting", "version", ops.CurrentBuild().String())
		return spec.Run(cmd.Context(), cfg, log)
	}
	return cmd
}

var errInterrupted = errors.New("interrupted while loading the configuration")

// load returns errInterrupted as soon as ctx is done. Reading a pipe or a hung file system cannot be canceled, so the
// goroutine may remain until the process exits.
func load[T any](ctx context.Context, defaults T, opts conf.Options) (T, error) {
	cfg, done := defaults, make(chan error, 1)
	go func() { done <- conf.Load(&cfg, opts) }()
	select {
	case err := <-done:
		return cfg, err
	case <-ctx.Done():
		return defaults, errInterrupted
	}
}
