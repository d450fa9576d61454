package zoned

import (
	"testing"
	"testing/synctest"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/learner"
)

// A zone predicts by the averages of another zone, which has another seed. Damaged averages reject their whole pool.
func TestAveragesOfThePoolAreBorrowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBed(t)
		s := b.scheduler("a", nil)
		cfg := learner.DefaultConfig()
		cfg.Zone, cfg.Seed = "other", s.cfg.ModelSeed+1
		other, err := learner.New(cfg)
		b.must(err)
		for range 20 {
			other.Learn(&api.Sample{RunMs: 700, Echo: api.Echo{Function: "t/f", Bins: make([]byte, api.NumFeatures)}})
		}
		adopt := func(version uint64, averages []byte) {
			digest, err := s.learn.store(averages)
			b.must(err)
			update := learner.Update{Zone: "other", Averages: digest}
			raw, err := learner.EncodeManifest(learner.MergePool(learner.Manifest{}, []learner.Update{update}, 8))
			b.must(err)
			digest, err = s.learn.store(raw)
			b.must(err)
			s.learn.heed(version, digest)
			synctest.Wait()
		}
		good := learner.EncodeAverages(other.ExportAverages())
		adopt(1, good)
		adopt(2, good[:len(good)-1])
		var out [1]api.Estimate
		s.Forest().Estimate(&api.Request{Function: "t/f"}, []api.Candidate{{Sandbox: api.SandboxWarm}}, out[:])
		if ms, v := out[0].MedianMs(), s.Model().Stats.Version; ms < 690 || ms > 710 || v != 1 {
			t.Errorf("%.0f ms by version %d, want 700 ms by version 1", ms, v)
		}
	})
}
