package pack

import (
	"bytes"
	"encoding/pem"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
)

// The directories and files that Rubato writes hold a cluster's keys and all tenants' data, so they are never packed.
// Users name and move them freely: they are recognized by what every release has put into them.

// isClusterDir reports whether Rubato has written a directory.
func isClusterDir(dir string, entries []fs.DirEntry) bool {
	return holdsCluster(dir, entries) || holdsKeys(dir, entries) || holdsServers(dir, entries) || holdsState(dir, entries)
}

// holdsCluster recognizes the directory of "rubato init" and "rubato restore".
func holdsCluster(dir string, entries []fs.DirEntry) bool {
	if !has(entries, "admin") {
		return false
	}
	admin := filepath.Join(dir, "admin")
	entries, _ = os.ReadDir(admin) // unreadable files cannot be packed either
	return has(entries, "cluster.yaml") && holdsKeys(admin, entries)
}

// holdsKeys recognizes its parts: "admin", and the directory of a machine. The CA certificate alone is not secret.
func holdsKeys(dir string, entries []fs.DirEntry) bool {
	if !has(entries, "ca.key", "nats-account.seed", "admin.creds", "coordinator.creds", "scheduler.creds", "node.creds",
		"hub.creds") {
		return false
	}
	ca, _ := pem.Decode(headOf(filepath.Join(dir, "ca.pem")))
	return ca != nil && authorityName.Match(ca.Bytes) ||
		bytes.Contains(headOf(filepath.Join(dir, "site.yaml")), []byte("rubato site"))
}

var authorityName = regexp.MustCompile(`Rubato (?:cluster|site \S+) authority`)

// holdsServers recognizes the data of "rubato up", and that of the servers of "rubato site".
func holdsServers(dir string, entries []fs.DirEntry) bool {
	return has(entries, "nats") && Exists(filepath.Join(dir, "nats", "jetstream")) &&
		Exists(filepath.Join(dir, "etcd", "member"))
}

// holdsState recognizes the data of one daemon: a node, a scheduler, a coordinator, or NATS.
func holdsState(dir string, entries []fs.DirEntry) bool {
	switch {
	case has(entries, "raft.db"):
		return has(entries, "snapshots")
	case has(entries, "lock") && has(entries, "artifacts") && has(entries, "objects"):
		return true
	case has(entries, "lock") && has(entries, "catalog.json"):
		return bytes.HasPrefix(headOf(filepath.Join(dir, "catalog.json")), []byte(`{"version":`))
	case has(entries, "jetstream"):
		accounts, _ := os.ReadDir(filepath.Join(dir, "jetstream"))
		return slices.ContainsFunc(accounts, func(account fs.DirEntry) bool {
			return Exists(filepath.Join(dir, "jetstream", account.Name(), "streams", "OBJ_rubato_objects"))
		})
	}
	return false
}

// headBytes is how much of a file is read to recognize it.
const headBytes = 4 << 10

// headOf returns the start of a regular file, or nothing.
func headOf(file string) []byte {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	f, err := os.Open(file)
	if err != nil {
		return nil
	}
	defer func() { _ = f.Close() }()
	return readAt(f, 0)
}

func readAt(f io.ReaderAt, offset int64) []byte {
	b := make([]byte, headBytes)
	n, _ := f.ReadAt(b, offset) // a short file, or an error that packing it will report
	return b[:n]
}

// clusterFileRE matches the key for secrets, the hub key, tokens.yaml, the dashboard's URL with its key, and the output
// of "rubato init kubernetes".
var clusterFileRE = regexp.MustCompile(`\A(?:# Keys of Rubato's secrets\.|# Rubato's hub key\.|` +
	`# \{token: at least 16 characters, tenant: name|` +
	`http://127\.0\.0\.1:\d+/#key=[A-Z2-7]+\z|` +
	`(?:apiVersion: v1\nkind: Namespace\n.*\n.*\n---\n)?apiVersion: v1\nkind: Secret\nmetadata:\n  labels:\n.*\n` +
	`    app\.kubernetes\.io/name: rubato\n)`)

// isClusterFile recognizes files with a cluster's keys outside its directories. head is the start of f.
func isClusterFile(f io.ReaderAt, head []byte, size int64) bool {
	const block = 512 // a backup is a tar file whose last entry takes two blocks, and is followed by two empty ones
	return clusterFileRE.Match(head) ||
		size%block == 0 && bytes.HasPrefix(readAt(f, size-4*block), []byte("index.sha256\x00"))
}
