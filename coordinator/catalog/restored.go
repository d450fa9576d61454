package catalog

import "github.com/rubato-faas/rubato/api"

// A catalog that was restored from a backup counts its revisions from the start. Joined sites have seen higher ones, so
// they keep their copies, which may have more than the backup. FinishRestore ends that: from then on, a revision is the
// command's index plus an offset, which is a time and thus above that of any earlier restore. The offset is also part
// of each SiteView, so all sites start over.

const (
	// maxOffset keeps revisions and version numbers exact in JSON.
	maxOffset = 1 << 50
)

// RevisionOffset is 0 until a restore has been finished, and differs after each one.
func (c *Catalog) RevisionOffset() uint64 { return c.offset }

// raiseOffset returns the revision of the current command.
func (c *Catalog) raiseOffset(cmd *Command) uint64 {
	if cmd.Kind == FinishRestore {
		c.offset = max(c.offset+1, min(cmd.Target, maxOffset))
	}
	return c.index + c.offset
}

// finishRestore writes the policy again, since only an entry gives the catalog a new revision.
func (c *Catalog) finishRestore(revision uint64) Result {
	c.set(&Entry{Rev: revision, Kind: PolicyEntry, Key: singleKey, Policy: c.Policy()})
	return Result{Code: api.CodeOK, Rev: revision}
}
