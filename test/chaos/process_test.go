//go:build integration

package chaos

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// poller has a fixed interval, since the report has the times that some waits take.
var poller = polltest.Poller{Timeout: time.Minute, Interval: 20 * time.Millisecond}

// withoutFloor lets functions write to the ledger, which is a file of the test.
var withoutFloor = []string{"RUBATO_NODE_MIN_ISOLATION=process", "RUBATO_SITE_NODE_MIN_ISOLATION=process"}

// process is a daemon that can be killed and started again. One goroutine uses it at a time.
type process struct {
	name    string
	program string
	args    []string
	env     []string
	machine *machine    // nil: that of the tests
	ready   string      // URL that answers 200 when the daemon can do its work; "" if it has none
	tls     *tls.Config // for ready
	log     string      // file
	cmd     *exec.Cmd
	done    chan struct{}
}

func (p *process) start() error {
	log, err := os.OpenFile(p.log, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	p.cmd, p.done = exec.Command(p.program, p.args...), make(chan struct{})
	if p.machine != nil { // nsenter becomes the program, with the same process id
		p.cmd = exec.Command("nsenter", append(append(p.machine.enter(), p.program), p.args...)...)
	}
	p.cmd.Stdout, p.cmd.Stderr, p.cmd.Env = log, log, slices.Concat(os.Environ(), withoutFloor, p.env)
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := p.cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", p.name, err)
	}
	go func(cmd *exec.Cmd, done chan struct{}) { defer close(done); _ = cmd.Wait() }(p.cmd, p.done)
	return nil
}

func (p *process) ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// signal does nothing if the process has ended.
func (p *process) signal(s syscall.Signal) { _ = p.cmd.Process.Signal(s) }

// kill also ends a process that is stopped by SIGSTOP.
func (p *process) kill() {
	p.signal(syscall.SIGKILL)
	<-p.done
}

// stop sends SIGTERM and waits for the end.
func (p *process) stop() error {
	p.signal(syscall.SIGTERM)
	select {
	case <-p.done:
		return nil
	case <-time.After(60 * time.Second):
		p.kill()
		return fmt.Errorf("%s did not end within a minute of SIGTERM", p.name)
	}
}

// up waits until the daemon is ready.
func (p *process) up() error {
	if p.ready == "" {
		return nil
	}
	probe := &http.Client{
		Timeout: 2 * time.Second, Transport: &http.Transport{TLSClientConfig: p.tls, DisableKeepAlives: true},
	}
	err := poller.Wait(p.name+" is ready", func() error {
		if p.ended() { // it will not become ready
			return nil
		}
		resp, err := probe.Get(p.ready)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("status %d", resp.StatusCode)
		}
		return nil
	})
	if p.ended() {
		return errors.New("the process has ended")
	}
	return err
}

// logged returns the first line of the process's log that contains text, or "".
func (p *process) logged(text string) string {
	b, err := os.ReadFile(p.log)
	if err != nil {
		return err.Error()
	}
	for line := range bytes.Lines(b) {
		if bytes.Contains(line, []byte(text)) {
			return string(line)
		}
	}
	return ""
}

// tail returns the end of the process's log.
func (p *process) tail() string {
	const most = 4000
	b, err := os.ReadFile(p.log)
	if err != nil {
		return err.Error()
	}
	if len(b) > most {
		b = b[len(b)-most:]
		b = b[bytes.IndexByte(b, '\n')+1:]
	}
	return fmt.Sprintf("== %s\n%s", filepath.Base(p.log), b)
}

// all runs f for each of them at once, and returns an error of one.
func all[T any](of []T, f func(T) error) error {
	errs := make(chan error, len(of))
	var wg sync.WaitGroup
	for _, v := range of {
		wg.Go(func() { errs <- f(v) })
	}
	wg.Wait()
	for range of {
		if err := <-errs; err != nil {
			return err
		}
	}
	return nil
}
