package api

import (
	"context"
	"errors"
	"fmt"
	"testing"
)

func TestHideKeepsTheCause(t *testing.T) {
	timeout := func(key string) error {
		return Hide(fmt.Errorf("get %s: %w: %w", key, ErrDeadline, context.DeadlineExceeded), "slow")
	}
	const cause = ": deadline exceeded: context deadline exceeded"
	const a, b = "get a" + cause, "get b" + cause
	for _, c := range []struct {
		err             error
		message, detail string
	}{
		{ErrDeadline, "deadline exceeded", "deadline exceeded"},
		{timeout("a"), "slow", a},
		{fmt.Errorf("input: %w!", timeout("a")), "input: slow!", "input: " + a + "!"},
		{errors.Join(timeout("a"), timeout("b")), "slow\nslow", a + "\n" + b},
		{Hide(fmt.Errorf("copy: %w", timeout("a")), "failed"), "failed", "copy: " + a},
	} {
		if c.err.Error() != c.message || Detail(c.err) != c.detail || CodeOf(c.err) != CodeDeadline {
			t.Errorf("%q with detail %q and code %s, want %q and %q", c.err, Detail(c.err), CodeOf(c.err), c.message, c.detail)
		}
	}
}
