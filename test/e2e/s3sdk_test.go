//go:build compat

package e2e

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// fields are the parameters or the result of an operation, by their names in AWS' API.
type fields = map[string]any

// s3Request is the event of the functions in testdata/s3. They return what their SDK returns, with the body's SHA-256
// as Body. For an error of the store, they return its Status and Code.
type s3Request struct {
	Endpoint string
	KeyID    s3Key
	Secret   string
	// Op is an operation of the API, or one of these:
	//
	//	Upload     the SDK's own upload in parallel parts of 5 MiB
	//	Download   a download in parallel ranges of 1 MiB
	//	Presigned  a PUT of Content, or else a GET, with a presigned URL and a plain HTTP client
	Op      string
	Params  fields
	Content *content `json:",omitempty"`
}

// content is a body that may be larger than an event: Size bytes of the repeated Pattern.
type content struct {
	Pattern string
	Size    int
}

// newContent returns a unique body. The pattern's length is prime, so bytes from a wrong block or part differ.
func newContent(size int) *content {
	var pattern string
	for len(pattern) < 1009 {
		pattern += rand.Text()
	}
	return &content{pattern[:1009], size}
}

func (c *content) bytes() []byte {
	return bytes.Repeat([]byte(c.Pattern), c.Size/len(c.Pattern)+1)[:c.Size]
}

func bodyOf(data []byte) fields { return fields{"Body": api.SHA256(data)} }

// sdkPackage returns the package of an SDK's function. It has the stores' certificate as ca.pem.
func sdkPackage(t *testing.T, sdk, certs string) string {
	t.Helper()
	dir := t.TempDir()
	script := `cp -r "$2/$1/." "testdata/s3/$1/." "$3"`
	if sdk == "go" {
		script = `CGO_ENABLED=0 go build -C testdata/s3/go -ldflags "-s -w" -o "$3/bootstrap"`
	}
	shell(t, script+`; cp "$4" "$3/ca.pem"`, sdk, s3Software(t), dir, filepath.Join(certs, "public.crt"))
	return dir
}

// sdkFunction is a deployed function of testdata/s3.
type sdkFunction struct {
	client *client.Client
	name   string
}

func deploySDK(t *testing.T, gateway, tenant, name, dir string, flags ...string) sdkFunction {
	t.Helper()
	rubato(t, gateway, append([]string{
		"deploy", name, dir, "--tenant", tenant, "--memory", "384", "--env", "AWS_EC2_METADATA_DISABLED=true",
	}, flags...)...)
	return sdkFunction{connect(t, tenant, gateway), name}
}

func (f sdkFunction) call(t *testing.T, r s3Request) (out fields, use api.S3Use, err error) {
	payload, err := json.Marshal(r)
	if err != nil {
		return nil, use, err
	}
	result, err := f.client.Invoke(t.Context(), client.Invocation{Function: f.name, Payload: payload})
	if err != nil {
		return nil, use, err
	}
	if header := result.Header.Get("X-S3-Cache"); header != "" {
		const format = "hits=%d, misses=%d, saved-bytes=%d, downloaded-bytes=%d"
		_, err := fmt.Sscanf(header, format, &use.Hits, &use.Misses, &use.SavedBytes, &use.DownloadedBytes)
		if err != nil {
			return nil, use, err
		}
	}
	err = json.Unmarshal(result.Body, &out)
	maps.DeleteFunc(out, func(_ string, value any) bool { return value == nil })
	return out, use, err
}

// comparison has one SDK's function for one store twice: with direct access, and behind the proxy.
type comparison struct {
	*testing.T
	store           s3Store
	direct, proxied sdkFunction
	// stranger is like proxied, but of another tenant.
	stranger    sdkFunction
	bucket, key string
	signer      s3Key
	secret      string // empty: that of signer
}

// at returns the comparison for another object, and as for another access key.
func (c comparison) at(key string) comparison { c.key = key; return c }
func (c comparison) as(key s3Key) comparison  { c.signer = key; return c }

func (c comparison) request(op string, params fields, body *content) s3Request {
	r := s3Request{c.store.url, c.signer, c.secret, op, fields{"Bucket": c.bucket, "Key": c.key}, body}
	if maps.Copy(r.Params, params); c.key == "" {
		delete(r.Params, "Key")
	}
	if r.Secret == "" {
		r.Secret = c.signer.secret()
	}
	return r
}

func (c comparison) call(f sdkFunction, op string, params fields, body *content) (fields, api.S3Use) {
	c.Helper()
	out, use, err := f.call(c.T, c.request(op, params, body))
	// MinIO rarely resets a connection, and the SDKs' own retries are off. The proxy turns that into a 503.
	if out["Code"] == "ServiceUnavailable" || err != nil && f == c.direct {
		c.Logf("%s: retrying %s %q after %v, %v", f.name, op, c.key, out["Code"], err)
		out, use, err = f.call(c.T, c.request(op, params, body))
	}
	if err != nil {
		c.Fatalf("%s: %s %q %v: %v", f.name, op, c.key, params, err)
	}
	return out, use
}

// outside runs an operation that the proxy does not see. It must succeed.
func (c comparison) outside(op string, params fields, body *content) fields {
	c.Helper()
	out, _ := c.call(c.direct, op, params, body)
	if out["Status"] != nil {
		c.Fatalf("%s %q %v: %v", op, c.key, params, out)
	}
	return out
}

// await polls the store directly until a GetObject has this error status, or nil.
func (c comparison) await(status any) {
	c.Helper()
	polltest.NoError(c.T, fmt.Sprint("status ", status, " for ", c.signer), func() error {
		if out, _ := c.call(c.direct, "GetObject", nil, nil); fmt.Sprint(out["Status"]) != fmt.Sprint(status) {
			return fmt.Errorf("the result is %v", out)
		}
		return nil
	})
}

// write runs an operation through the proxy, and directly on a twin of the object. Both must have the same result,
// with these fields.
func (c comparison) write(op string, params fields, body *content, want fields) {
	c.Helper()
	got, _ := c.call(c.proxied, op, params, body)
	direct, _ := c.at("twin/"+c.key).call(c.direct, op, params, body)
	delete(got, "CopyObjectResult") // it has the time
	delete(direct, "CopyObjectResult")
	c.compare(fmt.Sprintf("%s %q %v", op, c.key, params), got, direct, want)
}

// cacheUse is what a read must do with the cache.
type cacheUse int

const (
	miss     cacheUse = iota // it takes nothing from it
	hit                      // it downloads at most a short last range
	whatever                 // only the result counts
)

// read runs an operation through the proxy, and directly. Both must have the same result, with these fields.
func (c comparison) read(cache cacheUse, op string, params, want fields) fields {
	c.Helper()
	got, use := c.call(c.proxied, op, params, nil)
	direct, _ := c.call(c.direct, op, params, nil)
	what := fmt.Sprintf("%s %q %v", op, c.key, params)
	if cache == hit && (use.Hits == 0 || use.DownloadedBytes >= api.LocalityBytes) ||
		cache == miss && use.SavedBytes > 0 {
		c.Errorf("%s: want a %s, got %+v", what, []string{"miss", "hit"}[cache], use)
	}
	if use.Hits > 0 { // the one difference, which the guide names: a hit may lack the store's checksum
		maps.DeleteFunc(direct, func(name string, _ any) bool {
			return strings.HasPrefix(name, "Checksum") && (got[name] == nil || got[name] == "")
		})
		maps.DeleteFunc(got, func(name string, value any) bool {
			return strings.HasPrefix(name, "Checksum") && value == ""
		})
	}
	c.compare(what, got, direct, want)
	return got
}

// get reads the whole object, which must have this content.
func (c comparison) get(cache cacheUse, want *content) fields {
	c.Helper()
	return c.read(cache, "GetObject", nil, bodyOf(want.bytes()))
}

// getRange reads the bytes from start to before end.
func (c comparison) getRange(cache cacheUse, of *content, start, end int) fields {
	c.Helper()
	params := fields{"Range": fmt.Sprintf("bytes=%d-%d", start, end-1)}
	return c.read(cache, "GetObject", params, bodyOf(of.bytes()[start:min(end, of.Size)]))
}

// fails checks that every kind of read gets this status, and nothing from the cache.
func (c comparison) fails(status int) {
	c.Helper()
	want := fields{"Status": status}
	for _, op := range []string{"GetObject", "HeadObject", "Download", "Presigned"} {
		c.read(miss, op, nil, want)
	}
	c.read(miss, "GetObject", fields{"Range": "bytes=5-99999"}, want)
}

// compare reports differences between two results. A wanted Status of nil, the default, stands for success.
func (c comparison) compare(what string, got, direct, want fields) {
	c.Helper()
	if !reflect.DeepEqual(got, direct) {
		c.Errorf("%s:\nproxied %v\ndirect  %v", what, got, direct)
	}
	all := fields{"Status": nil}
	maps.Copy(all, want)
	for name, value := range all {
		if fmt.Sprint(got[name]) != fmt.Sprint(value) {
			c.Errorf("%s: want %s %v, got %v", what, name, value, got)
		}
	}
}
