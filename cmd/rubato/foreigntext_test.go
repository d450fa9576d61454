package main

import (
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/base/places"
)

func TestCellCannotForgeARow(t *testing.T) {
	var out strings.Builder
	err := table(&out, "ZONE\tRELEASE", func(row func(...any)) { row("shop", "0.8.0\r\nhub 0.1.0") })
	if err != nil || strings.Count(out.String(), "\n") != 2 {
		t.Errorf("%q, %v", out.String(), err)
	}
}

func TestPipeGetsNoPermanentNotes(t *testing.T) {
	var out strings.Builder
	warn := warnOnce(&out)
	warn("this lists only the objects of the hub. " + places.NoteOwnObjects)
	warn("shop is offline")
	if out.String() != "warning: shop is offline\n" {
		t.Error(out.String())
	}
}
