// Package health is the health check that each daemon runs on its own machine: disk space, mount flags and
// certificates. "rubato doctor" prints what it finds, and package doctor compares the daemons.
package health

import (
	"fmt"
	"time"

	"github.com/rubato-faas/rubato/api/wire"
)

// Times before a certificate expires.
const (
	certWarning = 21 * 24 * time.Hour
	certUrgent  = 7 * 24 * time.Hour
)

// CertificateRemarks returns a remark if a certificate expires soon. name is its file or the server that presents it.
func CertificateRemarks(name string, expiry, now time.Time) []wire.Remark {
	left := expiry.Sub(now)
	if left > certWarning {
		return nil
	}
	when := fmt.Sprintf("expires in %.0f days", left.Hours()/24)
	switch {
	case left <= 0:
		when = "has expired"
	case left < 48*time.Hour:
		when = "expires within two days"
	}
	return []wire.Remark{{
		Urgent:  left < certUrgent,
		Problem: fmt.Sprintf("certificate %s %s (%s)", name, when, expiry.UTC().Format(time.DateOnly)),
		Fix: "Issue a new certificate and replace the file. With \"rubato site\", run: rubato init renew " +
			"(for joined sites: rubato site renew)",
	}}
}
