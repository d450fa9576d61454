//go:build compat

package terraform

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// nodejsRelease writes stand-ins for nodejs.org, APT and /usr/local into the working directory.
const nodejsRelease = `
	mkdir -p stubs local/bin dist/latest-v26.x
	ln -s /bin/true stubs/apt-get
	cd dist/latest-v26.x
	for arch in arm64 x64; do
		name=node-v26.1.0-linux-$arch
		mkdir -p $name/bin
		printf '#!/bin/sh\necho v26.1.0\n' >$name/bin/node
		tar -czf $name.tar.gz $name
	done
	sha256sum *.tar.gz >SHASUMS256.txt
`

func TestCompatNodesInstallOnlyAnIntactNodejs(t *testing.T) {
	t.Parallel()
	var config struct {
		Files []struct{ Path, Content string } `yaml:"write_files"`
	}
	if err := yaml.Unmarshal([]byte(open(t, "").settings("false").Machines.Value["w"].CloudInit), &config); err != nil {
		t.Fatal(err)
	}
	var installer string
	for _, file := range config.Files {
		if filepath.Base(file.Path) == "rubato-interpreters" {
			installer = file.Content
		}
	}
	for name, c := range map[string]struct{ damage, want string }{
		"intact":         {"", "v26.1.0\n"},
		"wrong checksum": {`for file in *.tar.gz; do printf '\0' >>$file; done`, ""},
		"no checksum":    {": >SHASUMS256.txt", ""},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			local := strings.NewReplacer("https://nodejs.org", "file://"+dir, "/usr/local", dir+"/local")
			cmd := exec.Command("sh", "-ec", nodejsRelease+c.damage+"\n"+local.Replace(installer))
			cmd.Dir, cmd.Env = dir, append(os.Environ(), "PATH="+dir+"/stubs:"+os.Getenv("PATH"))
			out, err := cmd.CombinedOutput()
			version, _ := exec.Command(dir + "/local/bin/node").Output() // empty unless it is installed
			if string(version) != c.want || (err == nil) != (c.want != "") {
				t.Errorf("installed %q, want %q: %v\n%s", version, c.want, err, out)
			}
		})
	}
}
