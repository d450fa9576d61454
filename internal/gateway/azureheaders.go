package gateway

import (
	"net/http"
	"regexp"
	"strings"
)

// On Azure, App Service tells a function in headers who has logged in, and visitors cannot set them. So they must not
// be able to here, whatever starts the function. Callers of a private function have a token, and may be a login proxy.

// azureIdentity matches the names of those headers. CGI and WSGI do not tell '_' from '-'.
var azureIdentity = regexp.MustCompile(`(?i)^x[-_]ms[-_](client[-_]principal|token[-_])`)

// dropAzureIdentity removes from h what a visitor claims about its login. It keeps what a trusted proxy sends.
func (v *urlRequest) dropAzureIdentity(h http.Header) {
	if v.trustedPeer || !v.fn.IsPublic() {
		return
	}
	for name := range h {
		if strings.HasPrefix(name, "X") && azureIdentity.MatchString(name) {
			delete(h, name)
		}
	}
}
