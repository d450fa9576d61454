package fsck

import (
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path"
	"path/filepath"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/rubato-faas/rubato/internal/base/durable"
)

// sealFile lists the blocks of an account's streams after a graceful shutdown. The server's index cannot replace it,
// because nothing tells whether that is current. A starting server deletes all names with a dot among its streams, so
// a release without this package leaves no stale seal.
const sealFile = ".seal"

// blockSizes are the sizes of a stream's block files, by number.
type blockSizes map[int]int

// Seal makes the streams of a server durable and records their blocks. The server must have shut down gracefully.
func Seal(root string) error {
	for _, account := range glob(root, "*/streams") {
		seal := map[string]blockSizes{}
		for _, file := range glob(filepath.Join(root, account), "[^.]*/"+server.JetStreamMetaFile) {
			s := &store{root: root, dir: path.Join(account, path.Dir(file))}
			seal[s.dir] = blockSizes{}
			for _, number := range s.blockNumbers() {
				size, err := syncFile(s.path(blockFile(number)))
				if err != nil {
					return err
				}
				seal[s.dir][number] = size
			}
			if _, err := syncFile(s.path("msgs")); err != nil {
				return err
			}
		}
		text, err := json.Marshal(seal)
		if err != nil {
			return err
		}
		h := newHash(sealFile)
		h.Write(text)
		if err := durable.Write(filepath.Join(root, account, sealFile), h.Sum(text)); err != nil {
			return err
		}
	}
	return nil
}

// Unseal must be called before the server starts.
func Unseal(root string) error {
	for _, file := range glob(root, "*/streams/"+sealFile) {
		if err := os.Remove(filepath.Join(root, file)); err != nil {
			return err
		}
		if _, err := syncFile(filepath.Join(root, path.Dir(file))); err != nil {
			return err
		}
	}
	return nil
}

// readSeals returns the sealed blocks by the stream's directory. An unreadable seal is like none.
func readSeals(root string) map[string]blockSizes {
	all := map[string]blockSizes{}
	for _, file := range glob(root, "*/streams/"+sealFile) {
		text, _ := os.ReadFile(filepath.Join(root, file))
		var seal map[string]blockSizes
		if err := json.Unmarshal(verified(sealFile, text), &seal); err == nil {
			maps.Copy(all, seal)
		}
	}
	return all
}

// syncFile makes a file or directory durable.
func syncFile(name string) (size int, err error) {
	f, err := os.Open(name)
	if err != nil {
		return 0, err
	}
	info, err := f.Stat()
	if err == nil {
		size = int(info.Size())
	}
	return size, errors.Join(err, f.Sync(), f.Close())
}
