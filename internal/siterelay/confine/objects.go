package confine

import (
	"regexp"
	"strings"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/api/wire"
	"github.com/rubato-faas/rubato/internal/meter"
	"github.com/rubato-faas/rubato/internal/objectstore"
	"github.com/rubato-faas/rubato/internal/objectstore/usagestore"
)

// objectUp lets a site read the shared model and its tenants' code, inputs and bodies, and store its usage.
func objectUp(s *Scope, m *Message, r *wire.ObjectRequest) bool {
	switch {
	case len(r.Data) > 0:
		return r.Bucket == wire.BucketObjects && m.receiver() == api.HubName && s.cutLedger(r)
	case r.Bucket == wire.BucketModels:
		return m.receiver() == api.HubName && strings.HasPrefix(r.Key, objectstore.PredictorKey(""))
	}
	isSurvey := r.Bucket == wire.BucketResults && r.Key == objectstore.SurveyKey
	return isSurvey || s.readable(r)
}

func objectDown(s *Scope, _ *Message, r *wire.ObjectRequest) bool {
	return len(r.Data) == 0 && s.readable(r)
}

func (s *Scope) readable(r *wire.ObjectRequest) bool {
	tenant := objectstore.TenantOf(r.Key)
	isBody := strings.HasPrefix(r.Key, objectstore.BodyKey(tenant, ""))
	isInput := strings.HasPrefix(r.Key, objectstore.ObjectKey(tenant, ""))
	switch {
	case !s.Hosts(tenant):
		return false
	case r.Bucket == wire.BucketResults:
		return isBody
	case r.Bucket == wire.BucketObjects:
		return isBody || isInput || objectstore.IsArtifact(r.Key)
	}
	return false
}

var sha256Hex = regexp.MustCompile(`^[0-9a-f]{64}$`)

// objectReplyUp checks the metadata that gateways put into the names of inputs.
func objectReplyUp(_ *Scope, _ *Message, r *wire.ObjectReply) bool {
	return r.Code != api.CodeOK || r.Bytes >= 0 && sha256Hex.MatchString(r.Digest)
}

// cutLedger keeps the rows of the site's present and former tenants.
func (s *Scope) cutLedger(r *wire.ObjectRequest) bool {
	l, err := usagestore.DecodeCopy(r.Key, r.Data)
	if err != nil || l.Site != s.Name {
		return false
	}
	ownZone := l.Zone == "" || s.isOwnZone(l.Zone)
	billable := !l.Month.Expired(s.Now) && l.Month <= meter.MonthOf(s.Now).Plus(1)
	if !ownZone || !billable {
		return false
	}
	rows := l.Tally.Rows()
	l.Tally = meter.Tally{}
	for _, row := range rows {
		if s.EverHosted(row.Tenant) {
			l.Tally.Add(row.Name, row.Counts)
		}
	}
	r.Data, err = usagestore.Encode(l)
	return err == nil
}
