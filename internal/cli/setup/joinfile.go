package setup

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/durable"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

// joinFile has everything that the machines of a joined site need. It is stored as YAML.
type joinFile struct {
	Version int    `yaml:"rubato_join"`
	Site    string `yaml:"site"`
	// Machines has the text of each machine's files, by their names.
	Machines map[string]map[string]string `yaml:"machines"`
	// Checksum covers the parsed values, so other line endings and encodings keep it. Stored files can lack it.
	Checksum string `yaml:"checksum"`
	// Complete comes last, and so is missing from a truncated copy.
	Complete bool `yaml:"complete"`
}

const joinVersion = 1

func (j *joinFile) checksum() string {
	values, _ := json.Marshal([]any{j.Site, j.Machines}) // only strings, and the keys are sorted
	return api.SHA256(values)
}

const standaloneText = "This is the only machine of its site, so it starts with any address.\n"

// joinedFiles are the files that a joinFile can have. The configuration is last, so it is installed last.
var joinedFiles = []string{
	allinone.FileCA, allinone.FileKey, allinone.FileCert, allinone.FileGatewayKey, allinone.FileGatewayCert,
	allinone.FileTokens, allinone.FileAccounts, allinone.FileHub, allinone.FileScheduler, allinone.FileNode,
	keyring.File, allinone.FileStandalone, fileSite,
}

// JoinFile returns the path of a joined site's file.
func (c *Cluster) JoinFile(site string) string { return filepath.Join(c.Dir, site+".join") }

// JoinedSiteOf returns the joined site of a machine, or "".
func (p *Plan) JoinedSiteOf(name string) string {
	if place := p.place(name); p.IsJoined(place) {
		return place
	}
	return ""
}

// Pack writes the JoinFile of a site, from the directories of its machines.
func (c *Cluster) Pack(site string) error {
	j := joinFile{Version: joinVersion, Site: site, Machines: map[string]map[string]string{}, Complete: true}
	for _, name := range c.Plan.names() {
		if c.Plan.place(name) != site {
			continue
		}
		j.Machines[name] = map[string]string{}
		for _, file := range joinedFiles {
			text, err := os.ReadFile(c.path(name, file))
			if err == nil {
				j.Machines[name][file] = string(text)
			} else if !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	if _, isRecent := c.Plan.Links[site]; isRecent && len(j.Machines) == 1 { // older sites open no further interface
		j.Machines[c.Plan.Sites[site][0]][allinone.FileStandalone] = standaloneText
	}
	j.Checksum = j.checksum()
	text, err := yaml.Marshal(j)
	if err != nil {
		return err
	}
	return durable.Write(c.JoinFile(site), text)
}

// Unpack installs a machine's files from the text of a JoinFile, and returns their paths. machine may be empty if the
// site has only one, or dir has its configuration. That configuration is kept.
func Unpack(text []byte, machine, dir string) (paths []string, _ error) {
	var j joinFile
	err := yaml.Unmarshal(text, &j) // its error could quote a key
	switch {
	case j.Version > joinVersion:
		return nil, fmt.Errorf("%w: a newer release has written it: upgrade this machine", api.ErrInvalid)
	case err != nil || j.Version == 0 || !j.Complete:
		return nil, fmt.Errorf(`%w: not a complete file of "rubato init add --tenants": copy it again`, api.ErrInvalid)
	case j.Checksum != "" && j.Checksum != j.checksum():
		return nil, fmt.Errorf("%w: its text was changed on the way, as mail programs do: copy it again, for example in a "+
			"zip file", api.ErrInvalid)
	}
	var present struct{ Name, Site string }
	config, err := os.ReadFile(filepath.Join(dir, fileSite))
	configured := err == nil
	if configured && (yaml.Unmarshal(config, &present) != nil || present.Site != j.Site ||
		present.Name != "" && machine != "" && machine != present.Name) {
		return nil, fmt.Errorf("%w: %s has the configuration of another machine: move it and its data away first",
			api.ErrInvalid, dir)
	}
	names := slices.Sorted(maps.Keys(j.Machines))
	if len(names) == 1 {
		machine = cmp.Or(machine, names[0])
	}
	files := j.Machines[cmp.Or(machine, present.Name)]
	if files == nil {
		return nil, fmt.Errorf("%w: choose one of its machines with --machine: %s", api.ErrInvalid,
			strings.Join(names, ", "))
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if len(names) > 1 {
		if err := os.RemoveAll(filepath.Join(dir, allinone.FileStandalone)); err != nil {
			return nil, err
		}
	}
	for _, name := range joinedFiles {
		if files[name] == "" || name == fileSite && configured {
			continue
		}
		paths = append(paths, filepath.Join(dir, name))
		if err := durable.Write(filepath.Join(dir, name), []byte(files[name])); err != nil {
			return nil, err
		}
	}
	return paths, nil
}
