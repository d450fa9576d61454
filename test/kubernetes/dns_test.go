//go:build compat

package kubernetes

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/rubato-faas/rubato/internal/base/tasks"
)

func resolvConf(namespace string) string {
	return fmt.Sprintf("nameserver %s\nsearch %s.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n",
		hostIP, namespace)
}

// endpointsDelay is how far cluster DNS may be behind the API server.
const endpointsDelay = time.Second

// serveDNS serves the ready endpoints of each Service. In place of kube-proxy, a Service with a cluster IP also
// resolves to its pods, in random order.
func (k *kubelet) serveDNS() {
	conn, err := net.ListenPacket("udp", hostIP+":53")
	must(k.t, err)
	var records atomic.Pointer[map[string][]netip.Addr]
	records.Store(&map[string][]netip.Addr{})
	var all sync.WaitGroup
	k.t.Cleanup(func() {
		_ = conn.Close()
		all.Wait()
	})
	all.Go(func() {
		for range tasks.Poll(k.t.Context(), endpointsDelay) {
			if found, err := k.endpoints(); err == nil {
				records.Store(&found)
			}
		}
	})
	all.Go(func() {
		for buf := make([]byte, 1500); ; {
			n, from, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			if reply, err := resolve(buf[:n], *records.Load()); err == nil {
				_, _ = conn.WriteTo(reply, from)
			}
		}
	})
}

func (k *kubelet) endpoints() (map[string][]netip.Addr, error) {
	var list struct {
		Items []struct {
			Metadata  metadata
			Endpoints []struct {
				Addresses  []netip.Addr
				Hostname   string
				Conditions struct{ Ready bool }
			}
		}
	}
	err := k.Do(http.MethodGet, "/apis/discovery.k8s.io/v1/endpointslices", nil, &list)
	records := map[string][]netip.Addr{}
	for _, slice := range list.Items {
		service := slice.Metadata.Labels["kubernetes.io/service-name"] + "." + slice.Metadata.Namespace +
			".svc.cluster.local."
		for _, e := range slice.Endpoints {
			if e.Conditions.Ready {
				records[service] = append(records[service], e.Addresses...)
				records[e.Hostname+"."+service] = e.Addresses
			}
		}
	}
	return records, err
}

func resolve(query []byte, records map[string][]netip.Addr) ([]byte, error) {
	var m dnsmessage.Message
	if err := m.Unpack(query); err != nil || len(m.Questions) != 1 {
		return nil, fmt.Errorf("invalid query: %v", err)
	}
	q := m.Questions[0]
	addrs := records[q.Name.String()]
	if m.Response, m.Authoritative, m.RecursionAvailable, m.Additionals = true, true, true, nil; len(addrs) == 0 {
		m.RCode = dnsmessage.RCodeNameError
	}
	for _, i := range rand.Perm(len(addrs)) {
		if q.Type == dnsmessage.TypeA {
			m.Answers = append(m.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
				Body:   &dnsmessage.AResource{A: addrs[i].As4()},
			})
		}
	}
	return m.Pack()
}
