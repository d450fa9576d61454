//go:build !linux

package standin

import "errors"

// hold is never called here: the command rubato contains this package, but functions run only on Linux.
func hold(int) error { return errors.ErrUnsupported }
