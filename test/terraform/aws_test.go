//go:build compat

package terraform

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

const (
	moto        = "http://127.0.0.1:5000"
	webExample  = "examples/aws-web"
	lastRelease = "f2017737"
)

// tools has conda-forge's provider and moto, from .ci/run.
var tools, _ = filepath.Abs("../../.cache/terraform")

// openIsolated returns a workspace with the real AWS provider, in a network namespace that has only moto.
func openIsolated(t *testing.T) *workspace {
	t.Helper()
	needtest.Programs(t, "nsenter", "ip", "curl")
	plugins, _ := filepath.Glob(filepath.Join(tools, "plugins/registry.terraform.io/hashicorp/aws/*/*"))
	if len(plugins) == 0 || os.Geteuid() != 0 {
		needtest.Lacks(t, "root, and the provider and moto in .cache/terraform")
	}
	w := open(t, plugins[0])
	w.env = append(slices.DeleteFunc(w.env, func(v string) bool {
		return strings.HasPrefix(v, "AWS_") || strings.Contains(strings.ToLower(v), "_proxy=")
	}), "AWS_ENDPOINT_URL="+moto, "AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test", "AWS_EC2_METADATA_DISABLED=true")
	server := exec.CommandContext(t.Context(), "sh", "-c", `ip link set lo up && exec "$0" -H 127.0.0.1 -p 5000`,
		filepath.Join(tools, "bin/moto_server"))
	server.Env = w.env
	server.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // it is killed
	w.enter = []string{"nsenter", "--net", "--target", fmt.Sprint(server.Process.Pid)}
	polltest.NoError(t, "moto", func() error {
		return exec.Command(w.enter[0], append(w.enter[1:], "curl", "-fs", moto+"/moto-api/")...).Run()
	})
	return w
}

// write creates a file in the workspace.
func (w *workspace) write(name, text string) {
	w.t.Helper()
	file := filepath.Join(w.dir, name)
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		w.t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o700); err != nil {
		w.t.Fatal(err)
	}
}

func (w *workspace) read(name string) string {
	w.t.Helper()
	text, err := os.ReadFile(filepath.Join(w.dir, name))
	if err != nil {
		w.t.Fatal(err)
	}
	return string(text)
}

// publishImage points a parameter at one of moto's images, as Amazon does with its own parameters.
func (w *workspace) publishImage(index int) {
	w.t.Helper()
	w.exec("", filepath.Join(tools, "bin/python3"), "-c", `import boto3, sys
session = boto3.Session(region_name="us-west-2")
images = sorted(i["ImageId"] for i in session.client("ec2").describe_images(Owners=["amazon"])["Images"])
session.client("ssm").put_parameter(Name="/image", Type="String", Value=images[int(sys.argv[1])], Overwrite=True)`,
		fmt.Sprint(index))
}

// adaptToMoto overrides what moto lacks in a copy of aws-site: Amazon's parameters cannot be changed there, and an
// instance's root volume has no default size.
func (w *workspace) adaptToMoto() {
	w.write("modules/aws-site/moto_override.tf", `variable "image" { default = "/image" }
resource "aws_instance" "machine" {
  root_block_device {
    encrypted   = true
    volume_type = var.disk_type
    volume_size = 8
  }
}`)
}

// wrongInMoto are the attributes that moto does not return as they were set, by type of resource.
var wrongInMoto = map[string][]string{
	"aws_instance":                   {"vpc_security_group_ids"},
	"aws_autoscaling_group":          {"capacity_reservation_specification"},
	"aws_autoscaling_lifecycle_hook": {"notification_target_arn", "role_arn"},
	"aws_autoscaling_policy":         {"enabled", "predictive_scaling_configuration"},
}

// plan saves a plan, and returns its changes, such as "update module.site.aws_instance.machine[\"a\"] (tags)".
func (w *workspace) plan(dir string, args ...string) (changes []string) {
	w.t.Helper()
	w.run(dir, append([]string{"plan", "-no-color", "-out", "plan"}, args...)...)
	var plan struct {
		Changes []struct {
			Address, Type string
			Change        struct {
				Actions       []string
				Before, After map[string]json.RawMessage
			}
		} `json:"resource_changes"`
	}
	out := w.run(dir, "show", "-json", "plan")
	if err := json.NewDecoder(strings.NewReader(out[strings.Index(out, `{"format`):])).Decode(&plan); err != nil {
		w.t.Fatal(err)
	}
	for _, r := range plan.Changes {
		action := strings.Join(r.Change.Actions, "+")
		var attributes []string
		for name, before := range r.Change.Before {
			differs := string(before) != string(r.Change.After[name])
			if action == "update" && differs && !slices.Contains(wrongInMoto[r.Type], name) {
				attributes = append(attributes, name)
			}
		}
		slices.Sort(attributes)
		if action != "no-op" && action != "read" && (action != "update" || len(attributes) > 0) {
			changes = append(changes, fmt.Sprint(action, " ", r.Address, " ", attributes))
		}
	}
	return changes
}

// expect checks that each change matches one of the patterns, and each pattern a change.
func (w *workspace) expect(step string, changes []string, patterns ...string) {
	w.t.Helper()
	for _, pattern := range patterns {
		before := len(changes)
		if changes = slices.DeleteFunc(changes, regexp.MustCompile(pattern).MatchString); len(changes) == before {
			w.t.Errorf("%s: no change matches %s", step, pattern)
		}
	}
	if len(changes) > 0 {
		w.t.Errorf("%s: unexpected changes:\n%s", step, strings.Join(changes, "\n"))
	}
}

func download(name, version string) string {
	return fmt.Sprintf("%s = { url = \"https://example.com/%s\", sha256 = \"%064s\" }\n", name, version, version)
}

const (
	poolTemplate = `^update module.site.aws_launch_template.pool`
	poolGroup    = `^update module.site.aws_autoscaling_group.pool.* \[launch_template\]`
)

func TestCompatAWSClusterChangesSafely(t *testing.T) {
	w := openIsolated(t)
	w.adaptToMoto()
	w.publishImage(0)
	inputs := `domain = "fn.example.net"` + "\n" + download("caddy", "1")
	configure := func(more ...string) { w.write(webExample+"/terraform.tfvars", inputs+strings.Join(more, "")) }
	configure(download("package", "1"))
	w.run(webExample, "get")
	w.run(webExample, "apply", "-auto-approve", "-no-color", "-parallelism=40")
	if init := w.run(webExample, "output", "-raw", "init"); !strings.Contains(init, "--domain fn.example.net ") {
		t.Errorf("the certificates would lack the domain: %s", init)
	}

	w.publishImage(1)
	w.expect("no changed input", w.plan(webExample))
	w.expect("a renewed image", w.plan(webExample, "-replace=module.site.terraform_data.image"),
		`^delete\+create module.site.terraform_data.image`, poolTemplate+`.*image_id`, poolGroup)

	inputs += `more_nodes = { extra = "10.1.1.20" }` + "\n"
	configure(download("package", "2"), download("pool_package", "1"))
	variables := w.read("modules/aws-site/variables.tf")
	w.write("modules/aws-site/variables.tf", strings.Replace(variables, "m7i.large", "m7i.xlarge", 1)) // of machines
	w.expect("a further node, and a new package and type for servers", w.plan(webExample), `^create .*\["extra"\]`)
	w.run(webExample, "apply", "-no-color", "-parallelism=40", "plan")

	configure(download("package", "2"))
	w.expect("a new package for pools", w.plan(webExample), poolTemplate+`.*user_data`, poolGroup)
	// That plan is not applied, since moto has no instance refresh.
	w.run(webExample, "destroy", "-auto-approve", "-no-color", "-parallelism=40")
}

func TestCompatAWSClusterOfTheLastReleaseKeepsItsMachines(t *testing.T) {
	w := openIsolated(t)
	const dir = "examples/upgraded"
	const root = `provider "aws" { region = "us-west-2" }
module "network" {
  source  = "../aws-edge-and-core/network"
  network = "10.1.0.0/16"
  subnets = { us-west-2a = "10.1.1.0/24" }
}
module "settings" {
  source   = "../../modules/settings"
  zones    = { core = { tier = "core", region = "main" } }
  machines = { a = { zone = "core", address = "10.1.1.10", server = true } }
  pools    = { core = ["10.1.1.0/24"] }
  %s
}
module "site" {
  source        = "../../modules/aws-site"
  name          = "main"
  settings      = module.settings
  vpc_id        = module.network.vpc_id
  subnets       = module.network.subnets
  machines      = { a = { availability_zone = "us-west-2a" } }
  pools         = { core = { max = 2 } }
  load_balancer = false
}`
	w.exec("", "mv", "modules", "today")
	unpack := exec.Command("sh", "-c", `git archive "$0:deploy/terraform" modules | tar -x -C "$1"`, lastRelease, w.dir)
	unpack.Dir = "../.."
	if out, err := unpack.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	w.adaptToMoto()
	const template = "modules/aws-site/main.tf"
	w.write(template, strings.ReplaceAll(w.read(template), "    ebs {", "    ebs {\n      volume_size = 8"))
	w.publishImage(0)
	w.write(dir+"/main.tf", fmt.Sprintf(root, download("package", "1")))
	w.run(dir, "get")
	w.run(dir, "apply", "-auto-approve", "-no-color", "-parallelism=40")

	w.exec("", "sh", "-c", "rm -r modules && mv today modules")
	w.adaptToMoto()
	w.publishImage(1)
	w.write(dir+"/main.tf", fmt.Sprintf(root, download("package", "1")+`nodejs = "distribution"`))
	w.expect("today's modules", w.plan(dir), poolTemplate,
		`^update module.site.aws_autoscaling_group.pool.* \[instance_refresh launch_template\]`,
		`^create module.site.(terraform_data.image|aws_autoscaling_lifecycle_hook|aws_iam_role_policy.hooks)`)
}

func TestCompatExampleHasTheCaddyfileOfTheGuide(t *testing.T) {
	w := open(t, "")
	guide, err := os.ReadFile("../../docs/guides/https.md")
	caddyfile := w.read(webExample + "/Caddyfile")
	if err != nil || !strings.Contains(string(guide), "```caddyfile\n"+caddyfile+"```") {
		t.Errorf("the two differ: %v", err)
	}
	for _, replaced := range []string{
		"https://10.0.0.1:7070 https://10.0.0.2:7070", "*.fn.example.com, shop.example.org",
	} {
		if !strings.Contains(caddyfile, replaced) || !strings.Contains(w.read(webExample+"/proxy.tf"), replaced) {
			t.Errorf("the example does not replace %s", replaced)
		}
	}
}

// The stand-ins log their arguments. The instance is asked to terminate at once.
func TestCompatNodeEntersServiceOnlyOnceItHasJoined(t *testing.T) {
	const epoch, installer = "var/lib/rubato/node/epoch.json", "usr/local/sbin/rubato-interpreters"
	const inactive = "echo ValidationError; exit 254"
	const late = "[ -e late ] || { touch late; " + inactive + "; }"
	never := func(hook string) string { return strings.Repeat(hook+" ", 12) }
	for name, c := range map[string]struct {
		files []string
		aws   string
		want  string
	}{
		"joined":                 {[]string{epoch, installer, "run/rubato-interpreters"}, "", "join stop drain "},
		"before the hook exists": {[]string{epoch}, inactive, never("join") + "stop " + never("drain")},
		"with a late action":     {[]string{epoch}, late, "join join stop drain "},
		"after a reboot":         {[]string{"state/joined"}, "", "stop drain "},
		"without a leader":       {nil, "", "poweroff "},
		"without interpreters":   {[]string{epoch, installer}, "", "poweroff "},
	} {
		w := open(t, "")
		w.write("bin/sleep", "#!/bin/sh")
		w.write("bin/curl", "#!/bin/sh\necho Terminated")
		w.write("bin/systemctl", "#!/bin/sh\n"+`[ "$1" = --quiet ] || printf '%s ' "$1" >>log`)
		w.write("bin/aws", "#!/bin/sh\n"+`printf '%s ' "$6" >>log;`+c.aws)
		for _, file := range append(c.files, "state/exists") {
			w.write(file, "content")
		}
		w.env = []string{
			"PATH=" + w.dir + "/bin:/usr/bin:/bin", "ROOT=.", "STATE_DIRECTORY=state", "GROUP=g", "JOIN_SECONDS=0",
		}
		w.exec("", "sh", "modules/aws-site/lifecycle.sh")
		if got := w.read("log"); got != c.want {
			t.Errorf("%s: %s", name, got)
		}
	}
}
