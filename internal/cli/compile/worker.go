package compile

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/artifact/pack"
	"github.com/rubato-faas/rubato/internal/artifact/workerd"
	"github.com/rubato-faas/rubato/internal/cli/install"
)

//go:embed wrangler.cjs
var wranglerScript []byte

// wranglerEnv keeps Wrangler off the network, and out of the user's home directory.
var wranglerEnv = []string{"WRANGLER_SEND_METRICS=false", "WRANGLER_SEND_ERROR_REPORTS=false",
	"WRANGLER_HIDE_BANNER=true", "WRANGLER_WRITE_LOGS=false"}

// worker builds a Cloudflare Worker for workerd: first as a script does, if the project has one, and then with the
// project's own Wrangler.
type worker struct{ script }

// wranglerReport is the output of wrangler.cjs. It has only Version if that is too old, and nothing without Wrangler.
type wranglerReport struct {
	Version, Program string
	Config           struct {
		ConfigPath, Main string
		Assets           json.RawMessage
		// These need Cloudflare's services, but are no bindings in an upload.
		Site, Containers any
		Migrations       []migration
		Exports          map[string]struct{ Type, State string }

		Secrets struct{ Required []string }
	}
	NewestDate string
	Workerd    install.Workerd
}

// migration changes the classes of a Worker's Durable Objects.
type migration struct {
	New         []string                    `json:"new_classes"`
	NewSQLite   []string                    `json:"new_sqlite_classes"`
	Deleted     []string                    `json:"deleted_classes"`
	Renamed     []struct{ From, To string } `json:"renamed_classes"`
	Transferred []struct{ To string }       `json:"transferred_classes"`
}

// durableObjects returns their classes. A Worker reaches them through ctx.exports, also without a binding.
func (r *wranglerReport) durableObjects() []string {
	classes := map[string]bool{}
	for _, m := range r.Config.Migrations {
		for _, name := range slices.Concat(m.New, m.NewSQLite) {
			classes[name] = true
		}
		for _, class := range m.Transferred {
			classes[class.To] = true
		}
		for _, class := range m.Renamed {
			delete(classes, class.From)
			classes[class.To] = true
		}
		for _, name := range m.Deleted {
			delete(classes, name)
		}
	}
	for name, export := range r.Config.Exports {
		if export.Type == "durable-object" && !slices.Contains([]string{"deleted", "renamed", "transferred"}, export.State) {
			classes[name] = true
		}
	}
	return slices.Sorted(maps.Keys(classes))
}

// workerOutput is what a build keeps beside the package, for the next one with the same sources.
type workerOutput struct {
	Workerd  install.Workerd
	Warnings []string
}

func (*worker) String() string { return "Wrangler" }

func (k *worker) build(ctx context.Context, w *workspace, out *Result) error {
	if pack.HasOnlyCloudflareConfig(w.project) {
		return fmt.Errorf("%s: %s", w.Dir, pack.NoCloudflareConfig)
	}
	if !pack.HasWranglerFile(w.project) {
		return fmt.Errorf("%s has no wrangler.jsonc or wrangler.toml, which workerd needs", w.Dir)
	}
	dir, err := w.once(fmt.Sprint("worker ", workerd.Revision), func(dir string) error {
		if err := w.prepareNode(ctx, out); err != nil {
			return err
		}
		if k.command != "" || k.node.Scripts["build"] != "" {
			if err := k.run(ctx, w); err != nil {
				return err
			}
		}
		return packWorker(ctx, w, dir)
	})
	if err != nil {
		return err
	}
	var output workerOutput
	if err := readJSON(filepath.Join(dir, "output.json"), &output); err != nil {
		return err
	}
	out.Path = filepath.Join(dir, "package")
	out.Start.Command = workerd.Command
	out.Workerd = &output.Workerd
	out.Warnings = append(out.Warnings, output.Warnings...)
	return nil
}

// packWorker writes the directory package and the file output.json into dir.
func packWorker(ctx context.Context, w *workspace, dir string) error {
	report, err := askWrangler(ctx, w, dir)
	if err != nil {
		return err
	}
	project, err := report.project()
	if err != nil {
		return err
	}
	if project.Assets != nil && !exists(project.Assets.Directory) && !contains(w.project, project.Assets.Directory) {
		return errors.New("assets.directory is outside the project. The build runs in a copy that has only the " +
			"project and its workspace packages: move the assets, or make them such a package")
	}
	uploadFile := filepath.Join(dir, "upload")
	err = w.run(ctx, "wrangler deploy --dry-run", w.project, wranglerEnv,
		"node", report.Program, "deploy", "--dry-run", "--outfile", uploadFile)
	if err != nil {
		return err
	}
	upload, err := pack.ReadFile(uploadFile, api.MaxArtifactBytes)
	if err != nil {
		return err
	}
	warnings, err := workerd.Write(filepath.Join(dir, "package"), project, upload)
	if err != nil {
		return err
	}
	output, err := json.Marshal(workerOutput{report.Workerd, warnings})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "output.json"), output, 0o600)
}

func askWrangler(ctx context.Context, w *workspace, dir string) (*wranglerReport, error) {
	script := filepath.Join(dir, "wrangler.cjs")
	if err := os.WriteFile(script, wranglerScript, 0o600); err != nil {
		return nil, err
	}
	reportFile := filepath.Join(dir, "report.json")
	if err := w.run(ctx, "read Wrangler's settings", w.project, wranglerEnv, "node", script, reportFile); err != nil {
		return nil, err
	}
	var report wranglerReport
	if err := readJSON(reportFile, &report); err != nil {
		return nil, err
	}
	const advice = `run "npm install --save-dev wrangler@4" in the project`
	switch {
	case report.Version == "":
		return nil, errors.New("workerd comes with the project's own Wrangler, and package.json has none: " + advice)
	case report.Program == "":
		return nil, fmt.Errorf("the project has Wrangler %s, which is too old: %s", report.Version, advice)
	}
	return &report, nil
}

// project rejects the settings that would be lost.
func (r *wranglerReport) project() (*workerd.Project, error) {
	c := &r.Config
	containers, _ := c.Containers.([]any) // the first releases of Wrangler 4 have an empty object
	switch {
	case c.Site != nil:
		return nil, errors.New("the setting site needs Workers KV, which is not supported: use assets instead")
	case len(containers) > 0:
		return nil, errors.New("the setting containers is not supported: deploy the image as a function of its own")
	case len(r.durableObjects()) > 0:
		return nil, fmt.Errorf("these Durable Objects are not supported: %s. Keep their state in a database, and "+
			"remove them from migrations or exports", strings.Join(r.durableObjects(), ", "))
	}
	p := &workerd.Project{Main: c.Main, NewestDate: r.NewestDate, Secrets: c.Secrets.Required}
	if len(c.Assets) == 0 {
		return p, nil
	}
	var others map[string]any
	if err := errors.Join(json.Unmarshal(c.Assets, &p.Assets), json.Unmarshal(c.Assets, &others)); err != nil {
		return nil, fmt.Errorf("the setting assets: %w", err)
	}
	for _, known := range []string{"directory", "binding", "html_handling", "not_found_handling", "run_worker_first"} {
		delete(others, known)
	}
	if len(others) > 0 {
		return nil, fmt.Errorf("these settings of assets are not supported: %s",
			strings.Join(slices.Sorted(maps.Keys(others)), ", "))
	}
	if !filepath.IsAbs(p.Assets.Directory) {
		p.Assets.Directory = filepath.Join(filepath.Dir(c.ConfigPath), p.Assets.Directory)
	}
	return p, nil
}

func readJSON(file string, v any) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, v)
}
