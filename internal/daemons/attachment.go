package daemons

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/attached"
)

// maxAttachments limits the model servers of one process.
const maxAttachments = 64

// Attachment is a model server that gets a node beside the other daemons of a process: see attached.Config.
type Attachment struct {
	URL string `koanf:"url" yaml:"url"`
	// Name is that of its node. By default, it is derived from URL.
	Name       string   `koanf:"name" yaml:"name,omitempty"`
	APIKeyFile string   `koanf:"api_key_file" yaml:"api_key_file,omitempty"`
	MemoryMB   int      `koanf:"memory_mb" yaml:"memory_mb,omitempty"`
	Parallel   int      `koanf:"parallel" yaml:"parallel,omitempty"`
	Aliases    []string `koanf:"aliases" yaml:"aliases,omitempty"`
}

// UnmarshalText reads URL[,memory=24GB][,parallel=4][,key-file=FILE][,name=NAME][,alias=ALIAS=MODEL]... Its errors
// quote nothing that may be a key.
func (a *Attachment) UnmarshalText(text []byte) error {
	fields := strings.Split(string(text), ",")
	*a = Attachment{URL: strings.TrimSpace(fields[0])}
	if _, err := attached.ParseURL(a.URL); err != nil {
		return err
	}
	for _, field := range fields[1:] {
		option, value, _ := strings.Cut(strings.TrimSpace(field), "=")
		if err := a.set(strings.ReplaceAll(option, "_", "-"), value); err != nil {
			return fmt.Errorf("%s: %w", a.URL, err)
		}
	}
	return nil
}

var sizeRE = regexp.MustCompile(`(?i)^([0-9]{1,6}(?:\.[0-9]+)?) ?([mg])i?b?$`)

func (a *Attachment) set(option, value string) (err error) {
	switch option {
	case "memory":
		size := sizeRE.FindStringSubmatch(value)
		if size == nil {
			return errors.New("memory: want a size with a unit, such as 24GB")
		}
		mb, _ := strconv.ParseFloat(size[1], 64) // the pattern allows only numbers
		if strings.EqualFold(size[2], "g") {
			mb *= 1024
		}
		a.MemoryMB = int(mb)
	case "parallel":
		if a.Parallel, err = strconv.Atoi(value); err != nil || a.Parallel < 1 || a.Parallel > api.MaxRunning {
			return fmt.Errorf("parallel: want 1-%d", api.MaxRunning)
		}
	case "key-file", "api-key-file":
		if a.APIKeyFile = value; value == "" {
			return errors.New("key-file: want a file")
		}
		if rest, ok := strings.CutPrefix(value, "~/"); ok { // shells do not expand it inside a word
			home, err := os.UserHomeDir()
			a.APIKeyFile = filepath.Join(home, rest)
			return err
		}
	case "name":
		a.Name = value
	case "alias":
		a.Aliases = append(a.Aliases, value)
	case "key", "api-key":
		return errors.New("other users can see command lines: put the key in a file, and use key-file=FILE")
	default:
		return errors.New("after a comma, want memory=, parallel=, key-file=, name= or alias=; name each server separately")
	}
	return nil
}

// Address returns the server's HOST:PORT, or "" if URL is invalid.
func (a *Attachment) Address() string {
	u, err := attached.ParseURL(a.URL)
	if err != nil {
		return ""
	}
	return net.JoinHostPort(u.Hostname(), portOf(u))
}

func portOf(u *url.URL) string {
	return cmp.Or(strings.TrimLeft(u.Port(), "0"), map[string]string{"http": "80", "https": "443"}[u.Scheme])
}

// NameAttachments returns a copy in which each server has a name, like gpu1-11434. Those on loopback are named after
// this machine. It rejects a server or a name that occurs twice.
func NameAttachments(list []Attachment, machine string) ([]Attachment, error) {
	var v api.Validator
	v.Require(len(list) <= maxAttachments, "attach: %d servers: want at most %d", len(list), maxAttachments)
	var named []Attachment
	servers, names := map[string]bool{}, map[string]bool{}
	for i, a := range list {
		u, err := attached.ParseURL(a.URL)
		if v.Require(err == nil, "attach: server %d: url: %v", i+1, err); err != nil {
			continue
		}
		host := strings.TrimSuffix(u.Hostname(), ".")
		if ip := net.ParseIP(host); host == "localhost" || host == "127.0.0.1" || ip.Equal(net.IPv6loopback) ||
			ip.IsUnspecified() {
			host = machine
		}
		server := net.JoinHostPort(host, portOf(u)) + u.Path
		a.URL, a.Name = u.String(), cmp.Or(a.Name, nodeName(server))
		v.Add(api.CheckName("attach: name", a.Name))
		v.Require(!servers[server], "attach: the server %s is named twice", a.URL)
		v.Require(servers[server] || !names[a.Name], "attach: two servers have the name %s: set another name", a.Name)
		servers[server], names[a.Name], named = true, true, append(named, a)
	}
	return named, v.Err()
}

var wordRE = regexp.MustCompile(`[a-z0-9]+`)

// nodeName turns an address into a name. If it is too long, a hash replaces its end.
func nodeName(address string) string {
	name := strings.Join(wordRE.FindAllString(strings.ToLower(address), -1), "-")
	if len(name) <= api.MaxNameLen {
		return name
	}
	sum := sha256.Sum256([]byte(address))
	suffix := fmt.Sprintf("-%x", sum[:4])
	return name[:api.MaxNameLen-len(suffix)] + suffix
}

// Node returns the configuration of a named server's node, with its state below dir. It takes the zone and the
// connections from base, but not what describes base's own machine.
func (a *Attachment) Node(base NodeConfig, dir string) NodeConfig {
	c := DefaultNodeConfig()
	c.Site, c.Log, c.NATS, c.Near, c.Store, c.HTTP.Listen = base.Site, base.Log, base.NATS, base.Near, base.Store, ""
	c.Attach = attached.Config{
		URL: a.URL, APIKeyFile: a.APIKeyFile, MemoryMB: a.MemoryMB, Parallel: a.Parallel, Aliases: a.Aliases,
	}
	n, b := &c.Node, &base.Node
	n.Zone, n.Name, n.Dir = b.Zone, a.Name, filepath.Join(dir, "attached", a.Name)
	n.Heartbeat, n.DrainTimeout, n.Node.KeepAlive = b.Heartbeat, b.DrainTimeout, b.Node.KeepAlive
	return c
}
