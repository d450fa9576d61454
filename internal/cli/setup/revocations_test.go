package setup

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rubato-faas/rubato/api"
)

// clusterWithSites has the joined site shop, and the unconfined site plant with the zone line.
func clusterWithSites(t *testing.T) *Cluster {
	c := joinedCluster(t)
	must(t, c.Add("plant", machines(t, "line/p=10.2.0.1", "plant/q=10.2.0.2", "plant/r=10.2.0.3"), Pools{}))
	return c
}

func reopen(t *testing.T, c *Cluster) *Cluster {
	c, err := Open(c.Dir, time.Now(), time.Hour)
	must(t, err)
	return c
}

func TestSitesCanBeRevokedAgain(t *testing.T) {
	for name, keepsRecord := range map[string]bool{"recorded": true, "revoked by release 0.7.0": false} {
		t.Run(name, func(t *testing.T) {
			c := clusterWithSites(t)
			var first []*Lockout
			for _, site := range []string{"plant", "shop"} {
				l, err := c.LockOutSite(site)
				must(t, errors.Join(err, c.Revoked(l)))
				first = append(first, l)
			}
			if !keepsRecord {
				must(t, os.Remove(filepath.Join(c.Dir, admin, fileRevocations)))
			}
			must(t, c.Add("", machines(t, "new=10.0.0.9"), Pools{}))
			for _, want := range first {
				c = reopen(t, c)
				got, err := c.LockOutSite(want.Site)
				must(t, err)
				if !reflect.DeepEqual(got.Revocation, want.Revocation) || !slices.Equal(got.Servers, want.Servers) {
					t.Errorf("the second revocation is %+v, want %+v", got, want)
				}
				must(t, c.Revoked(got))
			}
			all, err := reopen(t, c).Revocations()
			if err != nil || len(all) != len(first) {
				t.Errorf("the directory has %+v: %v", all, err)
			}
			if _, err := c.LockOutSite("line"); !errors.Is(err, api.ErrInvalid) {
				t.Errorf("revoke a zone: %v", err)
			}
		})
	}
}

func TestRecordSparesTheReplacementOfAMachine(t *testing.T) {
	c := joinedCluster(t)
	for range api.MaxRevokedKeys { // so that it has two parts
		c.users.Keys["w"] = append(c.users.Keys["w"], "an earlier user")
	}
	l, err := c.LockOutMachine("w", nil)
	must(t, errors.Join(err, c.Revoked(l), c.Renew()))
	all, err := reopen(t, c).Revocations()
	if err != nil || len(all) != 2 || !slices.Equal(slices.Concat(all[0].Keys, all[1].Keys), l.Keys) {
		t.Errorf("the directory has %+v: %v", all, err)
	}
	must(t, c.write(admin, map[string][]byte{fileRevocations: []byte("[{")}))
	if _, err := c.Revocations(); !errors.Is(err, api.ErrInvalid) {
		t.Errorf("a damaged record: %v", err)
	}
}

func TestLockoutNamesAllServersThatAcceptTheCertificate(t *testing.T) {
	c := clusterWithSites(t)
	must(t, c.Add("", machines(t, "demoted:scheduler=10.0.0.9"), Pools{}))
	must(t, c.write("demoted", map[string][]byte{fileSite: []byte("roles: [node]")}))
	running := []api.Machine{{Name: "a"}, {Name: "b"}, {Name: "c"}}
	for name, want := range map[string]string{
		"a":       ": b, c at the hub; p, q, r at plant; till at shop. ",
		"demoted": ": a, b, c at the hub; p, q, r at plant; till at shop. ",
		"p":       ": q, r at plant. ",
	} {
		l, err := c.LockOutMachine(name, running)
		must(t, err)
		if got := strings.Join(l.Limits, " "); !strings.Contains(got, want) {
			t.Errorf("the limits for %s are %q, want %q", name, got, want)
		}
	}
}
