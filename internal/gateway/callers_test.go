package gateway

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
)

func TestHeadersThatTellWhoCalls(t *testing.T) {
	for want, names := range map[bool]string{
		true: `Authorization Proxy-Authorization X-Api-Key Api-Key Apikey X-Auth-Token X-Auth-Request-User
			X-Auth-Request-Email X-Auth-Request-Preferred-Username X-Auth-Request-Access-Token X-Forwarded-User
			X-Forwarded-Email X-Forwarded-Access-Token X-Forwarded-Client-Cert Remote-User X-Remote-User X-Webauth-User
			X-Authenticated-Userid X-Consumer-Id X-Consumer-Username X-Account-Id X-Customer-Id X-Session-Id X-Session-Token
			X-User-Id X-Userinfo X-Login X-Ssl-Client-Cert X-Ssl-Client-S-Dn X-Client-Dn X-Amzn-Oidc-Identity
			X-Amzn-Oidc-Accesstoken X-Amz-Security-Token X-Ms-Client-Principal X-Ms-Client-Principal-Id
			X-Ms-Token-Aad-Access-Token X-Goog-Authenticated-User-Email X-Goog-Api-Key Cf-Access-Client-Secret
			Cf-Access-Authenticated-User-Email Ocp-Apim-Subscription-Key X-Functions-Key X-Rapidapi-Key X-Vault-Token
			X-Gitlab-Token Private-Token X-Shopify-Access-Token X-Parse-Session-Token X-Client-Secret x-api-key`,
		false: `Idempotency-Key X-Affinity-Key Sec-Websocket-Key Sec-Fetch-User Sec-Ch-Ua User-Agent X-Amz-User-Agent
			X-Request-Id X-Correlation-Id X-Call-Id X-Amzn-Trace-Id X-Amz-Cf-Id X-Amz-Date X-Amz-Content-Sha256
			X-Amzn-Oidc-Data X-Cloud-Trace-Context Traceparent Tracestate Baggage X-B3-Traceid X-B3-Spanid B3 Uber-Trace-Id
			X-Datadog-Trace-Id Sentry-Trace Newrelic Stripe-Signature X-Hub-Signature-256 X-Github-Delivery
			X-Slack-Signature X-Slack-Request-Timestamp X-Shopify-Hmac-Sha256 X-Twilio-Signature
			Paypal-Transmission-Id Paypal-Transmission-Time Paypal-Transmission-Sig Webhook-Id Webhook-Timestamp
			Webhook-Signature Svix-Id Svix-Timestamp Svix-Signature X-Auth-Timestamp X-Auth-Nonce X-Auth-Signature
			X-Csrf-Token X-Xsrf-Token X-Recaptcha-Token X-Captcha-Token X-Goog-Iap-Jwt-Assertion
			Cf-Access-Jwt-Assertion Cf-Ray Cf-Connecting-Ip X-Forwarded-For X-Forwarded-Proto X-Forwarded-Port X-Real-Ip
			X-Envoy-Attempt-Count X-Envoy-Expected-Rq-Timeout-Ms Amz-Sdk-Invocation-Id Amz-Sdk-Request X-Retry-Count
			X-Stainless-Retry-Count X-Request-Start X-Queue-Start X-Start-Time X-Deadline-Ms Date Age Via Forwarded Accept
			Content-Length Content-Type Content-Digest Digest Dpop If-None-Match Connection Priority Cache-Control
			Ce-Id Ce-Source Ce-Time Ce-Type`,
	} {
		for name := range strings.FieldsSeq(names) {
			if identifiesCaller(name) != want {
				t.Errorf("%s tells who calls: %v, want %v", name, !want, want)
			}
		}
	}
}

// Callers with other headers that tell who they are have other keys, at both addresses of a public function. All other
// headers may differ between the tries of one call.
func TestCallersDoNotShareKeys(t *testing.T) {
	d := newFixture(t, "on")
	d.publish(api.HTTP{CallerHeaders: []string{"x-shop", "Cookie"}})
	key := func(path string, headers ...string) string {
		t.Helper()
		r := httptest.NewRequest(http.MethodPost, path+"open.acme", strings.NewReader("pay"))
		for _, h := range append(headers, "Idempotency-Key: k") {
			k, v, _ := strings.Cut(h, ": ")
			r.Header.Add(k, v)
		}
		w := httptest.NewRecorder()
		d.h.ServeHTTP(w, r)
		if inv := d.z.Accepted[w.Header().Get("X-Request-Id")]; inv != nil {
			return inv.IdemKey
		}
		d.want(w, 200, "")
		inv, _ := d.last()
		return inv.IdemKey
	}
	for _, path := range []string{"/function/", "/async-function/"} {
		seen := map[string]string{}
		for _, who := range []string{
			"", "X-Api-Key: a", "X-Api-Key: b", "X-User: a", "X-Api-Key: a|X-User: a", "X-Api-Key: a|X-Api-Key: b",
			"X-Api-Key: b|X-Api-Key: a", "X-Shop: a", "X-Shop: b", "Cookie: a", "Authorization: Basic eA==",
			`X-Api-Key: a" "b`, "X-Api-Key: a, b",
		} {
			headers := strings.FieldsFunc(who, func(r rune) bool { return r == '|' })
			k := key(path, headers...)
			if other, ok := seen[k]; ok {
				t.Errorf("%s: callers with %q and with %q share a key", path, who, other)
			}
			seen[k] = who
			again := append(headers, "X-Request-Id: 2", "Stripe-Signature: t=2", "Traceparent: 2", "X-Auth-Timestamp: 2")
			if key(path, again...) != k {
				t.Errorf("%s: the second try of a caller with %q is another call", path, who)
			}
		}
	}
	if key("/function/", "X-User: a", "X-Api-Key: b") != key("/function/", "X-Api-Key: b", "X-User: a") {
		t.Error("the order of headers counts")
	}
}

// An alias can move from one version to another without changing the keys, if the new one names more headers.
func TestCallerHeadersOfAliases(t *testing.T) {
	d := newFixture(t, "on")
	d.publish(api.HTTP{})
	plain := d.z.Deployed["acme/open"]
	named := plain
	named.Version, named.HTTP = 2, &api.HTTP{Public: true, CallerHeaders: []string{"X-Shop"}}
	seen := map[string]bool{}
	for _, a := range []api.Alias{
		{Name: "live", Version: 1, Other: 2, OtherPermille: 1}, {Name: "live", Version: 2, Other: 1, OtherPermille: 1},
		{Name: "live", Version: 2},
	} {
		d.z.Versions = map[string]api.Published{"acme/open": {
			Versions: []api.Function{plain, named}, Aliases: []api.Alias{a},
		}}
		for _, shop := range []string{"a", "b"} {
			d.want(d.do("POST", "/function/open:live.acme", "", "pay", "Idempotency-Key: k", "X-Shop: "+shop), 200, "")
			inv, _ := d.last()
			seen[inv.IdemKey] = true
		}
	}
	if len(seen) != 2 {
		t.Errorf("two callers have %d keys", len(seen))
	}
}

// Gateways of the last release make these keys, too, so tries of one call may go to gateways of both releases.
func TestKeysOfTheLastRelease(t *testing.T) {
	d := newFixture(t, "on")
	d.publish(api.HTTP{})
	for _, c := range []struct {
		token   string
		headers []string
		want    string
	}{
		{"", nil, "http-7e1c15d82cfcb19da7fddbc1c6493c74652522ca13ca4f97cfe54353ebefef08"},
		{"", []string{"Cookie: a=1", "Authorization: Basic eA==", "X-Request-Id: 1"},
			"http-ace024610e424d745833b21ff78526b2d5e7a6eb6e7b8cb40359ef0282275256"},
		{acmeToken, []string{"Cookie: a=1"}, "http-6c17c464b930e14d268e3acc8e2e9fec8a828558dc517119acf89b2458b6cb83"},
	} {
		d.want(d.do("POST", "/function/open.acme", c.token, "pay", append(c.headers, "Idempotency-Key: k")...), 200, "")
		if inv, _ := d.last(); inv.IdemKey != c.want {
			t.Errorf("%q: key %s, want %s", c.headers, inv.IdemKey, c.want)
		}
	}
}
