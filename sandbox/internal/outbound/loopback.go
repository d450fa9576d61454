package outbound

import (
	"bufio"
	"encoding/binary"
	"errors"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// listenersMaxAge is how long a list of the node's ports is used. A function that retries cannot cause more work.
const listenersMaxAge = time.Second

// WatchLoopback notices when a function takes its private loopback for the node's: its connection is refused, and a
// server of the node listens on that port. It then calls report, once. Connections are only observed, never changed.
//
// raw are raw TCP sockets in the sandbox's network; WatchLoopback closes them. own is the port of the function's web
// server, to which the node itself connects before it is open.
func (e *Exit) WatchLoopback(raw []*os.File, own int, report func(port int)) (err error) {
	var once sync.Once
	for _, f := range raw {
		c, failed := openResets(f)
		if err = errors.Join(err, failed, f.Close()); failed != nil {
			continue
		}
		e.work.Go(func() {
			<-e.ctx.Done()
			_ = c.Close() // it was only read
		})
		e.work.Go(func() {
			if port := awaitMistake(c, own); port != 0 {
				once.Do(func() { report(port) })
			}
		})
	}
	return err
}

// openResets makes a raw socket receive only segments with the flag RST, so that other traffic costs next to nothing.
func openResets(f *os.File) (net.PacketConn, error) {
	fd := int(f.Fd())
	family, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DOMAIN)
	if err != nil {
		return nil, err
	}
	program := []unix.SockFilter{
		{Code: unix.BPF_LDX | unix.BPF_B | unix.BPF_MSH}, // X = the length of the IPv4 header
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_IND, K: flagsOffset},
		{Code: unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, K: flagRST, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: maxHeaderBytes},
		{Code: unix.BPF_RET | unix.BPF_K},
	}
	if family == unix.AF_INET6 { // its packets come without their IP header
		program[0] = unix.SockFilter{Code: unix.BPF_LDX | unix.BPF_IMM}
	}
	filter := &unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]}
	if err := unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, filter); err != nil {
		return nil, err
	}
	return net.FilePacketConn(f)
}

// Parts of a TCP header.
const (
	flagsOffset    = 13
	flagRST        = 4
	maxHeaderBytes = 120 // with that of IPv4
)

// awaitMistake returns the first refused port on which the node listens, or 0 when c is closed.
func awaitMistake(c net.PacketConn, own int) int {
	var listening map[int]bool
	var listed time.Time
	segment := make([]byte, maxHeaderBytes)
	for {
		n, _, err := c.ReadFrom(segment)
		if err != nil {
			return 0
		}
		// Only the reset of a connection that never existed has the sequence number 0.
		if n <= flagsOffset || segment[flagsOffset]&flagRST == 0 || binary.BigEndian.Uint32(segment[4:]) != 0 {
			continue
		}
		port := int(binary.BigEndian.Uint16(segment))
		if port == own {
			continue
		}
		if time.Since(listed) > listenersMaxAge {
			listening, listed = listeners(), time.Now()
		}
		if listening[port] {
			return port
		}
	}
}

// listeners returns the TCP ports on which servers in the node's network listen.
func listeners() map[int]bool {
	const listen = "0A" // the state
	ports := map[int]bool{}
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		f, err := os.Open(table)
		if err != nil {
			continue // a kernel without IPv6
		}
		lines := bufio.NewScanner(f)
		lines.Scan() // the column names
		for lines.Scan() {
			columns := strings.Fields(lines.Text())
			if len(columns) < 4 || columns[3] != listen {
				break // listeners come first
			}
			_, hex, _ := strings.Cut(columns[1], ":")
			if port, err := strconv.ParseUint(hex, 16, 16); err == nil {
				ports[int(port)] = true
			}
		}
		_ = f.Close() // it was only read
	}
	return ports
}
