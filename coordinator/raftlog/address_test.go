package raftlog

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestConfiguredAddressCountsOnlyIfTheLoggedOneFails(t *testing.T) {
	t.Parallel()
	c := newCluster(t, nil)
	c.put("k", "1")
	c.agree("k", "1")
	logged := c.peers
	restart := func(id, addressOfC string) {
		c.kill(id)
		c.peers = map[string]string{"a": logged["a"], "b": logged["b"], "c": addressOfC}
		c.open(id, nil)
	}
	reached := func() string {
		conn, err := c.logs["a"].streams.layer.Dial(raft.ServerAddress(logged["c"]), rpcTimeout)
		if err != nil {
			return ""
		}
		defer func() { _ = conn.Close() }()
		return conn.RemoteAddr().String()
	}
	moved := listen(t)
	restart("a", moved.Addr().String())
	if got := reached(); got != logged["c"] {
		t.Errorf("dialed %q although %s works", got, logged["c"])
	}

	c.kill("c")
	restart("a", logged["b"])
	if reached() == logged["b"] {
		t.Error("b responds for c")
	}

	restart("a", moved.Addr().String())
	c.put("k", "2") // so only a can lead next, and has to dial c
	c.agree("k", "2")
	c.kill("b")
	c.open("c", moved)
	c.put("k", "3")
	c.agree("k", "3")
}
