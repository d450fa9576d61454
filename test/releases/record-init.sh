#!/bin/sh
# Writes DIR/init.tar.gz, a directory that "rubato init" of a release has made: record-init.sh PROGRAM DIR
# record.sh runs it. The keys in that directory belong to no cluster.
set -eu
program=${1:?usage: record-init.sh PROGRAM DIR} out=${2:?usage: record-init.sh PROGRAM DIR}
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
(cd "$tmp" && "$program" init m1=127.0.0.1 m2=127.0.0.2 m3=127.0.0.3 >/dev/null)
tar -cC "$tmp" --owner=0 --group=0 --numeric-owner rubato-cluster | gzip -9n >"$out/init.tar.gz"
