#!/bin/bash
# Compares Rubato with Ray Serve and Dask: run.sh [FLAG...], with the flags of compare.py. It needs root.
#
# When they start, both peers contact addresses outside of the machine. offline.py replaces those calls, and each system
# runs in namespaces without a route out and without DNS. Never start compare.py in another way.
set -euo pipefail
here=$(dirname "$(readlink -f "$0")")
root=$here/../..
env=$(readlink -m "${PEERS_ENV:-$root/.cache/peers}")
results=$(readlink -m "${PEERS_RESULTS:-$root/bin/peers}")

[ -d "$env" ] || micromamba create -qy -p "$env" -c conda-forge python=3.11 ray-default=2.54.0 \
	distributed=2026.8.0 fastapi uvicorn watchfiles uvloop httptools
cp "$here/offline.py" "$env/lib/python3.11/site-packages/sitecustomize.py"
mkdir -p "$results"
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
chmod 755 "$dir"
cd "$dir"
echo "127.0.0.1 localhost $(uname -n)" >hosts
printf '%s: files\n' passwd group hosts >nsswitch.conf
echo nameserver 127.0.0.1 >resolv.conf
# Bytecode belongs neither into the checkout nor into the deployed function.
cp -r "$here" source

for system in ${PEERS_SYSTEMS:-rubato dask ray}; do
	# shellcheck disable=SC2016
	env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME="$dir" TMPDIR="$dir" OWN_IP=198.51.100.1 OMP_NUM_THREADS=1 \
		PYTHONPATH="$dir/source/function" RUBATO="$root/bin/rubato" RESULTS="$results" \
		unshare --net --mount --pid --fork --kill-child --mount-proc \
		bash -ec 'for f in hosts nsswitch.conf resolv.conf; do mount --bind $f /etc/$f; done; "$@"; exit' - \
		"$env/bin/python" source/compare.py "$system" "$@"
done
"$env/bin/python" source/report.py "$results"
