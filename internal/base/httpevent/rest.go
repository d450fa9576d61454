package httpevent

import (
	"slices"
	"strings"
	"time"

	"github.com/rubato-faas/rubato/internal/base/httptext"
)

// TimeLayout is how events of both formats write a time, in UTC.
const TimeLayout = "02/Jan/2006:15:04:05 -0700"

// Request is an HTTP request to a function.
type Request struct {
	ID, Function     string
	Method, Protocol string
	Path, Query      string // with percent-encoding
	SourceIP         string
	// Header has canonical names, and includes Host.
	Header map[string][]string
	// Spellings is api.Extras.EventHeaders.
	Spellings []string
	// Body is nil, a string, or bytes, which become Base64.
	Body  any
	Time  time.Time
	Route Route
}

// REST returns the request in payload format 1.0, as a value for JSON. What it lacks is null, as on AWS.
func (r *Request) REST() any {
	resource, parameters := r.Route.Pattern, r.Route.Parameters
	if resource == "" { // as if the API had the resources of a proxy
		if resource = "/"; r.Path != "/" {
			resource, parameters = "/{proxy+}", map[string]string{"proxy": r.Path[1:]}
		}
	}
	header, query := map[string][]string{}, httptext.QueryValues(r.Query)
	for name, values := range r.Header {
		name = r.spell(name)
		for _, value := range values {
			header[name] = append(header[name], httptext.UTF8(value))
		}
	}
	identity := map[string]any{
		"sourceIp": r.SourceIP, "userAgent": nil, "user": nil, "userArn": nil, "caller": nil, "accountId": nil,
		"accessKey": nil, "principalOrgId": nil, "cognitoIdentityId": nil, "cognitoIdentityPoolId": nil,
		"cognitoAuthenticationType": nil, "cognitoAuthenticationProvider": nil,
	}
	single := last(header)
	if agent, ok := single[r.spell("User-Agent")]; ok {
		identity["userAgent"] = agent
	}
	host := single[r.spell("Host")]
	prefix, _, _ := strings.Cut(host, ".")
	_, encoded := r.Body.([]byte)
	return map[string]any{
		"httpMethod": r.Method, "path": r.Path, "resource": resource, "pathParameters": parameters,
		"headers": single, "multiValueHeaders": header,
		"queryStringParameters": last(query), "multiValueQueryStringParameters": query,
		"stageVariables": nil, "body": r.Body, "isBase64Encoded": encoded,
		"requestContext": map[string]any{
			"accountId": "anonymous", "apiId": r.Function, "stage": Default, "identity": identity,
			"domainName": host, "domainPrefix": prefix, "protocol": r.Protocol, "httpMethod": r.Method,
			"path": r.Path, "resourcePath": resource, "resourceId": resource,
			"requestId": r.ID, "extendedRequestId": r.ID,
			"requestTime": r.Time.UTC().Format(TimeLayout), "requestTimeEpoch": r.Time.UnixMilli(),
		},
	}
}

// spell returns a canonical name as the function wants it. The caller's own spelling is lost when a request is parsed.
func (r *Request) spell(name string) string {
	for _, s := range r.Spellings {
		if strings.EqualFold(s, name) {
			return s
		}
	}
	if slices.Contains(r.Spellings, "*") {
		return strings.ToLower(name)
	}
	return name
}

// last returns the last value of each name, or nil for nil.
func last(all map[string][]string) map[string]string {
	if all == nil {
		return nil
	}
	out := make(map[string]string, len(all))
	for name, values := range all {
		out[name] = values[len(values)-1]
	}
	return out
}
