package fsck

import (
	"bytes"
	"errors"
	"hash"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/rubato-faas/rubato/internal/base/durable"
)

// MoveTo moves the replica's files to a directory on the same file system.
func (r *Replica) MoveTo(dir string) error {
	for _, s := range r.stores() {
		to := filepath.Join(dir, s.dir)
		if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
			return err
		}
		if err := os.Rename(s.path(""), to); err != nil && s.has("") {
			return err
		}
	}
	return nil
}

// Bytes returns the size of the replica's blocks.
func (r *Replica) Bytes() (sum int64) {
	for _, s := range r.stores() {
		for _, b := range s.blocks {
			sum += int64(b.size)
		}
	}
	return sum
}

// CopyTo makes a durable copy of the replica's files in a directory that exists.
func (r *Replica) CopyTo(dir string) error {
	for _, s := range r.stores() {
		if err := os.CopyFS(filepath.Join(dir, s.dir), os.DirFS(s.path(""))); err != nil && s.has("") {
			return err
		}
	}
	return filepath.WalkDir(dir, func(name string, _ fs.DirEntry, err error) error {
		if err == nil {
			_, err = syncFile(name)
		}
		return err
	})
}

// Salvage removes what is unreadable from the replica's files. Left alone, the server would fail each time that it
// reads an invalid record, or drop the rest of its block.
func (r *Replica) Salvage() (err error) {
	for _, s := range r.stores() {
		if s.damage != "" {
			err = errors.Join(err, s.salvage())
		}
	}
	return err
}

func (s *store) salvage() error {
	if s.log != nil && s.log.badSnapshot { // the group would not start, and its entries are useless without it
		return os.RemoveAll(s.path(""))
	}
	if s.badConfig { // the server adopts the blocks when the stream is created again
		if err := os.RemoveAll(s.path(server.JetStreamMetaFile)); err != nil {
			return err
		}
	}
	if len(s.blocks) == 0 {
		return nil
	}
	// A block that the index does not know makes the server rebuild the index. It still takes the last sequence from the
	// old one, so that no sequence is used twice.
	if err := os.WriteFile(s.path(blockFile(s.blocks[len(s.blocks)-1].number+1)), nil, 0o600); err != nil {
		return err
	}
	for _, b := range s.blocks {
		if b.valid == b.size {
			continue
		}
		content, err := s.readFile(blockFile(b.number), new(bytes.Buffer))
		if err != nil {
			return err
		}
		content = validRecords(content, s.blockHash(b.number))
		if err := durable.Write(s.path(blockFile(b.number)), content); err != nil {
			return err
		}
	}
	return nil
}

// validRecords returns a block without its invalid records. After a record with a wrong size, the rest is lost.
func validRecords(buf []byte, h hash.Hash64) (out []byte) {
	for size := claimedSize(buf); size > 0 && size <= len(buf); size = claimedSize(buf) {
		if _, valid := parseRecord(buf, h); valid {
			out = append(out, buf[:size]...)
		}
		buf = buf[size:]
	}
	return out
}
