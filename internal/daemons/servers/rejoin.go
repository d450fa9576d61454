package servers

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/rubato-faas/rubato/internal/base/tasks"
)

// IgnoreProxies removes the HTTP proxies from the environment of this process. Otherwise etcd's servers and
// clients would go through them to the machines of the cluster, and neither has a setting against it. Call it before
// anything else connects. Functions do not get this environment.
func IgnoreProxies() {
	for _, name := range []string{"HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"} {
		_ = os.Unsetenv(name) // fails only for invalid names
	}
}

// rejoin lets a machine that lost its data take its place in the cluster again. It reports whether it did. Etcd does
// not accept the old member without its data, so it is replaced by a new one.
func rejoin(ctx context.Context, cfg Config, log *slog.Logger) (bool, error) {
	cc := clientv3.Config{Logger: zap.NewNop(), Endpoints: cfg.otherURLs(cfg.Ports.Etcd)}
	if cfg.TLS.Enabled() {
		var err error
		if cc.TLS, err = cfg.TLS.Client(); err != nil {
			return false, err
		}
	}
	if is, err := awaitBootstrap(ctx, cfg, cfg.otherURLs(cfg.Ports.EtcdPeers), cc.TLS, log); err != nil || !is {
		return false, err
	}
	cl, err := clientv3.New(cc)
	if err != nil {
		return false, err
	}
	defer func() { _ = cl.Close() }()
	var is *clientv3.MemberListResponse
	if err := retryMemberChange(ctx, log, func(ctx context.Context) (err error) {
		is, err = cl.MemberList(ctx)
		if errors.Is(err, context.DeadlineExceeded) {
			log.Warn("etcd has no majority, so this empty machine cannot join", "advice", "start the other servers. "+
				"If most have lost their disks: stop all servers, delete servers/etcd in their state directories, "+
				"replace servers/nats on the empty ones by a survivor's copy, raise scheduler.etcd.generation on all "+
				"schedulers, and start them (see docs/guides/servers.md)")
		}
		return err
	}); err != nil {
		return false, fmt.Errorf("list the machines: %w", err)
	}
	if err := cfg.checkJoin(ctx, is.Members); err != nil {
		return false, err
	}
	here := cfg.url(cfg.Name, cfg.Ports.EtcdPeers)
	at := slices.IndexFunc(is.Members, func(m *member) bool { return slices.Contains(m.PeerURLs, here) })
	if at >= 0 && !hasRun(is.Members[at]) {
		return true, nil
	}
	if at < 0 { // the machine has a new address, or the cluster began with a wrong one
		at = slices.IndexFunc(is.Members, func(m *member) bool { return m.Name == cfg.Name })
	}
	if at >= 0 {
		log.Warn("this machine has no etcd data: replacing its former member", "was", is.Members[at].PeerURLs)
		if err := retryMemberChange(ctx, log, func(ctx context.Context) error {
			_, err := cl.MemberRemove(ctx, is.Members[at].ID)
			return err
		}); err != nil && !errors.Is(err, rpctypes.ErrMemberNotFound) {
			return false, fmt.Errorf("remove the former member of this machine: %w", err)
		}
	}
	if err := retryMemberChange(ctx, log, func(ctx context.Context) error {
		_, err := cl.MemberAdd(ctx, []string{here})
		return err
	}); err != nil && !errors.Is(err, rpctypes.ErrPeerURLExist) {
		return false, fmt.Errorf("add this machine: %w", err)
	}
	return true, nil
}

// retryMemberChange retries a membership request. Etcd rejects changes until all others have been connected for some
// seconds.
func retryMemberChange(ctx context.Context, log *slog.Logger, change func(context.Context) error) error {
	for {
		attempt, cancel := context.WithTimeout(ctx, startTimeout)
		err := change(attempt)
		cancel()
		if !errors.Is(err, rpctypes.ErrUnhealthy) && !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		log.Info("etcd does not accept this machine yet, retrying", "err", err)
		if !tasks.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
}

// existsTimeout is how long a machine without data looks for others that run etcd, and for one response. When all
// machines start for the first time, there is none.
const existsTimeout = 3 * time.Second

// exists finds out from the other machines whether the cluster exists already. It waits for an etcd that runs and is
// slow: a machine that mistakes an existing cluster for a new one damages it.
func exists(ctx context.Context, peers []string, t *tls.Config, log *slog.Logger) (bool, error) {
	h := &http.Client{Timeout: existsTimeout, Transport: &http.Transport{
		TLSClientConfig: t, DisableKeepAlives: true, DialContext: (&net.Dialer{Timeout: existsTimeout / 2}).DialContext,
	}}
	for began := time.Now(); ; {
		results := make(chan error, len(peers))
		for _, p := range peers {
			go func() { results <- formed(ctx, h, p) }()
		}
		var is, forming, slow bool
		for range peers {
			err := <-results
			var dial *net.OpError
			var late net.Error
			is, forming = is || err == nil, forming || errors.Is(err, errForming)
			slow = slow || errors.As(err, &late) && late.Timeout() && (!errors.As(err, &dial) || dial.Op != "dial")
		}
		switch {
		case ctx.Err() != nil:
			return false, ctx.Err()
		case is:
			return true, nil
		case slow:
			log.Info("waiting for the etcd of another machine to respond")
		case forming, time.Since(began) > existsTimeout:
			return false, nil
		}
		tasks.Sleep(ctx, existsTimeout/30)
	}
}

// errForming means that an etcd's cluster has never had a quorum.
var errForming = errors.New("the cluster is new")

// formed returns nil if the cluster of a machine's etcd exists. Its members publish their client URLs as soon as
// there is a majority.
func formed(ctx context.Context, h *http.Client, peer string) error {
	var members []*member
	if err := getJSON(ctx, h, peer+"/members", &members); err != nil {
		return err
	}
	if slices.ContainsFunc(members, hasRun) {
		return nil
	}
	return errForming
}
