#!/bin/bash
# Starts containerd, and imports the image on standard input.
set -euo pipefail
cd /opt/kube

mkdir -p /etc/cni/net.d
cat >/etc/cni/net.d/pods.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods", "isDefaultGateway": true,
  "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "10.244.0.0/24"}}]}
END

cat >/etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "docker.io/library/pause:busybox"
cni.bin_dir = "/usr/lib/cni"
containerd.runtimes.runc = {runtime_type = "io.containerd.runc.v2", options = {SystemdCgroup = true}}
END
systemctl start containerd

# No registry is reachable, so BusyBox holds the namespaces of pods.
tar -cf layer.tar -C /usr/bin busybox
cat >config.json <<END
{"os": "linux", "architecture": "amd64", "config": {"Entrypoint": ["/busybox", "sleep", "inf"]},
  "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum layer.tar | cut -c -64)"]}}
END
echo '[{"Config": "config.json", "Layers": ["layer.tar"], "RepoTags": ["pause:busybox"]}]' >manifest.json
tar -c manifest.json config.json layer.tar | ctr --namespace k8s.io images import -
ctr --namespace k8s.io images import -
