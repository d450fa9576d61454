#!/bin/sh
# Writes image.tar as "docker save" would: a web server, whose pages are in a read-only directory.
set -eu
out=$PWD/image.tar
cd "$(mktemp -d)"
mkdir pages
echo 'from an image' >pages/index.html
cp /usr/bin/busybox .
tar -cf layer.tar --mode=a-w busybox pages
cat >config.json <<END
{"os": "linux", "architecture": "amd64",
 "config": {"Cmd": ["/busybox", "httpd", "-f", "-h", "/pages"], "ExposedPorts": {"80/tcp": {}}},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum layer.tar | cut -d ' ' -f 1)"]}}
END
echo '[{"Config": "config.json", "Layers": ["layer.tar"]}]' >manifest.json
tar -cf "$out" manifest.json config.json layer.tar
