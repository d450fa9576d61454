package query

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/rubato-faas/rubato/api/wire"
)

// Codec is the encoding of an argument, which is part of the protocol. New queries use JSON.
type Codec[A any] interface {
	Encode(A) (string, error)
	Decode(string) (A, error)
}

// JSON is the codec for JSON.
type JSON[A any] struct{}

// Encode implements Codec.
func (JSON[A]) Encode(arg A) (string, error) {
	b, err := json.Marshal(&arg)
	return string(b), err
}

// Decode implements Codec.
func (JSON[A]) Decode(text string) (arg A, err error) {
	err = json.Unmarshal([]byte(text), &arg)
	return arg, err
}

// Message is the codec of messages: see wire.Encode.
type Message[A any] struct{}

// Encode implements Codec.
func (Message[A]) Encode(arg A) (string, error) {
	b, err := wire.Encode(&arg)
	return string(b), err
}

// Decode implements Codec.
func (Message[A]) Decode(text string) (arg A, err error) {
	err = wire.Decode([]byte(text), &arg)
	return arg, err
}

// Text passes a string unchanged.
type Text struct{}

// Encode implements Codec.
func (Text) Encode(arg string) (string, error) { return arg, nil }

// Decode implements Codec.
func (Text) Decode(text string) (string, error) { return text, nil }

// None is the argument of a query that has none, and its codec.
type None struct{}

// Encode implements Codec.
func (None) Encode(None) (string, error) { return "", nil }

// Decode implements Codec.
func (None) Decode(string) (None, error) { return None{}, nil }

// Name identifies a tenant's resource. It is its own codec: "TENANT/NAME".
type Name struct{ Tenant, Name string }

// Encode implements Codec.
func (Name) Encode(n Name) (string, error) { return n.Tenant + "/" + n.Name, nil }

// Decode implements Codec.
func (Name) Decode(text string) (n Name, _ error) {
	n.Tenant, n.Name, _ = strings.Cut(text, "/")
	return n, nil
}

// Sequence is the codec of a sequence number. Empty text means 0.
type Sequence struct{}

// Encode implements Codec.
func (Sequence) Encode(n uint64) (string, error) { return strconv.FormatUint(n, 10), nil }

// Decode implements Codec.
func (Sequence) Decode(text string) (uint64, error) {
	return strconv.ParseUint(cmp.Or(text, "0"), 10, 64)
}

// Page selects entries from a sequence number on. It is its own codec: "SEQUENCE[ TENANT]".
type Page struct {
	Since  uint64
	Tenant string // empty for all
}

// Encode implements Codec.
func (Page) Encode(p Page) (string, error) {
	return strings.TrimSpace(fmt.Sprint(p.Since, " ", p.Tenant)), nil
}

// Decode implements Codec.
func (Page) Decode(text string) (Page, error) {
	number, tenant, _ := strings.Cut(text, " ")
	since, err := strconv.ParseUint(number, 10, 64)
	return Page{since, tenant}, err
}
