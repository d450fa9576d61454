package daemons

import (
	"context"
	"fmt"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/rubato-faas/rubato/api"
	"github.com/rubato-faas/rubato/internal/membership/etcdreg"
)

// etcdClient makes a client for etcd. etcd need not run yet. But if the TLS handshake fails, the files are wrong, and
// the daemon should not start: later, the client would only report timeouts.
func etcdClient(ctx context.Context, cfg EtcdConfig) (*clientv3.Client, error) {
	if cfg.InProcess != nil {
		return cfg.InProcess(), nil
	}
	c := clientv3.Config{
		Endpoints: cfg.Endpoints, Username: cfg.User, Password: cfg.Password, DialTimeout: 5 * time.Second,
		DialKeepAliveTime: 5 * time.Second, DialKeepAliveTimeout: 3 * time.Second, Logger: zap.NewNop(),
		DialOptions: etcdreg.DialOptions(),
	}
	if cfg.TLS.Enabled() {
		var err error
		if c.TLS, err = cfg.TLS.Client(); err != nil {
			return nil, err
		}
		if err := handshake(ctx, c); err != nil {
			return nil, fmt.Errorf("cluster etcd: %w: %w", api.ErrUnavailable, err)
		}
	}
	cl, err := clientv3.New(c)
	if err != nil {
		return nil, fmt.Errorf("cluster etcd: %w", err)
	}
	return cl, nil
}

// handshake connects once. It uses no password, because the client would first wait for a response about that.
func handshake(ctx context.Context, c clientv3.Config) error {
	c.Username, c.Password = "", ""
	cl, err := clientv3.New(c)
	if err != nil {
		return err
	}
	defer func() { _ = cl.Close() }()
	ctx, cancel := context.WithTimeout(ctx, c.DialTimeout)
	defer cancel()
	// The client's own Status method retries a failed call until the deadline, and then does not tell the cause.
	_, err = etcdserverpb.NewMaintenanceClient(cl.ActiveConnection()).Status(ctx, &etcdserverpb.StatusRequest{})
	// A server that rejects the client's certificate closes the connection, and its reason may or may not arrive. So any
	// lost connection is an error, except one that could not be opened.
	if status.Code(err) == codes.Unavailable && !strings.Contains(err.Error(), "while dialing") {
		return fmt.Errorf("connect with etcd.tls (check ca, cert and key): %w", err)
	}
	return nil
}
