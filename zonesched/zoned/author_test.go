package zoned

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/base/author"
)

// A leader of the hub signs what it commits. It must not vouch for the author that an edge site names.
func TestOnlySignedQueriesHaveAVerifiedAuthor(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "hub.key")
	if err := os.WriteFile(file, []byte(strings.Repeat("A", 43)+"=\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	key := newHubKey(&env{cfg: Config{Zone: "eu", HubKeyFile: file}})
	query := wire.Query{Kind: "mode", Arg: "off", Author: "op"}
	signed := func(zone string) wire.Query {
		signature, err := key.sign(query.Signed(zone))
		if err != nil {
			t.Fatal(err)
		}
		q := query
		q.Signature = string(signature)
		return q
	}
	renamed := signed("eu")
	renamed.Author = "other"
	for q, claimed := range map[wire.Query]bool{signed("eu"): false, signed("shop"): true, renamed: true, query: true} {
		if ctx := key.withAuthor(t.Context(), &q); author.Of(ctx) != q.Author || author.IsClaimed(ctx) != claimed {
			t.Errorf("%+v: author %q, want claimed %v", q, author.Of(ctx), claimed)
		}
	}
}
