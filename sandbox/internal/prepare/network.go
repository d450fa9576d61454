package prepare

import (
	"os"
	"syscall"
	"unsafe"
)

// Network is a network of the sandbox's own, with loopback. Its ports are on 127.0.0.1.
type Network struct {
	// Port is where the node listens. Sockets is how many more sockets the node gets, which can connect there.
	Port, Sockets int
	// Exit is where the node accepts connections to other addresses, and questions for names. Without it, they fail.
	Exit int `json:",omitempty"`
	// Route and Rules are messages for the kernel that send both there: see package outbound.
	Route, Rules []byte `json:",omitempty"`
}

// open makes the network, and sends the node its sockets: see launch.Inside.
func (n *Network) open() error {
	sockets, err := n.sockets()
	if err != nil {
		return failed("network", "lo", err)
	}
	if n.Exit != 0 {
		if err := tell(syscall.NETLINK_ROUTE, n.Route); err != nil {
			return failed("network", "route", err)
		}
		if err := tell(syscall.NETLINK_NETFILTER, n.Rules); err != nil {
			return failed("network", "nf_tables", err)
		}
	}
	return failed("network", "sockets", syscall.Sendmsg(said, []byte{0}, syscall.UnixRights(sockets...), nil, 0))
}

// sockets returns the listener at Port, the other sockets, those at Exit, and raw ones.
func (n *Network) sockets() (all []int, err error) {
	for range 1 + n.Sockets {
		s, err := socket(syscall.SOCK_STREAM)
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	if err := start(all[0]); err != nil {
		return nil, err
	}
	// Nobody needs privileges for port 80 here.
	if err := os.WriteFile("/proc/sys/net/ipv4/ip_unprivileged_port_start", []byte("0"), 0); err != nil {
		return nil, err
	}
	if err := listen(all[0], n.Port); err != nil || n.Exit == 0 {
		return all, err
	}
	tcp, err := socket(syscall.SOCK_STREAM)
	if err != nil {
		return nil, err
	}
	udp, err := socket(syscall.SOCK_DGRAM)
	if err != nil {
		return nil, err
	}
	if err := listen(tcp, n.Exit); err != nil {
		return nil, err
	}
	all = append(all, tcp, udp)
	for _, family := range []int{syscall.AF_INET, syscall.AF_INET6} {
		// With these, the node sees refused connections. That is only for a hint, so the sandbox can do without.
		if raw, err := syscall.Socket(family, syscall.SOCK_RAW|syscall.SOCK_CLOEXEC, syscall.IPPROTO_TCP); err == nil {
			all = append(all, raw)
		}
	}
	return all, syscall.Bind(udp, local(n.Exit))
}

func socket(kind int) (int, error) {
	return syscall.Socket(syscall.AF_INET, kind|syscall.SOCK_CLOEXEC, 0)
}

func local(port int) syscall.Sockaddr {
	return &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}}
}

func listen(socket, port int) error {
	if err := syscall.Bind(socket, local(port)); err != nil {
		return err
	}
	return syscall.Listen(socket, 128)
}

// start switches on loopback. Any socket will do.
func start(socket int) error {
	request := struct {
		name  [16]byte
		flags uint16
		_     [22]byte
	}{flags: syscall.IFF_UP}
	copy(request.name[:], "lo")
	_, _, no := syscall.Syscall(syscall.SYS_IOCTL, uintptr(socket), syscall.SIOCSIFFLAGS,
		uintptr(unsafe.Pointer(&request)))
	if no != 0 {
		return no
	}
	return nil
}

// tell sends netlink messages to the kernel, which carries them out before it returns, and answers only with errors.
func tell(protocol int, messages []byte) error {
	s, err := syscall.Socket(syscall.AF_NETLINK, syscall.SOCK_RAW|syscall.SOCK_CLOEXEC, protocol)
	if err != nil {
		return err
	}
	defer func() { _ = syscall.Close(s) }()
	if err := syscall.Sendto(s, messages, 0, &syscall.SockaddrNetlink{Family: syscall.AF_NETLINK}); err != nil {
		return err
	}
	answer := make([]byte, 4096)
	n, _, err := syscall.Recvfrom(s, answer, syscall.MSG_DONTWAIT)
	if err == syscall.EAGAIN {
		return nil
	}
	if err != nil || n < syscall.NLMSG_HDRLEN+4 {
		return err
	}
	if no := *(*int32)(unsafe.Pointer(&answer[syscall.NLMSG_HDRLEN])); no != 0 {
		return syscall.Errno(-no)
	}
	return nil
}
