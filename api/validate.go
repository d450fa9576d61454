package api

import (
	"errors"
	"fmt"
)

// Validator collects all errors of a configuration or a message, so that they are reported at once.
type Validator struct {
	// Prefix comes before each message of Require, like "http ".
	Prefix string
	errs   []error
}

// Require adds an ErrInvalid with this message unless ok is true.
func (v *Validator) Require(ok bool, format string, args ...any) {
	if !ok {
		v.Add(fmt.Errorf("%w: %s%w", ErrInvalid, v.Prefix, fmt.Errorf(format, args...)))
	}
}

// Add adds the errors that are not nil.
func (v *Validator) Add(errs ...error) {
	for _, err := range errs {
		if err != nil {
			v.errs = append(v.errs, err)
		}
	}
}

// Err returns all errors, one on each line, or nil.
func (v *Validator) Err() error { return errors.Join(v.errs...) }
