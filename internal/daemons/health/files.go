//go:build linux

package health

import (
	"context"
	"crypto/tls"
	"log/slog"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/ops"
	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// copyTimeout is how long a file may be unusable because it is being replaced.
const copyTimeout = time.Second

// watchedFile is a file that the daemon reloads while it runs.
type watchedFile struct {
	name   string
	load   func() error
	logged string // the current error, if any
}

// Watch makes the checker report a file while load fails. Call it before Run.
func (c *Checker) Watch(name string, load func() error) {
	c.files = append(c.files, &watchedFile{name: name, load: load})
}

func (c *Checker) watchKeyPair(f ops.TLSFiles) {
	c.Watch(f.Cert+" with its key", func() error {
		_, err := tls.LoadX509KeyPair(f.Cert, f.Key)
		return err
	})
}

// ReloadRemark reports an unusable file. It omits the error, which may quote a secret.
func ReloadRemark(name string) wire.Remark {
	return wire.Remark{
		Urgent: true, Problem: "cannot reload " + name + ", so changes have no effect",
		Fix: "Correct that before a restart; the daemon's log has the error. For \"permission denied\": " +
			"chmod 750 /etc/rubato && chown -h rubato /etc/rubato/*",
	}
}

// checkFiles returns a remark for each unusable file, and logs each error once.
func (c *Checker) checkFiles(ctx context.Context, log *slog.Logger) (out []wire.Remark) {
	for _, f := range c.files {
		err := f.load()
		if err != nil && f.logged == "" {
			tasks.Sleep(ctx, copyTimeout)
			err = f.load()
		}
		if err == nil {
			f.logged = ""
			continue
		}
		if err.Error() != f.logged {
			log.Error("cannot reload a file, so changes have no effect", "file", f.name, "err", err)
			f.logged = err.Error()
		}
		out = append(out, ReloadRemark(f.name))
	}
	return out
}
