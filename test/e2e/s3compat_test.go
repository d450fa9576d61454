//go:build compat

package e2e

import (
	"fmt"
	"slices"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/polltest"
)

// cacheable is a small size that nodes cache.
const cacheable = 300_001

// Functions get the same results from a real store with and without the proxy, and repeated reads are hits.
func TestCompatS3SDKs(t *testing.T) {
	certs := loopbackCertificate(t)
	seaweed, seaweedTLS := startSeaweedFS(t, certs)
	stores := []s3Store{startMinIO(t, "minio", ""), startMinIO(t, "minio-tls", certs), seaweed, seaweedTLS}
	flags := []string{"--nodes", "1", "--memory-mb", "8192"}
	for i, s := range stores {
		flags = append(flags, "--s3", s.name+"="+s.url+[]string{"", ",ca-file=" + certs + "/public.crt"}[i%2])
	}
	gateway, _ := up(t, flags...)
	for _, sdk := range []string{"python", "nodejs", "go"} {
		t.Run(sdk, func(t *testing.T) {
			t.Parallel()
			dir := sdkPackage(t, sdk, certs)
			// Only on the node's network does a function reach loopback without the proxy.
			direct := deploySDK(t, gateway, "default", sdk, dir, "--network", "host",
				"--env", "AWS_CA_BUNDLE=/var/task/ca.pem", "--env", "SSL_CERT_FILE=/var/task/ca.pem",
				"--env", "NODE_EXTRA_CA_CERTS=/var/task/ca.pem",
				"--env", "GODEBUG=http2client=0") // over HTTP/2, the SDK fails on SeaweedFS' 304
			for _, store := range stores {
				t.Run(store.name, func(t *testing.T) {
					name := sdk + "-" + store.name
					c := comparison{T: t, store: store, bucket: name, signer: s3Root, direct: direct}
					c.proxied = deploySDK(t, gateway, "default", name, dir, "--s3", store.name)
					c.stranger = deploySDK(t, gateway, "stranger", name, dir, "--s3", store.name)
					c.runAll()
				})
			}
		})
	}
}

func (c comparison) runAll() {
	polltest.NoError(c.T, "a bucket", func() error {
		out, _, err := c.direct.call(c.T, c.request("CreateBucket", nil, nil))
		if err == nil && out["Status"] != nil {
			err = fmt.Errorf("the result is %v", out)
		}
		return err
	})
	for _, s := range []struct {
		name string
		run  func(comparison)
	}{
		{"objects", wholeObjects}, {"ranges", ranges}, {"uploads", uploads}, {"multipart", multipart},
		{"presigned", presigned}, {"names", oddNames}, {"conditions", conditions}, {"overwrites", overwrites},
		{"deletions", deletions}, {"access", accessKeys}, {"tenants", tenants},
	} {
		c.Run(s.name, func(t *testing.T) {
			c := c.at(s.name)
			c.T = t
			s.run(c)
		})
	}
}

// cached stores an object from outside, and reads it into the cache.
func (c comparison) cached() *content {
	c.Helper()
	body := newContent(cacheable)
	c.outside("PutObject", nil, body)
	c.get(miss, body)
	return body
}

func wholeObjects(c comparison) {
	body := newContent(cacheable)
	c.outside("PutObject", fields{
		"ContentType": "image/png", "CacheControl": "max-age=60", "ContentDisposition": `attachment; filename="a.png"`,
		"ContentLanguage": "de", "Metadata": fields{"owner": "ada"},
	}, body)
	c.get(miss, body)
	c.get(hit, body)
	c.read(hit, "GetObject", nil, fields{"ContentType": "image/png", "ContentLength": float64(cacheable)})
	c.read(miss, "HeadObject", nil, fields{"ContentType": "image/png"})
	c.read(whatever, "GetObject", fields{"ResponseContentType": "text/html"}, fields{"ContentType": "text/html"})
	c.read(miss, "GetObjectTagging", nil, nil)
	c.at("").read(miss, "ListObjectsV2", fields{"Prefix": c.key}, fields{"KeyCount": 1})
	c.at("missing").fails(404)
	for _, size := range []int{0, 1} {
		small := newContent(size)
		c.write("PutObject", nil, small, nil)
		c.get(miss, small)
	}
}

func ranges(c comparison) {
	const size = 3<<20 + 17
	body := newContent(size)
	c.outside("PutObject", fields{"ContentType": "video/mp4", "Metadata": fields{"owner": "ada"}}, body)
	c.getRange(miss, body, 100_000, 900_000)
	c.getRange(hit, body, 100_000, 900_000)
	c.getRange(whatever, body, 400_001, 400_002)
	c.getRange(whatever, body, 800_000, 1_300_000)
	c.read(whatever, "Download", nil, bodyOf(body.bytes()))
	c.read(hit, "Download", nil, bodyOf(body.bytes()))
	c.get(hit, body)
	c.getRange(whatever, body, size-10, size+1000)
	c.read(whatever, "GetObject", fields{"Range": "bytes=-500"}, bodyOf(body.bytes()[size-500:]))
	c.read(hit, "GetObject", fields{"Range": "bytes=2000000-"}, bodyOf(body.bytes()[2000000:]))
	c.read(miss, "GetObject", fields{"Range": fmt.Sprintf("bytes=%d-", size)}, fields{"Status": 416})
}

func uploads(c comparison) {
	body := newContent(cacheable)
	c.write("PutObject", fields{"ContentType": "text/csv", "Metadata": fields{"owner": "ada"}}, body, nil)
	c.get(hit, body)
	c.getRange(whatever, body, 70_000, 200_000)
	c.getRange(hit, body, 1, 290_000)
	c.write("PutObject", fields{"IfNoneMatch": "*"}, newContent(cacheable), fields{"Status": 412})
	c.get(whatever, body)
}

func multipart(c comparison) {
	body := newContent(5<<20 + cacheable)
	c.write("Upload", nil, body, nil)
	c.read(hit, "Download", nil, bodyOf(body.bytes()))
	c.get(hit, body)
	c.read(miss, "GetObject", fields{"PartNumber": 2}, bodyOf(body.bytes()[5<<20:]))

	// An upload in progress changes nothing, and only the listed parts count.
	created, _ := c.call(c.proxied, "CreateMultipartUpload", nil, nil)
	parts, etags := []*content{newContent(cacheable), newContent(cacheable)}, []any{}
	for i, part := range parts {
		out, _ := c.call(c.proxied, "UploadPart", fields{"UploadId": created["UploadId"], "PartNumber": i + 1}, part)
		etags = append(etags, out["ETag"])
	}
	c.get(whatever, body)
	c.call(c.proxied, "CompleteMultipartUpload", fields{
		"UploadId":        created["UploadId"],
		"MultipartUpload": fields{"Parts": []fields{{"PartNumber": 2, "ETag": etags[1]}}},
	}, nil)
	c.get(hit, parts[1])
}

func presigned(c comparison) {
	body := c.cached()
	c.read(hit, "Presigned", nil, bodyOf(body.bytes()))
	body = newContent(cacheable)
	c.write("Presigned", nil, body, nil)
	c.read(hit, "Presigned", nil, bodyOf(body.bytes()))
	c.get(hit, body)
}

// oddNames has keys that look alike when they are encoded or decoded once too often.
func oddNames(c comparison) {
	keys := []string{"a b", "a+b", "a%20b", "a/b", "a%2Fb", "A B", "größe/日本語 🙂", `?x=1&y#z;'"<>=,@$`}
	var bodies []*content
	for _, key := range keys {
		bodies = append(bodies, newContent(cacheable))
		c.at("names/"+key).write("PutObject", nil, bodies[len(bodies)-1], nil)
	}
	for i, key := range slices.Backward(keys) {
		c.at("names/"+key).get(hit, bodies[i])
	}
}

func conditions(c comparison) {
	body := c.cached()
	etag, whole := c.get(hit, body)["ETag"], bodyOf(body.bytes())
	const other, past, future = `"0123456789abcdef0123456789abcdef"`, "2001-01-01T00:00:00Z", "2101-01-01T00:00:00Z"
	c.read(hit, "GetObject", fields{"IfMatch": etag}, whole)
	c.read(miss, "GetObject", fields{"IfMatch": other}, fields{"Status": 412})
	c.read(miss, "GetObject", fields{"IfMatch": other, "Range": "bytes=0-99"}, fields{"Status": 412})
	c.read(miss, "GetObject", fields{"IfNoneMatch": etag}, fields{"Status": 304})
	c.read(whatever, "GetObject", fields{"IfNoneMatch": other}, whole)
	c.read(miss, "GetObject", fields{"IfModifiedSince": future}, fields{"Status": 304})
	c.read(miss, "GetObject", fields{"IfUnmodifiedSince": past}, fields{"Status": 412})
}

func overwrites(c comparison) {
	c.cached()
	body := newContent(cacheable)
	c.write("PutObject", nil, body, nil)
	c.get(hit, body)

	body = newContent(cacheable)
	c.outside("PutObject", nil, body)
	c.get(miss, body)
	c.getRange(hit, body, 0, 280_000)
	body = newContent(cacheable)
	c.outside("PutObject", nil, body)
	c.getRange(miss, body, 0, 280_000)
	c.get(whatever, body)

	// These keep the ETag. They come within a second, so Last-Modified seldom changes either.
	for _, contentType := range []string{"text/plain", "text/csv"} {
		c.outside("PutObject", fields{"ContentType": contentType, "Metadata": fields{"type": contentType}}, body)
		c.getRange(whatever, body, 0, 280_000)
		c.read(whatever, "GetObject", nil, fields{"ContentType": contentType})
	}

	body = c.at("overwrites-source").cached()
	c.write("CopyObject", fields{"CopySource": c.bucket + "/overwrites-source"}, nil, nil)
	c.get(whatever, body)
}

func deletions(c comparison) {
	c.cached()
	c.outside("DeleteObject", nil, nil)
	c.read(miss, "GetObject", fields{"Range": "bytes=0-99"}, fields{"Code": "NoSuchKey", "Status": 404})
	c.cached()
	c.outside("DeleteObject", nil, nil)
	c.fails(404)
	c.cached()
	c.write("DeleteObject", nil, nil, nil)
	c.fails(404)
}

func accessKeys(c comparison) {
	reader, writer := c.as(s3Key("r-"+c.bucket)), c.as(s3Key("w-"+c.bucket))
	c.store.grant(c.T, writer.signer, false)
	c.store.grant(c.T, reader.signer, true)
	body := c.cached()
	reader.await(nil)

	wrongSecret := c
	wrongSecret.secret = "wrong-secret"
	for _, denied := range []comparison{wrongSecret, c.as("unknown"), writer} {
		c.get(hit, body)
		denied.fails(403)
	}
	wrongSecret.write("Presigned", nil, newContent(1000), fields{"Status": 403})
	c.get(whatever, body)

	// What a key has uploaded is in the cache, but that does not let it read.
	body = newContent(cacheable)
	writer.write("PutObject", nil, body, nil)
	writer.fails(403)

	reader.get(hit, body)
	reader.getRange(hit, body, 5, 280_000)
	c.store.revoke(c.T, reader.signer)
	reader.await(403)
	reader.read(miss, "GetObject", fields{"Range": "bytes=5-99999"}, fields{"Status": 403})
	reader.fails(403)
	c.get(hit, body)
}

// tenants share no entry, even if they have the same access key.
func tenants(c comparison) {
	body := c.cached()
	other := c
	other.proxied = c.stranger
	other.get(miss, body)
	other.get(hit, body)
	body = newContent(cacheable)
	other.write("PutObject", nil, body, nil)
	c.get(miss, body)
}
