//go:build integration

package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// damageDisks damages the streams of each machine in turn, in a different way. So no original copy remains of the
// objects that it stores first.
func damageDisks(c *cluster, l *load) error {
	const objects = 40
	ctx, z := context.Background(), c.zones[0]
	content := func(i int) string { return strings.Repeat(fmt.Sprint("object ", i), 100) }
	for i := range objects {
		open := func() (io.Reader, error) { return strings.NewReader(content(i)), nil }
		if _, err := z.at(0, 3).Put(ctx, fmt.Sprint("kept", i), int64(len(content(i))), open); err != nil {
			return err
		}
	}
	for i, damage := range []func(file string, content []byte) error{
		func(file string, b []byte) error {
			b[len(b)/2] ^= 1
			return os.WriteFile(file, b, 0o600)
		},
		func(file string, b []byte) error { return os.Truncate(file, int64(len(b)/2)) },
		func(file string, _ []byte) error { return os.Remove(file) },
	} {
		p := z.schedulers[i]
		if i == 2 { // as an operator does whose other machines cannot report their replicas
			p.args = append(p.args, "--on_damage", "replace")
		}
		l.mark("damage "+p.name, z.name, "")
		if err := c.restartDamaged(p, damage); err != nil {
			return err
		}
		if err := z.serving(); err != nil {
			return err
		}
		pause(10 * time.Second)
		if err := poller.Wait("doctor reports the repair", func() error { return c.repaired(z, p) }); err != nil {
			return err
		}
	}
	for i := range objects {
		body, _, err := z.at(i, 3).Get(ctx, fmt.Sprint("kept", i))
		if err != nil {
			return err
		}
		got, err := io.ReadAll(body)
		_ = body.Close()
		if string(got) != content(i) {
			return errors.Join(fmt.Errorf("object %d has changed", i), err)
		}
	}
	return nil
}

// restartDamaged restarts a machine with damage in all blocks of its streams.
func (c *cluster) restartDamaged(p *process, damage func(file string, content []byte) error) error {
	if err := p.stop(); err != nil {
		return err
	}
	files, _ := filepath.Glob(filepath.Join(c.dir, p.name, "data/servers/nats/jetstream/*/streams/*/msgs/*.blk"))
	for _, file := range files {
		content, err := os.ReadFile(file)
		if len(content) > 0 {
			err = damage(file, content)
		}
		if err != nil {
			return err
		}
	}
	if err := p.start(); err != nil {
		return err
	}
	return p.up()
}

// repaired checks that "rubato doctor" names the machine's damage, and finds no replica that lags or differs.
func (c *cluster) repaired(z *zone, p *process) error {
	cmd := exec.Command(c.current, "doctor", "--server", strings.Join(z.gateways, ","), "--ca", c.admin("ca.pem"))
	cmd.Env = append(os.Environ(), "RUBATO_TOKEN="+z.token)
	out, _ := cmd.CombinedOutput() // a warning sets the exit code
	text := string(out)
	if !strings.Contains(text, p.name+": set damaged data aside") ||
		strings.Contains(text, "lags behind") || strings.Contains(text, "lacks messages") {
		return errors.New(text)
	}
	return nil
}
