#!/bin/sh
# Builds kube-apiserver from source, for releases that conda-forge lacks: apiserver.sh VERSION FILE
# It takes about 5 minutes on two cores.
set -eu
version=${1:?usage: apiserver.sh VERSION FILE} file=$(realpath -m "${2:?usage: apiserver.sh VERSION FILE}")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
export GOCACHE="$work/cache" GOWORK=off

go mod init apiserver
# Kubernetes takes its own libraries from a directory that its module lacks. They are published as v0.MINOR.PATCH.
sed -n 's|^\s*\(k8s.io/[a-z-]*\) => ./staging.*|\1|p' "$(go list -m -f '{{.GoMod}}' "k8s.io/kubernetes@v$version")" |
	xargs -I{} go mod edit -replace "{}={}@v0.${version#1.}"
go mod edit -require "k8s.io/kubernetes@v$version"
go build -mod=mod -gcflags='all=-dwarf=false -N -l' -ldflags "-X k8s.io/component-base/version.gitVersion=v$version" \
	-o "$file" k8s.io/kubernetes/cmd/kube-apiserver
