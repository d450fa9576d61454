package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/rubato-faas/rubato/client"
)

// devProbeTimeout limits the wait for the first response of a cluster that already runs.
const devProbeTimeout = 10 * time.Second

// checkLoopback rejects an address that may belong to another machine. It resolves no names.
func checkLoopback(listen string) error {
	host, port, err := net.SplitHostPort(listen)
	if host == "localhost" {
		host = "127.0.0.1"
	}
	if at, bad := netip.ParseAddrPort(net.JoinHostPort(host, port)); err != nil || bad != nil || !at.Addr().IsLoopback() {
		return usage("--listen %q: want a loopback address such as 127.0.0.1:7070 (rubato apply deploys to other "+
			"clusters)", listen)
	}
	return nil
}

// connect finds or starts the local cluster. stop shuts it down only if connect has started it.
func (d *developer) connect(ctx context.Context) (stop func() error, err error) {
	conn, err := (&net.Dialer{Timeout: devProbeTimeout}).DialContext(ctx, "tcp", d.listen)
	if err != nil {
		return d.startCluster(ctx)
	}
	_ = conn.Close()
	if err := d.useGateway("http://" + d.listen); err != nil {
		return nil, err
	}
	// A port on loopback can be a tunnel to production. Such a gateway wants a token, and dev has none.
	ctx, cancel := context.WithTimeout(ctx, devProbeTimeout)
	defer cancel()
	const advice = "choose a free address with --listen, such as --listen 127.0.0.1:7171"
	_, err = d.client.Functions(ctx)
	if e, ok := errors.AsType[*client.Error](err); ok && e.Status == http.StatusUnauthorized {
		return nil, fmt.Errorf("the cluster at %s requires a token, so it is not for development: %s", d.listen, advice)
	} else if err != nil {
		return nil, fmt.Errorf("%s is in use, but not by a working local cluster: %s\n%w", d.listen, advice, err)
	}
	d.printf("using the running cluster at %s", d.g.server)
	return func() error { return nil }, nil
}

func (d *developer) useGateway(url string) (err error) {
	if other := d.getenv("RUBATO_SERVER"); other != "" && other != url {
		d.printf("ignoring RUBATO_SERVER: rubato dev deploys only to the local cluster at --listen")
	}
	d.g.server = url
	d.client, err = d.g.client()
	return err
}
