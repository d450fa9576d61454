package doctor

import "github.com/rubato-faas/rubato/api/wire"

// tooOld notes a daemon of an unsupported release. Newer daemons report those that they reject themselves.
func (c *checker) tooOld(where string) { c.remarks(where, wire.TooOldRemark("")) }
