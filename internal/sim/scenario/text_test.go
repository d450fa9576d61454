package scenario

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode/utf16"
)

// wideText returns a text in UTF-16, with or without a byte-order mark.
func wideText(order binary.AppendByteOrder, mark bool, text string) string {
	var b []byte
	if mark {
		b = order.AppendUint16(b, 0xfeff)
	}
	for _, c := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, c)
	}
	return string(b)
}

// The same calls, as different editors and spreadsheets save them.
func TestReadCSVAsPeopleSaveIt(t *testing.T) {
	const plain = "at_ms,function,exec_ms\n10,resize,2.5\n20,größe 🙂,3\n30,resize,4\n"
	semicolons := strings.NewReplacer(",", ";", ".", ",").Replace(plain)
	for name, text := range map[string]string{
		"plain":                      plain,
		"byte-order mark":            "\ufeff" + plain,
		"UTF-16":                     wideText(binary.LittleEndian, true, plain),
		"UTF-16, big-endian":         wideText(binary.BigEndian, true, plain),
		"semicolons":                 semicolons,
		"semicolons, decimal points": strings.ReplaceAll(plain, ",", ";"),
		"tabs":                       strings.ReplaceAll(plain, ",", "\t"),
		"sep=":                       "sep=;\r\n" + semicolons,
		"Windows' lines":             strings.ReplaceAll(plain, "\n", "\r\n"),
		"spaces":                     strings.ReplaceAll(plain, ",", " , "),
		"other spaces":               strings.ReplaceAll(plain, "resize", "\u00a0resize\t"),
		"quotes":                     strings.ReplaceAll(plain, "resize", `"resize"`),
		"empty rows":                 strings.ReplaceAll(plain, "\n", "\n , ,\n \n\n"),
		"capitals":                   strings.Replace(plain, "at_ms,function", "At ms,FUNCTION", 1),
	} {
		tr, err := ReadCSV(strings.NewReader(text), time.Second)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		got := ""
		for _, c := range tr.Calls {
			got += fmt.Sprintf("%v %s %v; ", c.At, tr.Functions[c.Function].Name, c.Ms)
		}
		if want := "10ms resize 2.5; 20ms größe 🙂 3; 30ms resize 4; "; got != want {
			t.Errorf("%s: read %s want %s", name, got, want)
		}
	}
}

// Errors name the cause and the position.
func TestReadCSVNamesTheCause(t *testing.T) {
	for text, want := range map[string]string{
		wideText(binary.LittleEndian, false, "at_ms,function,exec_ms\n1,a,1\n"): "not UTF-8 with line feeds",
		"at_ms,function,exec_ms\r1,a,1\r":                                       "not UTF-8 with line feeds",

		"at_ms,function,exec_ms\n":                     "no calls below it",
		"at_ms,function,exec_ms\n1,gr\xf6\xdfe,1\n":    `row 2, column function: "gr\xf6\xdfe" is no UTF-8 text`,
		"at_ms,function,exec_ms\n\n\n1, ,1\n":          "row 4, column function is empty",
		"sep=;\nat_ms;function;exec_ms\n1;a;x\n":       "row 3, column exec_ms",
		"at_ms;function;exec_ms\n1,5;a;1\n2.000;a;1\n": "some numbers have a point and others a comma",
		"at_ms,function,exec_ms\n\"1,000\",a,1\n":      `"1,000": want a number`,
		"Calls of yesterday\nat_ms,function,exec_ms\n": "want a first line that names at_ms, function, exec_ms",
	} {
		if _, err := ReadCSV(strings.NewReader(text), time.Second); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want one with %q", text, err, want)
		}
	}
}
