package nodeagent

import (
	"testing"
	"time"
)

func TestAnUnusedSandboxIsEvictedFirstIfFirstCallsAreSlow(t *testing.T) {
	for _, isSlow := range []bool{false, true} {
		used := &sandboxState{up: true, used: true, slowFirst: isSlow, idleAt: time.Unix(1, 0)}
		unused := &sandboxState{up: true, idleAt: time.Unix(2, 0)}
		if victim := leastUseful([]*sandboxState{used, unused}, nil); (victim == unused) != isSlow {
			t.Errorf("slow %v: evicts %+v", isSlow, victim)
		}
	}
}
