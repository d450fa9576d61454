package catalog

import (
	"fmt"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// ReplyError returns the error in the coordinators' reply to the command, or nil. A leader of an older release rejects
// a newer version of the log with the text of DecodeCommand, which does not say which daemon is too old.
func (c *Command) ReplyError(code api.Code, message string) error {
	_, reads, tooOld := strings.Cut(message, fmt.Sprintf("version %d: this release reads ", c.Version()))
	if code != api.CodeInvalid || !tooOld || !strings.HasPrefix(message, "catalog decode command") {
		return code.Err(message)
	}
	return fmt.Errorf("%w: this needs version %d of the coordinators' log, but their leader runs an older release, which "+
		"reads %s. Upgrade all coordinators (rubato doctor lists their releases), then try again",
		api.ErrInvalid, c.Version(), reads)
}
