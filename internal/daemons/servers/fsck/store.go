package fsck

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	"github.com/nats-io/nats-server/v2/server"
	"golang.org/x/sync/errgroup"
)

// readers is the number of blocks that are read concurrently. Each takes up to 8 MiB of memory.
const readers = 8

// store is a directory with block files: a stream or a raft log.
type store struct {
	root, dir string
	sealed    blockSizes // nil without a seal
	log       *raftLog   // nil for a stream

	skipped   bool // it is being created, purged or deleted, or is encrypted or compressed
	config    server.StreamConfig
	badConfig bool
	blocks    []block // by number
	// indexEnd and indexSum are the last sequence and the checksum of the last record, according to the index file. The
	// server writes it every two minutes and at shutdown. Both are 0 without a valid index, which the server rebuilds.
	indexEnd, indexSum uint64

	mu     sync.Mutex
	damage string // the first finding
}

func (s *store) name() string            { return path.Base(s.dir) }
func (s *store) path(file string) string { return filepath.Join(s.root, s.dir, file) }

func blockFile(number int) string { return fmt.Sprintf("msgs/%d.blk", number) }

func (s *store) blockHash(number int) hash.Hash64 {
	return newHash(fmt.Sprintf("%s-%d", s.name(), number))
}

func (s *store) has(file string) bool {
	_, err := os.Stat(s.path(file))
	return !errors.Is(err, fs.ErrNotExist)
}

func (s *store) report(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.damage == "" {
		s.damage = fmt.Sprintf(format, args...)
	}
}

// readFile returns the content of a file in buf's memory. A missing file is empty.
func (s *store) readFile(file string, buf *bytes.Buffer) ([]byte, error) {
	buf.Reset()
	f, err := os.Open(s.path(file))
	if err == nil {
		_, err = buf.ReadFrom(f)
		_ = f.Close() // nothing was written
	}
	if errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EBADMSG) {
		s.report("%s is unreadable: %v", file, errors.Unwrap(err))
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return buf.Bytes(), nil
}

// blockNumbers returns the numbers of the block files, sorted.
func (s *store) blockNumbers() (numbers []int) {
	for _, file := range glob(s.path(""), "msgs/*.blk") {
		var n int
		if _, err := fmt.Sscanf(file, "msgs/%d.blk", &n); err == nil {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers
}

func (s *store) read(ctx context.Context) error {
	if s.has(server.JetStreamMetaFileKey) || !s.has(server.JetStreamMetaFile) && s.sealed == nil {
		s.skipped = true
		return nil
	}
	if err := errors.Join(s.readConfig(), s.readIndex(), s.readLog()); err != nil {
		return err
	}
	for _, n := range s.blockNumbers() {
		s.blocks = append(s.blocks, block{number: n})
	}
	group, ctx := errgroup.WithContext(ctx)
	for first := range readers {
		group.Go(func() error {
			var buf bytes.Buffer
			for i := first; i < len(s.blocks) && ctx.Err() == nil; i += readers {
				b := &s.blocks[i]
				content, err := s.readFile(blockFile(b.number), &buf)
				if err != nil {
					return err
				}
				b.scan(content, s.blockHash(b.number), s.log)
			}
			return ctx.Err()
		})
	}
	err := group.Wait()
	s.skipped = s.has("__new_msgs__") || slices.ContainsFunc(s.blocks, func(b block) bool { return b.compressed })
	return err
}

// readConfig relies on the checksum only under a seal: an update writes the two files one after the other.
func (s *store) readConfig() error {
	text, err := s.readFile(server.JetStreamMetaFile, new(bytes.Buffer))
	if err != nil {
		return err
	}
	sum, err := s.readFile(server.JetStreamMetaFileSum, new(bytes.Buffer))
	if err != nil {
		return err
	}
	h := newHash(s.name())
	h.Write(text)
	matches := hex.EncodeToString(h.Sum(nil)) == string(sum)
	err = json.Unmarshal(text, &s.config)
	s.badConfig = !matches && (s.sealed != nil || err != nil && len(text) > 0)
	if s.badConfig {
		s.config = server.StreamConfig{}
		s.report("%s is missing or has a bad checksum", server.JetStreamMetaFile)
	}
	return nil
}

// readIndex reads the index file. After magic and version it has varints: messages, bytes, first sequence, first time
// and last sequence. It ends with the checksum of the last record.
func (s *store) readIndex() error {
	file, err := s.readFile("msgs/index.db", new(bytes.Buffer))
	index := verified(s.name(), file)
	if len(index) < sumBytes {
		return err
	}
	fields := bytes.NewReader(index[2:])
	for range 5 {
		s.indexEnd, _ = binary.ReadUvarint(fields) // the checksum is right, so they are there
	}
	s.indexSum = le.Uint64(index[len(index)-sumBytes:])
	return nil
}
