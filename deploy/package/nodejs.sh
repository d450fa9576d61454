#!/bin/sh
# Installs conda-forge's Node.js and npm into a root file system of Debian 12: nodejs.sh ARCH ROOT
# Debian's own Node.js is past its end of life. The image with runtimes and the workflows both use this script.
# NODEJS in the environment selects the major version.
set -eu
arch=${1:?usage: nodejs.sh ARCH ROOT} root=${2:?usage: nodejs.sh ARCH ROOT}
prefix=/usr/local/lib/nodejs
case $arch in
amd64) platform=linux-64 ;;
arm64) platform=linux-aarch64 ;;
*) echo "nodejs.sh: $arch: want amd64 or arm64" >&2 && exit 2 ;;
esac
CONDA_OVERRIDE_GLIBC=2.36 micromamba create -qy --always-copy --platform "$platform" -p "${root%/}$prefix" \
	--relocate-prefix $prefix --override-channels -c conda-forge "nodejs=${NODEJS:-26}"
for program in node npm npx; do ln -s $prefix/bin/$program "$root/usr/bin/"; done
ln -s node "$root/usr/bin/nodejs"
