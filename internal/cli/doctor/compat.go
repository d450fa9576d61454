package doctor

import "github.com/rubato-faas/rubato/api/wire"

// UnisolatedFix says what to do about versions that releases 0.1.0 and 0.2.0 stored without isolation.
const UnisolatedFix = "Redeploy the function, with --isolation process if it needs its node's files. " +
	"Move aliases to the new version, and unpublish old versions with " +
	"\"rubato publish NAME VERSION --undo\"."

// tooOld notes a daemon of an unsupported release. Newer daemons report those that they reject themselves.
func (c *checker) tooOld(where string) { c.remarks(where, wire.TooOldRemark("")) }
