package setup

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v3"
)

const (
	identityKey  = admin + "/" + fileAccount
	identityPlan = admin + "/" + filePlan
)

// IdentityFiles are the files of a cluster directory that tell one cluster from another.
var IdentityFiles = []string{identityKey, identityPlan}

// HasIdentity reports whether the cluster in dir has the key and the servers' addresses of these IdentityFiles.
func HasIdentity(dir string, files map[string][]byte) bool {
	key, _ := os.ReadFile(filepath.Join(dir, identityKey)) // a missing file equals none of a backup
	plan, _ := os.ReadFile(filepath.Join(dir, identityPlan))
	hasKey := len(key) > 0 && bytes.Equal(key, files[identityKey])
	addresses := serverAddresses(plan)
	return hasKey && len(addresses) > 0 && slices.Equal(addresses, serverAddresses(files[identityPlan]))
}

func serverAddresses(plan []byte) (addresses []string) {
	var p Plan
	if yaml.Unmarshal(plan, &p) != nil {
		return nil
	}
	for _, name := range p.Servers {
		addresses = append(addresses, p.Machines[name].Address)
	}
	slices.Sort(addresses)
	return addresses
}
