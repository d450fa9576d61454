package zoneview

import (
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/rubato-faas/rubato/api/wire"
)

// MaxProblems limits the problems of a zone. Further ones are left out.
const MaxProblems = 16

// RemovedAfter is the time after which a lost node was probably removed. The list of nodes still has it.
const RemovedAfter = 24 * time.Hour

// NoNodes is the problem of a zone without a node in service.
var NoNodes = wire.Remark{
	Urgent: true, Problem: "has no nodes in service, so it runs no calls", Fix: "Start a node in this zone.",
}

// Problem is a remark about one machine of a zone, or without a Machine about the whole zone.
type Problem struct {
	Machine string `json:"machine,omitempty"`
	wire.Remark
}

// Problems is a list without duplicates, whose texts are single short lines.
type Problems []Problem

// Add adds remarks, except mere advice. Their texts may be those of an untrusted site.
func (all *Problems) Add(machine string, remarks ...wire.Remark) {
	for _, r := range remarks {
		if r.Advice || len(*all) >= MaxProblems {
			continue
		}
		p := Problem{plainLine(machine), wire.Remark{Urgent: r.Urgent, Problem: plainLine(r.Problem), Fix: plainLine(r.Fix)}}
		if !slices.Contains(*all, p) {
			*all = append(*all, p)
		}
	}
}

func plainLine(text string) string {
	words := strings.FieldsFunc(text[:min(len(text), wire.MaxRemark)], func(r rune) bool { return !unicode.IsPrint(r) })
	return strings.Join(words, " ")
}
