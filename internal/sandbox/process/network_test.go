package process_test

import (
	"encoding/json"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sandbox/process"
	"github.com/rubato-faas/rubato/internal/testkit/needtest"
)

// reaches is a function that connects to addresses, and returns what each of them says.
const reaches = `
import socket
def handler(event, context):
    said = []
    for host, port, kind in event:
        try:
            s = socket.socket(socket.AF_INET, socket.SOCK_STREAM if kind == "tcp" else socket.SOCK_DGRAM)
            s.settimeout(20)
            s.connect((host, port))
            s.send(b"hello")
            said.append(s.recv(100).decode())
        except OSError as e:
            said.append(type(e).__name__)
    return said
`

// address returns one of this machine that is not on loopback.
func address(t *testing.T) string {
	t.Helper()
	all, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok && n.IP.To4() != nil && n.IP.IsGlobalUnicast() {
			return n.IP.String()
		}
	}
	needtest.Lacks(t, "this machine has no network")
	return ""
}

// server says its name to everybody who says hello, and returns its port.
func server(t *testing.T, name, host string) int {
	t.Helper()
	ln, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			b := make([]byte, 5)
			if _, err := c.Read(b); err == nil {
				_, _ = c.Write([]byte(name))
			}
			_ = c.Close()
		}
	}()
	return ln.Addr().(*net.TCPAddr).Port
}

func TestIsolatedFunctionsHaveANetworkOfTheirOwn(t *testing.T) {
	t.Parallel()
	needs(t, api.NetworkOutbound)
	host := address(t)
	open, local, closed := server(t, "open", host), server(t, "local", "127.0.0.1"), server(t, "closed", host)
	unresolved := server(t, "unresolved", host)
	r := newRuntime(t, func(c *process.Config) {
		c.Closed = []string{
			net.JoinHostPort("127.0.0.1", strconv.Itoa(closed)),         // as nodes know a server on their machine
			net.JoinHostPort("etcd..invalid", strconv.Itoa(unresolved)), // malformed, so no DNS query is sent
		}
	})
	fn, file := source(t, "python3", "app.handler", map[string]string{"app.py": reaches})
	t.Cleanup(func() { r.Forget(fn.Artifact) }) // an ordinary user cannot remove the folder otherwise
	event, err := json.Marshal([][]any{
		{host, open, "tcp"}, {"127.0.0.1", local, "tcp"}, {host, closed, "tcp"}, {host, unresolved, "tcp"},
		{host, open, "udp"},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ network, want string }{
		{"", `["open", "ConnectionRefusedError", "ConnectionRefusedError", "ConnectionRefusedError", "PermissionError"]`},
		{api.NetworkNone, `["OSError", "ConnectionRefusedError", "OSError", "OSError", "OSError"]`},
		{api.NetworkHost, `["open", "local", "closed", "unresolved", `},
	} {
		fn.Network = c.network
		res, err := do(t, started(t, r, fn, file), string(event))
		if err != nil || !strings.HasPrefix(string(res.Payload), c.want) {
			t.Errorf("network %q: %s, %s, %v; want %s", c.network, res.Payload, res.FunctionError, err, c.want)
		}
	}
}

// mistaken is a function that connects to a port of its own before and after it listens there, to one where nobody
// listens, and then repeatedly to the port in its event.
const mistaken = `
import socket
def handler(event, context):
    with socket.socket() as own:
        own.bind(("127.0.0.1", 7))
        socket.socket().connect_ex(("127.0.0.1", 7))
        own.listen()
        socket.create_connection(("127.0.0.1", 7)).close()
    return [socket.socket().connect_ex(("127.0.0.1", port)) for port in (9, event, event)]
`

func TestLogExplainsARefusedConnectionToTheNode(t *testing.T) {
	t.Parallel()
	needs(t, api.NetworkOutbound)
	r, database := newRuntime(t, nil), strconv.Itoa(server(t, "database", "127.0.0.1"))
	fn, file := source(t, "python3", "app.handler", map[string]string{"app.py": mistaken})
	t.Cleanup(func() { r.Forget(fn.Artifact) })
	printed := make(chan string, 10) // the line can come during the call, or after it
	s, err := r.Start(t.Context(), fn, file, func(text []byte) { printed <- string(text) })
	if err != nil {
		t.Fatal(err)
	}
	res, logs, err := doLogged(t, s, database)
	if err != nil || string(res.Payload) != "[111, 111, 111]" { // ECONNREFUSED
		t.Errorf("%+v, %v", res, err)
	}
	log := logs
	if log == "" {
		select {
		case log = <-printed:
		case <-time.After(time.Minute):
		}
	}
	if err := s.Close(); err != nil || len(printed) > 0 || strings.Count(log, "\n") != 1 ||
		!strings.Contains(log, "localhost:"+database) || !strings.Contains(log, "--network host") {
		t.Errorf("%q and %d more, %v", log, len(printed), err)
	}
}
