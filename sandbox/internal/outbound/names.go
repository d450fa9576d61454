package outbound

import (
	"bytes"
	"context"
	"net"
	"os"
	"strings"
	"time"
)

const namePort = 53

// names passes questions for names on to the name servers of the node. Those that the sandbox sees in /etc/resolv.conf
// can be on the node's loopback.
func (e *Exit) names() {
	room := make(chan struct{}, maxNames)
	b := make([]byte, nameBytes)
	for e.ctx.Err() == nil {
		n, from, err := e.udp.ReadFrom(b)
		if err != nil {
			e.pause()
			continue
		}
		select {
		case room <- struct{}{}:
		default:
			continue // the function asks again
		}
		question := bytes.Clone(b[:n])
		e.work.Go(func() {
			defer func() { <-room }()
			for _, server := range e.resolvers() {
				if answer, err := e.ask(server, question); err == nil {
					_, _ = e.udp.WriteTo(answer, from) // an error means that the sandbox has ended
					return
				}
			}
		})
	}
}

func (e *Exit) ask(server string, question []byte) ([]byte, error) {
	c, err := new(net.Dialer).DialContext(e.ctx, "udp", server)
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }()
	defer context.AfterFunc(e.ctx, func() { _ = c.Close() })()
	if err := c.SetDeadline(time.Now().Add(nameWait)); err != nil {
		return nil, err
	}
	if _, err := c.Write(question); err != nil {
		return nil, err
	}
	answer := make([]byte, nameBytes)
	n, err := c.Read(answer)
	return answer[:n], err
}

// systemResolvers returns HOST:PORT of the node's name servers.
func systemResolvers() (found []string) {
	text, _ := os.ReadFile("/etc/resolv.conf") // as without the file
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == "nameserver" {
			found = append(found, net.JoinHostPort(f[1], "53"))
		}
	}
	if found == nil {
		return []string{"127.0.0.1:53"}
	}
	return found
}
