package idtoken

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

// toBase64URL corrects the padding and the alphabet of standard base64, which some issuers use.
var toBase64URL = strings.NewReplacer("=", "", "+", "-", "/", "_")

// signingKeys returns the keys of a JWK set that can verify a signature, and a warning for each that cannot be read.
// Those do not invalidate the others (RFC 7517, section 5).
func signingKeys(set []json.RawMessage) (keys []jose.JSONWebKey, warnings []string) {
	for _, raw := range set {
		var members map[string]any
		_ = json.Unmarshal(raw, &members) // what is no object has no key type, which parseKey reports
		if members["use"] == "enc" {
			continue
		}
		key, err := parseKey(members)
		if err != nil {
			id, _ := members["kid"].(string)
			warnings = append(warnings, fmt.Sprintf("the issuer's key %.100q is unusable, so its tokens are rejected: %s",
				id, printable(err.Error())))
			continue
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		warnings = append(warnings, "the issuer publishes no usable signing key")
	}
	return keys, warnings
}

// parseKey reads a public key. It ignores certificates and their thumbprints: trust in the key comes from the issuer's
// URL, and package jose would reject it for any flaw in them, such as a negative serial number.
func parseKey(members map[string]any) (key jose.JSONWebKey, _ error) {
	for _, name := range []string{"x5c", "x5t", "x5t#S256", "x5u"} {
		delete(members, name)
	}
	for _, name := range []string{"n", "e", "x", "y"} {
		if number, ok := members[name].(string); ok {
			members[name] = toBase64URL.Replace(number)
		}
	}
	text, err := json.Marshal(members)
	if err == nil {
		err = key.UnmarshalJSON(text)
	}
	if err == nil && !key.IsPublic() {
		err = errors.New("it is not a public key")
	}
	return key, err
}
