package gateway

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
)

// A JWT names a user, but it is refreshed, also between the attempts of one call. So the scope of an idempotency key
// has only its issuer and subject. The gateway cannot verify a function's JWT, and anybody can claim a subject. So the
// signature is part of the request: a retry with another token is rejected, and neither runs nor gets the result.

// jwtRE matches a JWT anywhere in a header, such as after "Bearer " or in a cookie. It captures claims and signature.
var jwtRE = regexp.MustCompile(`\be[wy][\w-]+=*\.(e[wy][\w-]+)=*\.([\w-]*)=*`)

// jwtHeaderRE matches names like X-Goog-IAP-JWT-Assertion.
var jwtHeaderRE = regexp.MustCompile(`(?i)(^|-)jwt(-|$)`)

// changingClaims differ between the tokens of one user.
var changingClaims = []string{"iat", "nbf", "exp", "jti", "nonce", "auth_time"}

// callerToken is a JWT in a request.
type callerToken struct {
	// user has the issuer and the subject. Without a subject, it has all claims that a refresh leaves as they are.
	user       string
	hasSubject bool
	signature  string
}

// parseCallerToken takes a match of jwtRE.
func parseCallerToken(jwt string) (token callerToken, ok bool) {
	parts := jwtRE.FindStringSubmatch(jwt)
	decoded, err := base64.RawURLEncoding.DecodeString(parts[1])
	var claims map[string]json.RawMessage
	if err != nil || json.Unmarshal(decoded, &claims) != nil {
		return callerToken{}, false
	}
	_, hasSubject := claims["sub"]
	maps.DeleteFunc(claims, func(name string, _ json.RawMessage) bool {
		if hasSubject {
			return name != "iss" && name != "sub"
		}
		return slices.Contains(changingClaims, name)
	})
	return callerToken{user: fmt.Sprintf("%q", claims), hasSubject: hasSubject, signature: parts[2]}, true
}

// extractTokens removes the JWTs from headers. It writes their users to who, and their signatures to what.
func extractTokens(who, what io.Writer, h http.Header, identifies func(name string) bool) {
	for _, name := range slices.Sorted(maps.Keys(h)) {
		isLogin := identifies(name) || jwtHeaderRE.MatchString(name)
		if !isLogin && volatileRE.MatchString(name) { // such as the signature of a webhook
			continue
		}
		for i, value := range h[name] {
			h[name][i] = jwtRE.ReplaceAllStringFunc(value, func(jwt string) string {
				token, ok := parseCallerToken(jwt)
				if !ok || !isLogin && !token.hasSubject { // such as a proof of possession, which is new for each attempt
					return jwt
				}
				fmt.Fprintf(who, "%q %q ", name, token.user)
				fmt.Fprintf(what, "%q ", token.signature)
				return ""
			})
		}
	}
}
