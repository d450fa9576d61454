package catalog

import (
	"bytes"
	"testing"
)

func TestRaisedRevisionSurvivesASnapshot(t *testing.T) {
	c := New()
	c.Apply(1, Command{Kind: FinishRestore, Target: 1e12})
	var snapshot bytes.Buffer
	if _, err := c.Snapshot().WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	c, err := Restore(&snapshot)
	if err != nil {
		t.Fatal(err)
	}
	if r := c.Apply(2, Command{Kind: PutTenant, Tenant: "t"}); r.Rev != 1e12+2 {
		t.Errorf("%+v", r)
	}
	if r := c.Apply(3, Command{Kind: FinishRestore, Target: 5}); r.Rev <= 1e12+2 {
		t.Errorf("a wrong clock lowers the revision: %+v", r)
	}
}
