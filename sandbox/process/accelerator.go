package process

import (
	"path"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/sandbox/internal/prepare"
)

// CheckDevices validates a value of Config.AcceleratorDevices.
func CheckDevices(patterns []string) error {
	var v api.Validator
	for _, p := range patterns {
		_, err := path.Match(p, "")
		v.Require(err == nil && path.IsAbs(p),
			"accelerator_devices %q: want an absolute path or pattern, like /dev/nvidia*", p)
	}
	return v.Err()
}

// acceleratorMounts returns the node's accelerator devices if the function asks for an accelerator. It looks for them
// at each start, since drivers create some on first use.
func (b *box) acceleratorMounts() []prepare.Mount {
	if b.fn.Needs.Accelerator == "" {
		return nil
	}
	return writableMounts(b.rt.cfg.AcceleratorDevices...)
}
