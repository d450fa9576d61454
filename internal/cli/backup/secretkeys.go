package backup

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/base/keyring"
	"github.com/rubato-faas/rubato/internal/cli/setup"
)

// restoreKeys adds the backup's keys for secrets to the cluster directory, if that has others: the restored secrets
// need them. The cluster's own key remains the one that encrypts.
func (o *Options) restoreKeys(f io.ReadSeeker, ix *index) error {
	if len(o.NATS) > 0 || ix.Resources.count(api.KindSecret) == 0 {
		return nil
	}
	saved, err := ix.keys(f, setup.IsKeyFile)
	if err != nil {
		return err
	}
	path := setup.KeyFile(o.Dir)
	own, err := keyring.Read(path)
	all := own.With(saved)
	if err != nil || len(all) == len(own) {
		return err
	}
	if err := all.Write(path); err != nil {
		return err
	}
	_, err = fmt.Fprintf(o.Progress, "The backup's key for secrets was added to %s. Run \"rubato init renew\" and copy "+
		"the files to the machines: until then, functions that use restored secrets cannot run.\n", path)
	return err
}

// restoreHubKeys is restoreKeys for the hub key, which encrypts the AWS secrets of tokens.
func (o *Options) restoreHubKeys(f io.ReadSeeker, ix *index) error {
	sealed := func(r api.Resource) bool { return r.Token != nil && r.Token.AWS != nil && r.Token.RevokedMs == 0 }
	if len(o.NATS) > 0 || !slices.ContainsFunc(slices.Collect(maps.Values(ix.Resources)), sealed) {
		return nil
	}
	saved, err := ix.keys(f, setup.IsHubKeyFile)
	if err != nil {
		return err
	}
	path := setup.HubKeyFile(o.Dir)
	own, err := keyring.ReadHub(path)
	all := own.With(keyring.NewHub(saved))
	if err != nil || len(all.IDs()) == len(own.IDs()) {
		return err
	}
	if err := all.Write(path); err != nil {
		return err
	}
	_, err = fmt.Fprintf(o.Progress, "The backup's hub key was added to %s. Run \"rubato init renew\" and copy the "+
		"files to the machines: until then, AWS clients cannot use restored tokens.\n", path)
	return err
}

// keys reads the key file of the saved cluster directory for whose path is reports true. It may be missing.
func (ix *index) keys(f io.ReadSeeker, is func(path string) bool) (saved keyring.Ring, err error) {
	err = ix.each(f, func(e *entry, r io.Reader) error {
		if e.Kind != kindFile || !is(e.Key) {
			return nil
		}
		text, err := io.ReadAll(r)
		if err == nil {
			saved, err = keyring.Parse(text)
		}
		return err
	})
	return saved, err
}
