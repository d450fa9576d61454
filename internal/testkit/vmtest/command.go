package vmtest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
)

// Command is a shell script that runs in the machine.
type Command struct {
	script  string
	session *ssh.Session

	mu     sync.Mutex
	output bytes.Buffer
}

// Spawn starts a Bash script in the home directory of a user. The script exits at the first failing command. stdin may
// be nil.
func (m *Machine) Spawn(user, script string, stdin io.Reader) (*Command, error) {
	login, err := m.login(user)
	if err != nil {
		return nil, err
	}
	session, err := login.NewSession()
	if err != nil {
		return nil, err
	}
	c := &Command{script: script, session: session}
	session.Stdin, session.Stdout, session.Stderr = stdin, c, c
	return c, session.Start("exec 2>&1; set -eo pipefail\n" + script)
}

// Write appends to the output.
func (c *Command) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.output.Write(p)
}

// Output returns the standard output and standard error so far.
func (c *Command) Output() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.TrimSpace(c.output.String())
}

// Wait waits for the script to exit, at most for Timeout. The error includes the output.
func (c *Command) Wait() error {
	timer := time.AfterFunc(Timeout, func() { _ = c.session.Close() })
	err := c.session.Wait()
	if !timer.Stop() {
		err = errors.New("timeout")
	}
	if err != nil {
		return fmt.Errorf("$ %s\n%s\n%w", c.script, c.Output(), err)
	}
	return nil
}

// Run runs a script as Spawn does, and returns its output.
func (m *Machine) Run(user, script string) (string, error) {
	c, err := m.Spawn(user, script, nil)
	if err != nil {
		return "", err
	}
	err = c.Wait()
	return c.Output(), err
}

// Must is like Run, and fails the test if the script fails.
func (m *Machine) Must(t testing.TB, user, script string) string {
	t.Helper()
	out, err := m.Run(user, script)
	must(t, err)
	return out
}

// Put copies a file of the host to a path in the machine, with its permissions. Root owns it.
func (m *Machine) Put(t testing.TB, file, path string) {
	t.Helper()
	f, err := os.Open(file)
	must(t, err)
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	must(t, err)
	c, err := m.Spawn(Root, fmt.Sprintf("install -D -m %o /dev/stdin '%s'", info.Mode().Perm(), path), f)
	must(t, err)
	must(t, c.Wait())
}
