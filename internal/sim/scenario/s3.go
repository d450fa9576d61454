package scenario

import (
	"fmt"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/sim"
)

// S3 makes a function read the object of each call from an S3 store: see sim.S3.
type S3 struct {
	Hints  *bool   `yaml:"hints"` // default true
	Sizes  *bool   `yaml:"sizes"` // default true
	Output float64 `yaml:"output"`
	Next   string  `yaml:"next"`
}

// useS3 applies the key s3 of f to fn.
func (s *Scenario) useS3(f *Function, fn *sim.Function) error {
	if f.S3 == nil {
		return nil
	}
	fn.Spec.S3, fn.S3 = "sim", sim.S3{
		NoHints: !valueOr(f.S3.Hints, true), NoSizes: !valueOr(f.S3.Sizes, true), Output: f.S3.Output,
	}
	if f.Calls.Inputs > 1 {
		return fmt.Errorf("%w: function %s: %d inputs: want one with s3", api.ErrInvalid, f.Name, f.Calls.Inputs)
	}
	if f.S3.Next == "" {
		return nil
	}
	at := s.named(f.S3.Next)
	if len(at) != 1 {
		return fmt.Errorf("%w: function %s: s3: next %.60q: want the name of one function", api.ErrInvalid, f.Name,
			f.S3.Next)
	}
	fn.S3.Next = at[0] + 1
	return nil
}
