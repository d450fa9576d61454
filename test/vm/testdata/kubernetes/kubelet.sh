#!/bin/bash
# Makes this machine the only node of a Kubernetes cluster: kubelet.sh PORT
# /opt/kube has the programs, kubeconfig and api.pem. The kubelet listens on PORT of loopback.
set -euo pipefail
cd /opt/kube
gateway=10.244.0.1

modprobe br_netfilter
ip link add pods up type bridge
ip address add $gateway/24 dev pods
mkdir /srv/volume-{0,1,2}

# The TTL and the cache are those of kubeadm.
cat >Corefile <<END
. {
  bind $gateway
  kubernetes cluster.local {
    kubeconfig /opt/kube/kubeconfig test
    ttl 30
  }
  cache 30
}
END
cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
address: 127.0.0.1
port: $1
authentication: {x509: {clientCAFile: /opt/kube/api.pem}}
authorization: {mode: AlwaysAllow}
cgroupDriver: systemd
clusterDomain: cluster.local
clusterDNS: [$gateway]
makeIPTablesUtilChains: false
END
# The API server reaches the node by its name.
node=(--kubeconfig /opt/kube/kubeconfig --hostname-override localhost)
systemd-run --unit kubelet -p Restart=always -p RestartSec=5 \
	./kubelet "${node[@]}" --config /opt/kube/kubelet.yaml --node-ip 10.0.2.15 --housekeeping-interval 1m
systemd-run --unit kube-proxy ./kube-proxy "${node[@]}" --proxy-mode nftables --cluster-cidr 10.244.0.0/24
systemd-run --unit coredns ./coredns -conf /opt/kube/Corefile
