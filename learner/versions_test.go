package learner

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestOtherVersionsAreRejectedByName(t *testing.T) {
	cfg := DefaultConfig()
	l, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	checkpoint, _ := l.Checkpoint()
	card, _ := EncodeScorecard(Scorecard{Zone: "a"})
	manifest, _ := EncodeManifest(Manifest{})
	for name, f := range map[string]struct {
		written []byte
		read    func(b []byte) error
	}{
		"tree":       {EncodeTree(smallTree(t)), func(b []byte) error { _, err := DecodeTree(b); return err }},
		"checkpoint": {checkpoint, func(b []byte) error { _, err := Restore(cfg, b); return err }},
		"scorecard":  {card, func(b []byte) error { _, err := DecodeScorecard(b); return err }},
		"manifest":   {manifest, func(b []byte) error { _, err := DecodeManifest(b); return err }},
	} {
		if err := f.read(f.written); err != nil {
			t.Errorf("%s of this version: %v", name, err)
		}
		other := bytes.Clone(f.written)
		other[0] = 77
		if err := f.read(other); !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), " 77") {
			t.Errorf("%s of another version: %v", name, err)
		}
	}
}
