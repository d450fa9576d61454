//go:build integration

package chaos

import (
	"bytes"
	"fmt"
	"net/netip"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// wan delays the IP packets between machines, as netem would, which not every kernel has. Each machine routes those
// for distant ones into a TUN device, and this process writes them to the receiver's device when they are due. Unlike
// a relay, that needs no change of the daemons' addresses, and it also delays TCP's handshakes and acknowledgments.
type wan struct {
	devices        []*os.File
	links          []chan packet
	readers, lanes sync.WaitGroup
}

// packet is an IP packet on its way.
type packet struct {
	data []byte
	sent time.Time
}

const (
	// maxInFlight limits the packets of one direction between two machines. Further ones are dropped, as by a router.
	maxInFlight = 8192
	// mtu is that of a new TUN device.
	mtu = 1500
)

// connect gives each pair of machines a round trip. Pairs with none stay on the bridge. Call close also after an error.
func (w *wan) connect(machines map[string]*machine, rtt func(a, b string) time.Duration) error {
	devices := map[string]*os.File{}
	for name, m := range machines {
		device, err := m.addTUN("wan")
		if err != nil {
			return err
		}
		devices[name] = device
		w.devices = append(w.devices, device)
	}
	for from, m := range machines {
		routes := map[netip.Addr]chan packet{}
		for to, other := range machines {
			delay := rtt(from, to) / 2
			if delay == 0 {
				continue
			}
			// The routes of a partition have the metric 0, so they take precedence.
			if err := m.ip(fmt.Sprintf("route add %s dev wan src %s metric 10", other.addr, m.addr)); err != nil {
				return err
			}
			link := make(chan packet, maxInFlight)
			routes[netip.MustParseAddr(other.addr)] = link
			w.links = append(w.links, link)
			w.lanes.Go(func() { deliver(link, delay, devices[to]) })
		}
		w.readers.Go(func() { route(devices[from], routes) })
	}
	return nil
}

// route passes a machine's IPv4 packets to the links of their destinations, until its device is closed.
func route(device *os.File, routes map[netip.Addr]chan packet) {
	const headerBytes, destinationOffset = 20, 16
	buf := make([]byte, mtu)
	for {
		n, err := device.Read(buf)
		if err != nil {
			return
		}
		if n < headerBytes || buf[0]>>4 != 4 {
			continue
		}
		destination := netip.AddrFrom4([4]byte(buf[destinationOffset:headerBytes]))
		select {
		case routes[destination] <- packet{bytes.Clone(buf[:n]), time.Now()}:
		default: // the link is full, or there is none
		}
	}
}

func deliver(link <-chan packet, delay time.Duration, device *os.File) {
	for p := range link {
		pause(time.Until(p.sent.Add(delay)))
		_, _ = device.Write(p.data) // the packet is lost if the machine is gone
	}
}

func (w *wan) close() {
	for _, device := range w.devices {
		_ = device.Close()
	}
	w.readers.Wait()
	for _, link := range w.links {
		close(link)
	}
	w.lanes.Wait()
}

// addTUN gives the machine a network device whose packets this process reads and writes. Closing the file removes it.
func (m *machine) addTUN(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	if err == nil {
		err = ip(fmt.Sprintf("link set %s netns %d", name, m.holder.Process.Pid))
	}
	if err == nil {
		err = m.ip("link set " + name + " up")
	}
	if err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("TUN device of %s: %w", m.addr, err)
	}
	return os.NewFile(uintptr(fd), name), nil
}
