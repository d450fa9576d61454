package s3cache

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// maxTargetBytes limits the host and path of a cached object. S3's keys have up to 1024 bytes before they are escaped.
const maxTargetBytes = 4 << 10

// request is a function's request, and what the proxy understands of it.
type request struct {
	*http.Request
	body *requestBody
	// target is the Host and the path exactly as they were sent. Only an equal target opens an entry, so it does not
	// matter for safety whether the store finds the same bucket and key in it as the proxy.
	target string
	// key is the api.S3Key of the object. It is empty if the request names none, or names it ambiguously.
	key    string
	bucket string
	tenant string
	// operation has the sorted names of the query parameters that are not harmless, such as "partNumber&uploadId".
	operation string
	query     url.Values
	// plain is set if no header changes the meaning of the request in a way that the proxy does not know.
	plain bool
	// signed has the names of the signed headers. It is empty without Signature Version 4.
	signed []string
}

// rawPath returns the path as it was sent. EscapedPath alone would escape some characters again.
func rawPath(u *url.URL) string { return cmp.Or(u.RawPath, u.EscapedPath()) }

var bucketRE = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

// objectName finds the bucket and the key, given the host names of the store. Both are empty if stores disagree about
// the path: some read "+" as a space, or clean it like the path of a file.
func objectName(host, path string, names []string) (bucket, key string) {
	key, err := url.PathUnescape(strings.TrimPrefix(path, "/"))
	if err != nil || strings.ContainsAny(path, "+#") || len(host)+len(path) > maxTargetBytes {
		return "", ""
	}
	host = strings.TrimSuffix(strings.ToLower((&url.URL{Host: host}).Hostname()), ".")
	for _, name := range names {
		if label, ok := strings.CutSuffix(host, "."+name); ok && !slices.Contains(names, host) {
			bucket = label
		}
	}
	if bucket == "" {
		bucket, key, _ = strings.Cut(key, "/")
	}
	unclean := func(part string) bool { return part == "" || part == "." || part == ".." }
	if !bucketRE.MatchString(bucket) || key != "" && slices.ContainsFunc(strings.Split(key, "/"), unclean) {
		return "", ""
	}
	return bucket, key
}

// harmlessRE matches the headers and query parameters, in lower case, that change neither which object is meant nor its
// bytes. SDKs move headers into the query of presigned URLs.
var harmlessRE = regexp.MustCompile(`^(` +
	`x-id|awsaccesskeyid|signature|expires|content-type|if-match|x-request-id|x-amzn-trace-id|x-(b3|datadog)-.*|` +
	`x-amz-(algorithm|credential|date|expires|signedheaders|signature|security-token|s3session-token|` +
	`content-sha256|user-agent|api-version|request-payer|expected-bucket-owner|(sdk-)?checksum-.*|` +
	`decoded-content-length|trailer|meta-.*|acl|grant-.*|tagging|storage-class|object-lock-.*|mp-object-size|` +
	`website-redirect-location|server-side-encryption(-aws-kms-key-id|-context|-bucket-key-enabled)?))$`)

// parse fills in what the query and the headers say.
func (r *request) parse() {
	var err error
	r.query, err = url.ParseQuery(r.URL.RawQuery)
	r.plain = err == nil
	var others []string
	harmless := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(r.query)) {
		lower := strings.ToLower(name)
		if _, twice := harmless[lower]; twice || len(r.query[name]) > 1 {
			r.plain = false
		}
		if harmlessRE.MatchString(lower) && lower != "if-match" {
			harmless[lower] = r.query.Get(name)
		} else {
			others = append(others, name)
		}
	}
	r.operation = strings.Join(others, "&")
	for name, values := range r.Header {
		r.plain = r.plain && r.knows(strings.ToLower(name), values)
	}
	r.plain = r.parseSignature(harmless) && r.plain
}

// knows reports whether a header is understood. Extensions of S3 and of reverse proxies begin with "x-".
func (r *request) knows(name string, values []string) bool {
	switch name {
	case "authorization", "range", "if-match", "x-amz-content-sha256", "x-amz-decoded-content-length":
		return len(values) == 1 && values[0] != ""
	case "content-encoding":
		return len(values) == 1 && values[0] == "aws-chunked" && r.chunked()
	case "if-none-match":
		return r.Method == http.MethodPut || r.Method == http.MethodPost
	case "x-amz-te": // of the AWS SDK for Java 2, until 2.29
		return len(values) == 1 && values[0] == "append-md5" && r.Method == http.MethodGet
	case "content-range", "forwarded":
		return false
	}
	return !strings.HasPrefix(name, "x-") && !strings.HasPrefix(name, "if-") || harmlessRE.MatchString(name)
}

// chunked reports whether the body is in the aws-chunked encoding.
func (r *request) chunked() bool {
	return strings.HasPrefix(r.Header.Get("X-Amz-Content-Sha256"), "STREAMING-")
}

var (
	version4RE = regexp.MustCompile(`^AWS4-HMAC-SHA256 Credential=[^, ]+, ?SignedHeaders=([^, ]+), ?Signature=\w+$`)
	version2RE = regexp.MustCompile(`^AWS [^:, ]+:[\w+/=]+$`)
	signedRE   = regexp.MustCompile(`^[a-z0-9_.;-]+$`)
)

// parseSignature reports whether it is certain which headers are signed. Version 2 signs neither Range nor conditions.
func (r *request) parseSignature(query map[string]string) bool {
	names, presigned := query["x-amz-signedheaders"]
	auth := r.Header.Get("Authorization")
	switch m := version4RE.FindStringSubmatch(auth); {
	case presigned && auth == "":
	case presigned:
		return false
	case m != nil:
		names = m[1]
	default:
		return auth == "" || version2RE.MatchString(auth)
	}
	r.signed = strings.Split(names, ";")
	return signedRE.MatchString(names)
}

func (r *request) signs(header string) bool { return slices.Contains(r.signed, header) }
