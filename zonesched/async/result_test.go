package async

import (
	"testing"
	"time"
)

func TestBackoffAtMostDoubles(t *testing.T) {
	const short, long = 100 * time.Millisecond, 5 * time.Second
	c := &call{id: "a"}
	for i, step := range []struct{ asked, want time.Duration }{
		{short, short}, {short, 2 * short}, {short, 4 * short}, {long, long}, {long, 2 * long}, {short, 32 * short},
	} {
		if got := c.nextDelay(step.asked); got < step.want*3/4 || got > step.want*5/4 {
			t.Errorf("failure %d: the delay is %v, want about %v", i+1, got, step.want)
		}
	}
}
