package setup

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/rubato-faas/rubato/internal/daemons/allinone"
)

// Client is the file with the settings of the command line. A shell reads it.
const Client = "client.env"

// StaleClient reports whether the token in client.env is no longer in the directory "admin".
func (c *Cluster) StaleClient() bool {
	token := c.clientSetting("RUBATO_TOKEN")
	return token != "" && !strings.Contains(string(c.tokens), token)
}

// clientSetting returns a variable of client.env, or "" if somebody removed the file.
func (c *Cluster) clientSetting(name string) string {
	text, err := os.ReadFile(filepath.Join(c.Dir, Client))
	if err != nil {
		return ""
	}
	_, value, _ := strings.Cut(string(text), "export "+name+"=")
	value, _, _ = strings.Cut(value, "\n")
	return value
}

// saveClient writes the settings of the command line. Without a token, the file keeps the one that it has.
func (c *Cluster) saveClient(token string) error {
	ca, err := exportCA(c.Dir)
	if err != nil {
		return err
	}
	if token == "" {
		if _, err := os.Stat(filepath.Join(c.Dir, Client)); err != nil {
			return nil // somebody removed it
		}
		token = c.clientSetting("RUBATO_TOKEN")
	}
	files := map[string][]byte{}
	for _, place := range c.Plan.clientPlaces() {
		urls, err := c.Gateways(place)
		token := token
		if err == nil && c.Plan.IsJoined(place) {
			token, err = c.siteToken(place)
		}
		if err != nil {
			return err
		}
		files[c.Plan.ClientOf(place)] = fmt.Appendf(nil, "export RUBATO_SERVER=%s\nexport RUBATO_TOKEN=%s\n%s\n",
			strings.Join(urls, ","), token, ca)
	}
	return c.write(".", files)
}

// exportCA returns the line of client.env with the absolute path of the CA certificate in dir.
func exportCA(dir string) (string, error) {
	path, err := filepath.Abs(filepath.Join(dir, admin, allinone.FileCA))
	return "export RUBATO_CA='" + strings.ReplaceAll(path, "'", `'\''`) + "'", err
}

var exportedCA = regexp.MustCompile(`(?m)^export RUBATO_CA='.*/` + regexp.QuoteMeta(admin+"/"+allinone.FileCA) + `'$`)

// RelocateClient returns the text of a client.env for a cluster directory that is now at dir. Lines that a user has
// changed stay as they are.
func RelocateClient(text []byte, dir string) ([]byte, error) {
	ca, err := exportCA(dir)
	return exportedCA.ReplaceAllLiteral(text, []byte(ca)), err
}

// Getenv returns the variables of client.env.
func (c *Cluster) Getenv(name string) string {
	if name == "RUBATO_CA" {
		return filepath.Join(c.Dir, admin, allinone.FileCA)
	}
	return strings.Trim(c.clientSetting(name), "\"' \r")
}
