package api

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

// CheckSecretValue reports whether an environment variable can hold a value. Its errors never quote the value.
func CheckSecretValue(value string) error {
	const encode = "encode binary data, for example with base64"
	switch {
	case value == "":
		return fmt.Errorf("%w: the secret's value is empty", ErrInvalid)
	case len(value) > MaxSecretBytes:
		return fmt.Errorf("%w: the secret's value has more than %d bytes", ErrTooLarge, MaxSecretBytes)
	case strings.Contains(value, "\x00"):
		return fmt.Errorf("%w: the secret's value has a NUL byte, which no environment variable can hold: save text as "+
			"UTF-8, not UTF-16, and %s", ErrInvalid, encode)
	case !utf8.ValidString(value):
		return fmt.Errorf("%w: the secret's value is not UTF-8: save text as UTF-8, and %s", ErrInvalid, encode)
	}
	return nil
}

// reservedWebEnv lists the variables that the runtime also sets for web servers.
var reservedWebEnv = []string{"K_CONFIGURATION", "K_REVISION", "K_SERVICE", "PORT"}

// CheckSecretVariables rejects secrets in variables that get another value, too.
func (f *Function) CheckSecretVariables() error {
	var v Validator
	for _, k := range slices.Sorted(maps.Keys(f.Secrets)) {
		_, plain := f.Env[k]
		v.Require(!plain, "variable %s has both a value and the secret %s: remove one of them", clip(k), clip(f.Secrets[k]))
		v.Require(!slices.Contains(reservedEnv[f.Runtime], k) && (f.Web == nil || !slices.Contains(reservedWebEnv, k)),
			"variable %s cannot get a secret: the runtime sets it", k)
	}
	return v.Err()
}

// SecretNames returns the names of the secrets that f uses, sorted.
func (f *Function) SecretNames() []string {
	return slices.Compact(slices.Sorted(maps.Values(f.Secrets)))
}
