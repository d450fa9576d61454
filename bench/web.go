package bench

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"time"

	"github.com/rubato-faas/rubato/examples/functions"
)

// invokeWeb measures what a call adds to a request to a web server. It alternates between requests through the gateway
// and to the same server outside of a cluster, because the speed of the machine changes.
func invokeWeb(ctx context.Context, dir string, o InvokeOptions) (r *Report, err error) {
	direct, stop, err := serveDirectly(ctx)
	if err != nil {
		return nil, fmt.Errorf("bench invoke: %w", err)
	}
	defer func() { err = errors.Join(err, stop()) }()
	cl, err := o.up(ctx, dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, cl.Down()) }()
	hc := &http.Client{Transport: &http.Transport{DisableCompression: true}}
	defer hc.CloseIdleConnections()
	gateway, script := cl.Door("core"), functions.WebScript()
	sum := sha256.Sum256(script)
	digest := hex.EncodeToString(sum[:])
	err = Request(ctx, hc, http.MethodPut, gateway+"/v1/artifacts/"+digest, "", script, nil)
	if err == nil {
		err = Request(ctx, hc, http.MethodPut, gateway+"/v1/functions/web", "",
			[]byte(`{"runtime":"process","artifact":"`+digest+`","web":{}}`), nil)
	}
	if err != nil {
		return nil, err
	}
	var times [2][]float64
	for n := range o.Calls + 200 {
		for i, url := range []string{direct, gateway + "/function/web/"} {
			t := time.Now()
			if err := get(ctx, hc, url); err != nil {
				return nil, fmt.Errorf("bench invoke: %w", err)
			}
			if n >= 200 { // until then, sandboxes start and the model learns
				times[i] = append(times[i], msSince(t))
			}
		}
	}
	r = &Report{Bench: "invoke", Env: Environment()}
	r.Add("web.direct_p50_ms", Quantile(times[0], .5), "ms")
	r.Add("web.door_p50_ms", Quantile(times[1], .5), "ms")
	r.Add("web.added_p50_ms", Quantile(times[1], .5)-Quantile(times[0], .5), "ms")
	r.Add("web.added_p99_ms", Quantile(times[1], .99)-Quantile(times[0], .99), "ms")
	r.Notes = append(r.Notes, "callers, gateway, scheduler, messaging, node and server share the machine's cores")
	return r, nil
}

// serveDirectly starts the server without a cluster.
func serveDirectly(ctx context.Context) (url string, stop func() error, err error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	port := ln.Addr().(*net.TCPAddr).Port
	if err := ln.Close(); err != nil {
		return "", nil, err
	}
	own, err := os.Executable()
	if err != nil {
		return "", nil, err
	}
	cmd := exec.CommandContext(ctx, own, functions.WebArgs()...)
	cmd.Env = append(os.Environ(), "PORT="+strconv.Itoa(port))
	if err := cmd.Start(); err != nil {
		return "", nil, err
	}
	url = "http://127.0.0.1:" + strconv.Itoa(port) + "/"
	stop = func() error {
		err := cmd.Process.Kill()
		_ = cmd.Wait() // killed
		return err
	}
	starting, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for {
		err := get(starting, http.DefaultClient, url)
		if err == nil {
			return url, stop, nil
		}
		if pauseFor(starting, 5*time.Millisecond) != nil {
			return "", nil, errors.Join(fmt.Errorf("the web server does not start: %w", err), stop())
		}
	}
}

func get(ctx context.Context, hc *http.Client, url string) error {
	return fetch(ctx, hc, url, io.Discard)
}

// fetch writes the answer to a GET request to w.
func fetch(ctx context.Context, hc *http.Client, url string, w io.Writer) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	a, err := hc.Do(r)
	if err != nil {
		return err
	}
	defer a.Body.Close()
	if a.StatusCode != http.StatusOK {
		body, err := io.ReadAll(a.Body)
		return errors.Join(fmt.Errorf("%s answered %s: %s", url, a.Status, clip(string(body))), err)
	}
	_, err = io.Copy(w, a.Body)
	return err
}
