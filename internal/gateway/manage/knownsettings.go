package manage

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/setting"
)

// unstatedSettings is what a sender knows that states nothing, such as a script with curl.
const unstatedSettings = 5

// knownSettings returns the log version of the newest settings that the sender of a deployment knows. Newer ones stay
// as they are, unless the body has them.
func knownSettings(r *http.Request) (known int, err error) {
	text := r.Header.Get(setting.KnownHeader)
	if text == "" {
		return unstatedSettings, nil
	}
	if known, err = strconv.Atoi(text); err != nil || known < 1 {
		return 0, fmt.Errorf("%w: header %s %.80q: want a number such as %d", api.ErrInvalid, setting.KnownHeader,
			text, setting.Newest())
	}
	return known, nil
}

// checkKnowsSecrets rejects an update that does not mention secrets, if the function has some. A client that
// sends back only the settings that it knows would remove them without its user's knowledge.
func checkKnowsSecrets(d *deployment, before *api.Function, keep bool) error {
	if keep || d.Secrets != nil || len(before.Secrets) == 0 {
		return nil
	}
	return fmt.Errorf(`%w: function %s has secrets, which this request would remove. Send the field `+
		`"secrets" ({} removes them)`, api.ErrInvalid, before.Name)
}
