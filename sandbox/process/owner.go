package process

import (
	"encoding/binary"
	"errors"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// owned is a listener on loopback for the processes of one user, and for this program. Other users of the machine can
// connect there, too, and would get the function's calls. Isolated functions have users of their own if the node runs as
// root; otherwise they all have the node's.
type owned struct {
	net.Listener
	user uint32
}

// Accept closes the connections of other users.
func (o owned) Accept() (net.Conn, error) {
	for {
		c, err := o.Listener.Accept()
		if err != nil {
			return nil, err
		}
		// Without an answer of the kernel, which may have been built so, everybody can connect.
		user, err := userOf(c)
		if err != nil || user == o.user || user == uint32(os.Getuid()) {
			return c, nil
		}
		_ = c.Close() // nobody reads it
	}
}

// userOf asks the kernel which user has the other end of a connection on loopback. It takes some 20 us.
func userOf(c net.Conn) (uint32, error) {
	here, ok1 := c.LocalAddr().(*net.TCPAddr)
	there, ok2 := c.RemoteAddr().(*net.TCPAddr)
	if !ok1 || !ok2 {
		return 0, errors.ErrUnsupported
	}
	const (
		byFamily = 20 // SOCK_DIAG_BY_FAMILY
		userAt   = 80 // in the answer
	)
	native := binary.NativeEndian
	var b [512]byte // a netlink header of 16 bytes, then inet_diag_req_v2
	request := b[:72]
	native.PutUint32(request, uint32(len(request)))
	native.PutUint16(request[4:], byFamily)
	native.PutUint16(request[6:], unix.NLM_F_REQUEST)
	request[16], request[17] = unix.AF_INET, unix.IPPROTO_TCP
	binary.BigEndian.PutUint16(request[24:], uint16(there.Port))
	binary.BigEndian.PutUint16(request[26:], uint16(here.Port))
	copy(request[28:32], there.IP.To4())
	copy(request[44:48], here.IP.To4())
	native.PutUint64(request[64:], ^uint64(0)) // any cookie

	s, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return 0, os.NewSyscallError("socket", err)
	}
	defer func() { _ = unix.Close(s) }()
	if err := unix.Sendto(s, request, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return 0, os.NewSyscallError("sendto", err)
	}
	n, _, err := unix.Recvfrom(s, b[:], 0)
	if err != nil {
		return 0, os.NewSyscallError("recvfrom", err)
	}
	if n < userAt+4 || native.Uint16(b[4:]) != byFamily {
		return 0, errors.ErrUnsupported
	}
	return native.Uint32(b[userAt:]), nil
}
