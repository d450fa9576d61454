package manage

import (
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/setting"
)

// unstatedSettings is the log version of 0.5.0, whose clients remove a setting by omitting it, and state nothing.
const unstatedSettings = 5

// knownSettings returns the log version of the newest settings that the sender of a deployment knows. Newer ones stay
// as they are, unless the body has them.
func knownSettings(r *http.Request) (known int, stated bool, err error) {
	text := r.Header.Get(setting.KnownHeader)
	if text == "" {
		return unstatedSettings, false, nil
	}
	if known, err = strconv.Atoi(text); err != nil || known < 1 {
		return 0, false, fmt.Errorf("%w: header %s %.80q: want a number such as %d", api.ErrInvalid, setting.KnownHeader,
			text, setting.Newest())
	}
	return known, true, nil
}

// warnOfRemoved is for a sender that has not stated what it knows. A client of 0.4.0 omits the settings of 0.5.0
// without its user's knowledge, and looks like one of 0.5.0 that removes them.
func warnOfRemoved(log *slog.Logger, before, f *api.Function) []string {
	removed := strings.Join(setting.Removed(before, f, unstatedSettings), ", ")
	if removed == "" {
		return nil
	}
	log.Warn("a deployment removed settings that its client may not know", "function", f.ID(), "settings", removed)
	return []string{fmt.Sprintf("this deployment removed the settings: %s. If that was not intended, upgrade the rubato "+
		"command, and set them again", removed)}
}

// checkKnowsSecrets rejects an update that does not mention secrets, if the function has some. Clients of 0.3.0 and
// earlier send back only the settings that they know, so they would remove them without their user's knowledge.
func checkKnowsSecrets(d *deployment, before *api.Function, keep bool) error {
	if keep || d.Secrets != nil || len(before.Secrets) == 0 {
		return nil
	}
	return fmt.Errorf(`%w: function %s has secrets, which this request would remove. Upgrade the rubato command, or `+
		`send the field "secrets" ({} removes them)`, api.ErrInvalid, before.Name)
}
