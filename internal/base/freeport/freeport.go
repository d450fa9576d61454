// Package freeport finds free loopback ports, for servers that must know their address before they listen, or need the
// same one after a restart.
//
// A port from the kernel (port 0) does not suit them. The kernel also uses such ports for outgoing connections, so
// another process may have it a moment later. The ports of this package are below the kernel's range (which begins at
// 32768 on Linux and at 49152 elsewhere). Each process takes them from a dedicated block, one after another, so that no
// other process that uses this package gets them before a server listens.
package freeport

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
)

// The blocks of ports. They are also below the ports that Kubernetes gives to services.
const (
	first       = 15000
	blocks      = 60 // as many processes can use this package at once
	size        = 250
	maxAttempts = 64
)

// block is the block of this process.
type block struct {
	first    int
	mark     net.PacketConn // UDP at the first port, so that other processes skip the block; open until exit
	attempts atomic.Uint32  // how many ports were tried
}

var ownBlock = sync.OnceValues(claim)

// claim finds a block that no process has. It begins at a random one, so that processes seldom collide.
func claim() (*block, error) {
	var taken error
	for i, from := 0, rand.IntN(blocks); i < blocks; i++ {
		b := &block{first: first + (from+i)%blocks*size}
		if b.mark, taken = net.ListenPacket("udp", b.address(0)); taken == nil {
			return b, nil
		}
		if !errors.Is(taken, syscall.EADDRINUSE) {
			break
		}
	}
	return nil, fmt.Errorf("free port: mark a block of ports between %d and %d: %w", first, first+blocks*size-1, taken)
}

func (b *block) address(n uint32) string {
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(b.first+int(n%size)))
}

// Listen listens on a free port of 127.0.0.1. Use the listener if you can pass it on; if you only need an address, see
// Address.
func Listen() (net.Listener, error) {
	b, err := ownBlock()
	if err != nil {
		return nil, err
	}
	var taken error
	for range maxAttempts {
		ln, err := net.Listen("tcp", b.address(b.attempts.Add(1)))
		if err == nil {
			return ln, nil
		}
		if !errors.Is(err, syscall.EADDRINUSE) {
			return nil, fmt.Errorf("free port: %w", err)
		}
		taken = err
	}
	return nil, fmt.Errorf("free port: the last %d ports tried between %d and %d are in use: %w",
		maxAttempts, b.first, b.first+size-1, taken)
}

// Address returns a loopback address, host:port, that is free at the moment.
func Address() (string, error) {
	port, err := Port()
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)), err
}

// Port is like Address, but returns only the port.
func Port() (int, error) {
	// A child that is forked now would keep the listener open until its exec. On macOS, Listen takes this lock itself.
	if runtime.GOOS == "linux" {
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	ln, err := Listen()
	if err != nil {
		return 0, err
	}
	return ln.Addr().(*net.TCPAddr).Port, ln.Close()
}
