//go:build compat

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/rubato-faas/rubato/client"
	"github.com/rubato-faas/rubato/zonesched/record"
)

const readingFunction = `import boto3
s3 = boto3.client("s3")
def lambda_handler(event, context):
    return len(s3.get_object(Bucket=event["bucket"], Key=event["key"])["Body"].read())
`

// pacedBody is a response's body that arrives no faster than its limiter allows.
type pacedBody struct {
	io.ReadCloser
	limiter *rate.Limiter
}

func (b pacedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p[:min(len(p), b.limiter.Burst())])
	_ = b.limiter.WaitN(context.Background(), n) // it fails only beyond the burst
	return n, err
}

// shapedStore relays to a store at 100 Mbit/s, for each response or for all of them together.
func shapedStore(t *testing.T, store string, isShared bool, firstByte func() time.Duration) string {
	t.Helper()
	target, err := url.Parse(store)
	if err != nil {
		t.Fatal(err)
	}
	newLimiter := func() *rate.Limiter { return rate.NewLimiter(100e6/8, 128<<10) }
	shared := newLimiter()
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ModifyResponse = func(resp *http.Response) error {
		<-time.After(firstByte())
		limiter := shared
		if !isShared {
			limiter = newLimiter()
		}
		resp.Body = pacedBody{resp.Body, limiter}
		return nil
	}
	server := httptest.NewServer(proxy)
	t.Cleanup(server.Close)
	return server.URL
}

// Three stores lead to one MinIO. All are slow, but only at one do the downloads take bandwidth from each other.
func TestCompatS3OnlyACongestedStoreHasAPrice(t *testing.T) {
	minio, software, dir := startMinIO(t, "minio", ""), s3Software(t), t.TempDir()
	shell(t, `cd "$3"; export MC_CONFIG_DIR=$PWD/mc PATH=$2/env/bin:$PATH
		until mc alias set store "$1" root root-secret; do sleep 0.1; done
		mkdir data; for i in $(seq 64); do head -c $((500000 * (1 + i % 5))) /dev/urandom >data/$i; done
		mc mb store/data; mc cp -r data/ store/data; cp -r "$2/python" code`, minio.url, software, dir)
	code := filepath.Join(dir, "code")
	if err := os.WriteFile(filepath.Join(code, "app.py"), []byte(readingFunction), 0o600); err != nil {
		t.Fatal(err)
	}
	priceMs := map[string]float64{}
	for name, store := range map[string]string{
		"congested": shapedStore(t, minio.url, true, func() time.Duration { return 0 }),
		"distant":   shapedStore(t, minio.url, false, func() time.Duration { return 300 * time.Millisecond }),
		"uneven":    shapedStore(t, minio.url, false, func() time.Duration { return rand.N(600 * time.Millisecond) }),
	} {
		t.Run(name, func(t *testing.T) {
			gateway, _ := up(t, "--nodes", "4", "--s3", "store="+store)
			rubato(t, gateway, "deploy", "read", code, "--s3", "store", "--memory", "256", "--min-warm", "4",
				"--env", "AWS_ACCESS_KEY_ID="+string(s3Root), "--env", "AWS_SECRET_ACCESS_KEY="+s3Root.secret())
			priceMs[name] = meanStorePrice(t, gateway)
		})
	}
	t.Log("what a download costs others, in ms:", priceMs)
	if limit := priceMs["congested"] / 10; priceMs["distant"] >= limit || priceMs["uneven"] >= limit {
		t.Error("want a price only at the congested store")
	}
}

// meanStorePrice reads new objects: some one at a time, and then in rounds. After each round, a single call finds all
// links and cores idle, so what it would cost others is the store's price.
func meanStorePrice(t *testing.T, gateway string) (meanMs float64) {
	t.Helper()
	const alone, rounds, perRound = 8, 8, 6
	c, objects := connect(t, "default", gateway), 0
	read := func(concurrency int) {
		var calls errgroup.Group
		for range concurrency {
			objects++
			payload := fmt.Appendf(nil, `{"bucket": "data", "key": "%d"}`, objects)
			calls.Go(func() error {
				_, err := c.Invoke(t.Context(), client.Invocation{Function: "read", Payload: payload})
				return err
			})
		}
		if err := calls.Wait(); err != nil {
			t.Fatal(err)
		}
	}
	for range alone {
		read(1)
	}
	for range rounds {
		read(perRound)
		read(1)
		var d record.Decision
		if err := json.Unmarshal([]byte(rubato(t, gateway, "explain", "-o", "json")), &d); err != nil {
			t.Fatal(err)
		}
		meanMs += d.Candidates[d.Best].ContentionMs / rounds
	}
	return meanMs
}
