package places

import "strings"

// These end the warnings that always apply to a place. The command matches these words, so they cannot change.
const (
	NoteOwnZones   = "A gateway of the hub or of a region shows all"
	NoteOwnObjects = "Each place has its own: use one of its gateways"
	NoteOwnLetters = "A gateway of the hub or of a region also finds those of other places"
)

// IsPermanentNote reports whether a gateway's warning describes the cluster's layout, and nothing that is missing now.
func IsPermanentNote(warning string) bool {
	return strings.HasSuffix(warning, NoteOwnZones) || strings.HasSuffix(warning, NoteOwnObjects) ||
		strings.HasSuffix(warning, NoteOwnLetters)
}
