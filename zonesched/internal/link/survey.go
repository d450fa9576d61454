package link

import (
	"time"

	"github.com/rubato-faas/rubato/api/wire"
)

// A quiet site never measures its downlink, so it could risk no response of an unknown size. A padded ping tells it at
// least whether the link is thin. That is too coarse for predictions, since TCP's slow start takes much of its time.

const (
	// widePerMB is the time of a MB on the thinnest link that counts as wide, in ms: 4 Mbit/s.
	widePerMB = 2000
	// A survey that has found a thin link is repeated after surveyPause times its duration, and one without a reply after
	// surveyRetry.
	surveyPause, surveyRetry = 600, time.Hour
	// slowStartRounds is the number of further round trips that the padding may need on an idle connection.
	slowStartRounds = 3
)

// SurveyID is the ID of a padded ping.
const SurveyID = "survey ping"

type survey struct {
	sentAt, nextAt time.Time
	isWide         bool
	isRepeated     bool // it follows one that slow start may have delayed
}

// IsWide reports whether the downlink is known not to be thin.
func (l *Link) IsWide() bool {
	if l.down.measured() {
		return l.down.perMB() <= widePerMB
	}
	return l.survey.isWide
}

// Survey reports whether a padded ping is due, and counts it as sent.
func (l *Link) Survey(now time.Time) bool {
	if l.down.measured() || l.survey.isWide || l.rtt.at.IsZero() || now.Before(l.survey.nextAt) {
		return false
	}
	l.survey.sentAt, l.survey.nextAt = now, now.Add(surveyRetry)
	return true
}

// Surveyed takes the receipt of a padded ping.
func (l *Link) Surveyed(now time.Time) {
	s, rttMs := &l.survey, l.RTTMs(now)
	took := now.Sub(s.sentAt)
	lateMs := ms(took) - rttMs - mb(wire.PaddingBytes)*widePerMB
	s.isWide = lateMs <= 0
	s.isRepeated = !s.isRepeated && lateMs <= slowStartRounds*rttMs
	s.nextAt = now
	if !s.isRepeated {
		s.nextAt = now.Add(min(surveyPause*took, surveyRetry))
	}
}
