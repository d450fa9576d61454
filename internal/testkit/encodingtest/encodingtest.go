// Package encodingtest has an origin and visitors for tests of HTTP compression. It is safe for concurrent use.
package encodingtest

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// Page is what an origin sends.
const Page = "<p>a page of the origin</p>"

var (
	// Encodings are those that an origin can prefer.
	Encodings = []string{"identity", "gzip", "deflate", "br", "zstd"}
	// Visitors are the values of Accept-Encoding that reach a proxy.
	Visitors = []string{"", "identity", "gzip", "deflate", "br", "zstd", "gzip;q=0, br", "gzip, deflate, br, zstd"}
)

// brotliPage is Page in one uncompressed block, and an empty last one.
var brotliPage = append([]byte{byte((len(Page) - 1) & 0xf << 4), byte(len(Page)-1) >> 4, 0x10}, Page+"\x03"...)

func accepts(header, encoding string) bool {
	return strings.Contains(header, encoding) && !strings.Contains(header, encoding+";q=0")
}

// Origin returns the URL of a server that sends Page, in its preferred encoding if the request accepts that.
func Origin(t testing.TB, preferred string) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		if preferred == "identity" || !accepts(r.Header.Get("Accept-Encoding"), preferred) {
			_, _ = io.WriteString(w, Page)
			return
		}
		w.Header().Set("Content-Encoding", preferred)
		var encoder io.WriteCloser
		switch preferred {
		case "gzip":
			encoder = gzip.NewWriter(w)
		case "deflate":
			encoder = zlib.NewWriter(w)
		case "zstd":
			encoder, _ = zstd.NewWriter(w) // only an option can fail
		default:
			_, _ = w.Write(brotliPage)
			return
		}
		_, _ = io.WriteString(encoder, Page)
		_ = encoder.Close()
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// Read returns the body of a response as a visitor with this Accept-Encoding sees it. Node.js decodes it.
func Read(t testing.TB, r *http.Response, accepted string) string {
	t.Helper()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	encoding := r.Header.Get("Content-Encoding")
	if encoding == "" {
		return string(body)
	}
	if !accepts(accepted, encoding) {
		return "a body in " + encoding
	}
	decoder := map[string]string{
		"gzip": "gunzip", "deflate": "inflate", "br": "brotliDecompress", "zstd": "zstdDecompress",
	}
	node := exec.CommandContext(t.Context(), "node", "-e", "process.stdout.write(zlib."+decoder[encoding]+
		"Sync(fs.readFileSync(0)))")
	node.Stdin = bytes.NewReader(body)
	page, _ := node.CombinedOutput() // an error differs from the page
	return string(page)
}
