package process_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox"
)

// tcpClient is a function that runs the Python statements in its event, and returns their variable "result".
const tcpClient = `
import resource, socket, struct, time
hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
def handler(event, context):
    peer = (event["host"], event["port"])
    def connect(timeout=30):
        return socket.create_connection(peer, timeout)
    def attempt(action):
        try:
            return action()
        except OSError as e:
            return "timeout" if isinstance(e, socket.timeout) else type(e).__name__
    scope = {**globals(), "peer": peer, "connect": connect, "attempt": attempt}
    exec(event["code"], scope)
    return str(scope.get("result"))
`

// startClient starts tcpClient with a network.
func startClient(t *testing.T, network string) sandbox.Sandbox {
	t.Helper()
	needs(t, api.NetworkOutbound)
	r := newRuntime(t, nil)
	fn, file := source(t, "python3", "app.handler", map[string]string{"app.py": tcpClient})
	t.Cleanup(func() { r.Forget(fn.Artifact) })
	fn.Network = network
	return started(t, r, fn, file)
}

// wantResult runs code in a tcpClient, and returns its log.
func wantResult(t *testing.T, s sandbox.Sandbox, peer netip.AddrPort, code, want string) string {
	t.Helper()
	event, err := json.Marshal(map[string]any{"host": peer.Addr(), "port": peer.Port(), "code": code})
	if err != nil {
		t.Fatal(err)
	}
	res, logs, err := doLogged(t, s, string(event))
	if err != nil || string(res.Payload) != `"`+want+`"` {
		t.Fatalf("got %s, %s, %v; want %s", res.Payload, res.FunctionError, err, want)
	}
	return logs
}

// peer serves connections until the test ends. It leaves them open unless serve closes them.
func peer(t *testing.T, serve func(*net.TCPConn)) netip.AddrPort {
	t.Helper()
	ln, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.ParseIP(address(t))})
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	t.Cleanup(func() {
		_ = ln.Close()
		serving.Wait()
	})
	serving.Go(func() {
		for {
			c, err := ln.AcceptTCP()
			if err != nil {
				return
			}
			serving.Go(func() { serve(c) })
			serving.Go(func() {
				<-t.Context().Done()
				_ = c.Close()
			})
		}
	})
	return ln.Addr().(*net.TCPAddr).AddrPort()
}

// brokenPeer returns a port that refuses connections, or one that ignores them because its backlog is full.
func brokenPeer(t *testing.T, silent bool) netip.AddrPort {
	t.Helper()
	ip := netip.MustParseAddr(address(t))
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Close(fd) })
	err = syscall.Bind(fd, &syscall.SockaddrInet4{Addr: ip.As4()})
	bound, failed := syscall.Getsockname(fd)
	if err = errors.Join(err, failed); err != nil {
		t.Fatal(err)
	}
	at := netip.AddrPortFrom(ip, uint16(bound.(*syscall.SockaddrInet4).Port))
	if silent {
		err = syscall.Listen(fd, 0)
		c, failed := net.Dial("tcp", at.String())
		if err = errors.Join(err, failed); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
	}
	return at
}

// A function on the node's network is the reference.
func TestIsolatedFunctionsSeeOrdinaryTCP(t *testing.T) {
	t.Parallel()
	seen := make(chan string, 1)
	count := func(c *net.TCPConn) {
		n, err := io.Copy(io.Discard, c)
		seen <- fmt.Sprint(n, " bytes, reset ", errors.Is(err, syscall.ECONNRESET))
	}
	echo := peer(t, func(c *net.TCPConn) {
		request, _ := io.ReadAll(c) // the function checks the result
		_, _ = c.Write(request)
		_ = c.Close()
	})
	rejects := peer(t, func(c *net.TCPConn) {
		_, _ = c.Read(make([]byte, 1))
		_, _ = c.Write([]byte("no"))
		_, _ = c.SetLinger(0), c.Close()
	})
	cases := []struct {
		name           string
		peer           netip.AddrPort
		code           string
		want, peerSees string
	}{
		{"refused", brokenPeer(t, false), "result = attempt(connect)", "ConnectionRefusedError", ""},
		{"silent", brokenPeer(t, true), "result = attempt(lambda: connect(0.1))", "timeout", ""},
		{"peer's address", echo, "result = connect().getpeername() == peer", "True", ""},
		{"function half-closes", echo, `s = connect(); data = bytes(range(256)) * 20000
s.sendall(data); s.shutdown(socket.SHUT_WR); result = s.makefile("rb").read() == data`, "True", ""},
		{"peer half-closes", peer(t, func(c *net.TCPConn) { _ = c.CloseWrite(); count(c) }),
			"s = connect(); result = s.recv(1); s.sendall(bytes(5)); s.close()", "b''", "5 bytes, reset false"},
		{"function resets", peer(t, func(c *net.TCPConn) { _, _ = c.Write([]byte("x")); count(c) }), `s = connect()
s.recv(1); s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0)); s.close()`,
			"None", "0 bytes, reset true"},
		{"peer resets", rejects, `s = connect(); s.send(b"x"); result = s.recv(2), attempt(lambda: s.recv(1))`,
			"(b'no', 'ConnectionResetError')", ""},
		{"peer resets an upload", rejects, `s = connect()
result = attempt(lambda: s.sendall(bytes(50_000_000))) in ("ConnectionResetError", "BrokenPipeError"), s.recv(2)`,
			"(True, b'no')", ""},
	}
	for _, network := range []string{api.NetworkHost, api.NetworkOutbound} {
		s := startClient(t, network)
		for _, c := range cases {
			t.Run(network+"/"+c.name, func(t *testing.T) {
				if wantResult(t, s, c.peer, c.code, c.want); c.peerSees == "" {
					return
				}
				if got := <-seen; got != c.peerSees {
					t.Errorf("the peer saw %s, want %s", got, c.peerSees)
				}
			})
		}
	}
}

func TestIsolatedFunctionsHaveAnAddress(t *testing.T) {
	t.Parallel()
	const lookup = `result = socket.getaddrinfo("localhost", 80, socket.AF_INET, flags=socket.AI_ADDRCONFIG)[0][4][0]`
	wantResult(t, startClient(t, api.NetworkNone), netip.AddrPort{}, lookup, "127.0.0.1")
	s, greets := startClient(t, api.NetworkOutbound), peer(t, func(c *net.TCPConn) { _, _ = c.Write([]byte("peer")) })
	wantResult(t, s, greets, lookup, "127.0.0.1")
	// Its own server gets the connections to that address, and not those to the same port of the peer.
	wantResult(t, s, greets, `own = socket.create_server(("", peer[1])); s = connect(); ip = s.getsockname()[0]
socket.create_connection((ip, peer[1])); result = s.recv(4), ip, own.accept()[1][0]`,
		"(b'peer', '192.0.0.2', '192.0.0.2')")
}

func TestIsolatedFunctionsGetTheirConnectionsBack(t *testing.T) {
	t.Parallel()
	s, neverCloses, silent := startClient(t, api.NetworkOutbound), peer(t, func(*net.TCPConn) {}), brokenPeer(t, true)
	// The proxy needs a moment to notice what the previous call has closed.
	const fill = `held = []
while len(held) < 1000:
    try: held.append(connect())
    except ConnectionRefusedError: time.sleep(0.01)
result = attempt(connect)
for s in held: s.close()`
	if log := wantResult(t, s, neverCloses, fill, "ConnectionRefusedError"); !strings.Contains(log, "limit of 1000") {
		t.Errorf("the log does not name the limit: %q", log)
	}
	wantResult(t, s, silent, `while attempt(lambda: connect(0.1)) != "timeout": pass`, "None")
	wantResult(t, s, neverCloses, fill, "ConnectionRefusedError")
}

func TestIsolatedFunctionsDeliverAfterTheirExit(t *testing.T) {
	t.Parallel()
	exited, received := make(chan struct{}), make(chan string, 1)
	slow := peer(t, func(c *net.TCPConn) {
		select {
		case <-exited:
		case <-t.Context().Done():
		}
		received <- fmt.Sprint(io.Copy(io.Discard, c))
	})
	s := startClient(t, api.NetworkOutbound)
	// It fills all buffers on the way, and leaves the socket open.
	event := fmt.Sprintf(`{"host": %q, "port": %d, "code": %q}`, slow.Addr(), slow.Port(), `s = socket.kept = connect()
s.settimeout(0.2); result = 0
while (n := attempt(lambda: s.send(bytes(1 << 20)))) != "timeout": result += n`)
	res, err := do(t, s, event)
	if err = errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}
	close(exited)
	if got, want := <-received, strings.Trim(string(res.Payload), `"`)+" <nil>"; got != want {
		t.Errorf("the peer received %s, want %s", got, want)
	}
}
