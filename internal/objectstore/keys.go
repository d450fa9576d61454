package objectstore

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// maxKeyLen limits the length of a key.
const maxKeyLen = 512

// CheckKey returns api.ErrInvalid for a key that no store accepts.
func CheckKey(key string) error {
	if key == "" || len(key) > maxKeyLen {
		return fmt.Errorf("%w: object key of %d bytes: want 1-%d", api.ErrInvalid, len(key), maxKeyLen)
	}
	return nil
}

// TenantPrefix is the prefix of all keys of a tenant.
func TenantPrefix(tenant string) string { return "t/" + tenant + "/" }

// TenantOf returns the tenant of a key, or "" if it has none.
func TenantOf(key string) string {
	if parts := strings.SplitN(key, "/", 3); len(parts) == 3 && parts[0] == "t" {
		return parts[1]
	}
	return ""
}

// ObjectKey is the key of a tenant's input object.
func ObjectKey(tenant, key string) string { return "t/" + tenant + "/o/" + key }

// input returns the tenant and the name of an input, by its ObjectKey.
func input(key string) (tenant, name string, ok bool) {
	parts := strings.SplitN(key, "/", 4)
	if len(parts) < 4 || parts[0] != "t" || parts[2] != "o" {
		return "", "", false
	}
	return parts[1], parts[3], true
}

// SplitPlace splits the key of an input that names its site, as in ObjectKey("tenant", "SITE:KEY"). It returns that
// site and the key there, or "" and the same key.
func SplitPlace(key string) (site, there string) {
	if tenant, name, ok := input(key); ok {
		if site, name, named := strings.Cut(name, ":"); named {
			return site, ObjectKey(tenant, name)
		}
	}
	return "", key
}

// AtPlace is the opposite of SplitPlace: it returns the key that an input of a site has at other sites.
func AtPlace(site, key string) string {
	if tenant, name, ok := input(key); ok {
		return ObjectKey(tenant, site+":"+name)
	}
	return key
}

// CopyKey is the key of this site's copy of another site's input, by api.Object.Key. Copies are with the results, which
// are deleted by age.
func CopyKey(object string) string {
	tenant, name, _ := strings.Cut(object, "/")
	return ObjectKey(tenant, name)
}

// ArtifactKey is the key of a function's artifact, by its SHA-256.
func ArtifactKey(tenant, digest string) string { return "t/" + tenant + "/a/" + digest }

// IsArtifact reports whether a key is an ArtifactKey.
func IsArtifact(key string) bool {
	parts := strings.SplitN(key, "/", 4)
	return len(parts) == 4 && parts[0] == "t" && parts[2] == "a"
}

// LayerKey is the key of the metadata of a layer's version. The layer itself is an artifact.
func LayerKey(tenant, version string) string { return "t/" + tenant + "/l/" + version }

// MaxBodyBytes limits the body of a call to a language model, which may have images. Other calls have
// api.MaxPayloadBytes.
const MaxBodyBytes = 32 << 20

// BodyKey is the key of a payload or result above api.InlineBytes.
func BodyKey(tenant, id string) string { return "t/" + tenant + "/b/" + id }

// DeadLetterPrefix is the prefix of the keys of a tenant's dead letters.
func DeadLetterPrefix(tenant string) string { return "t/" + tenant + "/d/" }

// DeadLetterKey is the key of an asynchronous call that has failed for good.
func DeadLetterKey(tenant, id, function string) string {
	return DeadLetterPrefix(tenant) + id + "/" + function
}

// ResentKey is the key of a zone's claim to resend a dead letter.
func ResentKey(tenant, id string) string { return "t/" + tenant + "/r/" + id }

// The marks of a group that both gateways and leaders read.
const (
	// MarkBatch means that all lines of a batch were accepted.
	MarkBatch = "batch"
	// MarkCanceled means that the whole group was canceled.
	MarkCanceled = "canceled"
)

// MarkPrefix is the prefix of the keys of the marks of a group in a zone.
func MarkPrefix(tenant, zone, group string) string {
	return "t/" + tenant + "/g/" + zone + "/" + group + "/"
}

// ApplyDir is the prefix of the names of inputs in which "rubato apply" records what it has replaced. Each application
// has a directory there.
const ApplyDir = "rubato-apply/"

// IsApplyRecord reports whether a key is that of an input in ApplyDir.
func IsApplyRecord(key string) bool {
	_, name, _ := input(key)
	return strings.HasPrefix(name, ApplyDir)
}

// HandoffDir is the prefix of the names of inputs that hold a large payload for a destination. Gateways reject new
// objects there, but those of releases up to 0.4.0 did not.
const HandoffDir = "rubato-handoff/"

// handoffKey has the ID of the destination's call, which callid.Derive makes.
var handoffKey = regexp.MustCompile(`^t/[^/]+/o/` + HandoffDir + `[^/]{10}[0-9a-hjkmnp-tv-z]{16}/(request|response)$`)

// IsHandoff reports whether a key is that of a payload for a destination. Other keys in HandoffDir belong to users.
func IsHandoff(key string) bool { return handoffKey.MatchString(key) }

// IsDeadLetter reports whether a key is a DeadLetterKey.
func IsDeadLetter(key string) bool { return strings.HasPrefix(key, DeadLetterPrefix(TenantOf(key))) }

// IsResent reports whether a key is a ResentKey.
func IsResent(key string) bool { return strings.HasPrefix(key, ResentKey(TenantOf(key), "")) }

// IsMark reports whether a key begins with a MarkPrefix.
func IsMark(key string) bool { return strings.HasPrefix(key, TenantPrefix(TenantOf(key))+"g/") }

// Expires reports whether asynchronous calls leave this key behind, for a limited time.
func Expires(key string) bool {
	return IsDeadLetter(key) || IsResent(key) || IsHandoff(key) || IsMark(key)
}

// PredictorKey is the key of a part of a predictor (a tree, a scorecard or a checkpoint), by its SHA-256.
func PredictorKey(digest string) string { return "m/" + digest }

// ZonePredictorKey is the key of a zone's own predictor, among the objects of its site. No sweep deletes keys that
// begin with z.
func ZonePredictorKey(zone string) string { return "z/" + zone + "/model" }

// ZoneTablesKey is the key of the statistics that are stored beside a zone's predictor.
func ZoneTablesKey(zone string) string { return "z/" + zone + "/tables" }

// ZoneHistoriesKey is the key of the minutes in which a zone's functions were called.
func ZoneHistoriesKey(zone string) string { return "z/" + zone + "/histories" }

// ZoneTrialKey is the key of the results of a zone's current or last policy trial.
func ZoneTrialKey(zone string) string { return "z/" + zone + "/trial" }

// ZoneSchedulesKey is the key of the last ticks and results of a zone's schedules.
func ZoneSchedulesKey(zone string) string { return "z/" + zone + "/schedules" }

// ZoneScheduleDeltaKey is the key of what has changed since the object at ZoneSchedulesKey was written.
func ZoneScheduleDeltaKey(zone string) string { return "z/" + zone + "/schedule-delta" }

// SurveyKey is looked up in the buckets of regions, to measure round trips. It does not exist.
const SurveyKey = "survey"

// CopyClaimKey names the zone that copies the object with this key from the hub.
func CopyClaimKey(key string) string { return "copying/" + api.SHA256([]byte(key)) }
