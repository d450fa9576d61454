package gateway

import (
	"math/big"
	"slices"
	"strings"

	"github.com/rubato-faas/rubato/api"
)

// target is what a function URL names. Its text is NAME[:QUALIFIER][.TENANT].
type target struct{ name, qualifier, tenant string }

func parseTarget(s string) (t target, err error) {
	s, tenant, hasTenant := strings.Cut(s, ".")
	if t.name, t.qualifier, err = SplitName(s); err != nil || !hasTenant {
		return t, err
	}
	t.tenant = tenant
	return t, api.CheckName("tenant", tenant)
}

func (t target) String() string {
	s := t.name
	if t.qualifier != "" {
		s += ":" + t.qualifier
	}
	if t.tenant != "" {
		s += "." + t.tenant
	}
	return s
}

// A target is one DNS label, because a wildcard certificate covers only one. The encoding is reversible, so no two
// targets have the same label, and a lookup needs no table.
//
//	shop            shop
//	shop.acme       shop--acme
//	shop:live.acme  shop--live--acme
//	My_Shop.acme    my-shop-acme---lx
//
// The last form is for names with capitals, '_' or "--". It is the text in lower case with '-' for all punctuation, and
// a number in base 36 that says what each character was: its digits in a mixed radix are the indexes into variants.
const (
	partSeparator = "--"
	codeSeparator = "---"
	codeBase      = 36
	maxLabelBytes = 63 // a target with a longer label has no name in the wildcard domain
)

// variants returns the characters that have the same form as c in a label. The first one is that form.
func variants(c byte) string {
	const punctuation, letters = "-_:.", "aAbBcCdDeEfFgGhHiIjJkKlLmMnNoOpPqQrRsStTuUvVwWxXyYzZ"
	if strings.IndexByte(punctuation, c) >= 0 {
		return punctuation
	}
	if i := strings.IndexByte(letters, c); i >= 0 {
		return letters[i&^1:][:2]
	}
	return string([]byte{c})
}

// label returns the DNS label of a valid target, or false if it has none. A qualifier needs a tenant.
func (t target) label() (string, bool) {
	text := t.String()
	label := strings.NewReplacer(":", partSeparator, ".", partSeparator).Replace(text)
	if text != strings.ToLower(text) || strings.Contains(text, "_") || strings.Contains(text, partSeparator) {
		folded, code := []byte(text), new(big.Int)
		for i, c := range slices.Backward(folded) {
			v := variants(c)
			code.Mul(code, big.NewInt(int64(len(v)))).Add(code, big.NewInt(int64(strings.IndexByte(v, c))))
			folded[i] = v[0]
		}
		label = string(folded) + codeSeparator + code.Text(codeBase)
	}
	punycode := strings.HasPrefix(label, "xn--") // browsers would decode or reject it
	return label, len(label) <= maxLabelBytes && !punycode && (t.qualifier == "" || t.tenant != "")
}

// parseLabel is the inverse of target.label. It accepts no other spelling.
func parseLabel(label string) (target, bool) {
	if len(label) > maxLabelBytes {
		return target{}, false
	}
	t, err := parseTarget(labelText(label))
	if err != nil {
		return target{}, false
	}
	canonical, ok := t.label()
	return t, ok && canonical == label
}

// labelText returns the text of the target that a label stands for, if it stands for one.
func labelText(label string) string {
	at := strings.LastIndex(label, codeSeparator)
	if at < 0 {
		if strings.Count(label, partSeparator) == 2 {
			label = strings.Replace(label, partSeparator, ":", 1)
		}
		return strings.Replace(label, partSeparator, ".", 1)
	}
	code, ok := new(big.Int).SetString(label[at+len(codeSeparator):], codeBase)
	if !ok {
		return ""
	}
	text, digit := []byte(label[:at]), new(big.Int)
	for i, c := range text {
		v := variants(c)
		code.DivMod(code, big.NewInt(int64(len(v))), digit)
		text[i] = v[digit.Int64()]
	}
	return string(text)
}
