package servers

import (
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/zonesched/asyncq"
)

func TestRoutesHaveFastPingsWithoutSites(t *testing.T) {
	o, err := natsOptions(Config{Name: "a", Peers: threePeers})
	must(t, err)
	if c := o.Cluster; c.PingInterval != linkPing || c.MaxPingsOut != linkMissed {
		t.Errorf("a route closes after %d pings, one every %v", c.MaxPingsOut, c.PingInterval)
	}
}

// JetStream refuses a stream if the limits of all streams together exceed its own, however little they hold.
func TestStreamsOfAllZonesFit(t *testing.T) {
	s, err := Start(t.Context(), Loopback(t.TempDir()), silent)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Stop()
	nc, err := nats.Connect(s.NATSURL)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := nc.JetStream()
	if err != nil {
		t.Fatal(err)
	}
	zone := asyncq.DefaultConfig()
	all := &nats.StreamConfig{Name: "all", MaxBytes: api.MaxZones * (zone.MaxBytes + zone.MaxRecordBytes)}
	if _, err := js.AddStream(all); err != nil {
		t.Error(err)
	}
}
