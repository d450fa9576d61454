#!/bin/sh
# Writes DIR/ARCH.tar, a root file system with Python, Node.js and a shell: runtimes.sh ARCH DIR
# It unpacks packages from this machine's APT sources, and runs none of their scripts, so it needs no root.
# Native add-ons and wheels need libstdc++.
set -eu
arch=${1:?usage: runtimes.sh ARCH DIR} dir=${2:?usage: runtimes.sh ARCH DIR}
packages='python3 libstdc++6 dash bash coreutils ca-certificates tzdata netbase'
umask 022

unpack() { # ARCH: fills DIR/ARCH, once
	root=$dir/$1 state=$dir/apt-$1
	[ ! -d "$root" ] || return 0
	mkdir -p "$state/lists/partial" "$state/archives/partial" "$root/var/lib/dpkg/status.d"
	: >"$state/status"
	set -- -qq -o "APT::Architecture=$1" -o "APT::Architectures=$1" -o "Dir::State::lists=$state/lists" \
		-o "Dir::State::status=$state/status" -o "Dir::Cache=$state" -o "Dir::Cache::archives=$state/archives" \
		-o "Dir::State::extended_states=$state/extended" -o Debug::NoLocking=1 -o "APT::Sandbox::User=$(id -un)"
	apt-get "$@" --error-on=any update
	# shellcheck disable=SC2086
	apt-get "$@" install -y --download-only --no-install-recommends $packages >/dev/null
	for top in bin sbin lib lib64; do
		mkdir -p "$root/usr/$top"
		ln -s "usr/$top" "$root/$top"
	done
	for deb in "$state"/archives/*.deb; do
		dpkg-deb --fsys-tarfile "$deb" >"$state/data.tar"
		tar -xf "$state/data.tar" -C "$root" --keep-directory-symlink --no-same-owner --no-same-permissions \
			--exclude ./usr/share/man --exclude ./usr/share/info --exclude ./usr/share/locale
		dpkg-deb -f "$deb" >"$root/var/lib/dpkg/status.d/$(dpkg-deb -f "$deb" Package)" # for vulnerability scanners
	done
}

host=$(dpkg --print-architecture)
unpack "$host"
unpack "$arch"
root=$dir/$arch

find "$root/usr/share/doc" -type f ! -name copyright -delete

sh "$(dirname "$0")/nodejs.sh" "$arch" "$root"
# Nodes install and compile nothing.
rm "$root"/usr/bin/np[mx]
node=$root/usr/local/lib/nodejs
rm -rf "$node/include" "$node/lib/node_modules" "$node"/lib/*.a "$node/share/man" "$node/conda-meta/history"
find "$node/bin" ! -type d ! -name node -delete
# The licenses are only in micromamba's cache.
sed -n 's/.*"extracted_package_dir": "\(.*\)".*/\1/p' "$node"/conda-meta/*.json | while read -r package; do
	[ ! -d "$package/info/licenses" ] || cp -r "$package/info/licenses" "$root/usr/share/doc/${package##*/}"
done

cat "$root"/usr/share/ca-certificates/mozilla/*.crt >"$root/etc/ssl/certs/ca-certificates.crt"
echo 'hosts: files dns' >"$root/etc/nsswitch.conf"
# Without bytecode, each start of Python in a read-only root compiles its modules. Bytecode fits any architecture.
libraries=$(dirname "$(find "$dir/$host/usr/lib" -name libc.so.6)")
LD_LIBRARY_PATH=$libraries PYTHONHASHSEED=0 "$dir/$host/usr/bin/python3" -S -B -m compileall -qf \
	--invalidation-mode unchecked-hash -s "$root" -p / "$root"/usr/lib/python3.*
tar -C "$root" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@${SOURCE_DATE_EPOCH:-0}" -cf "$dir/$arch.tar" .
