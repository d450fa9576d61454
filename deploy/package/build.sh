#!/bin/sh
# Builds the packages of a release, without Docker; see README.md. "make package" calls it: build.sh OUTDIR
# It takes from the environment:
#   VERSION  replaces what version.sh prints
#   ARCHES   architectures, as Go names them
#   KINDS    of packages
#   NODEJS   the major version of Node.js in the image with runtimes (default 26)
#   COMMIT   what "rubato version" shows
set -eu
out=${1:?usage: build.sh OUTDIR}
mkdir -p "$out"
out=$(cd "$out" && pwd)
cd "$(dirname "$0")"
go=${GO:-go}
ARCHES=${ARCHES:-amd64 arm64}
all="deb rpm tar image runtimes sbom chart darwin windows"
KINDS=${KINDS:-$all}
COMMIT=${COMMIT:-}
# The times in packages are the commit's, so that a commit always gives the same packages.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH CGO_ENABLED="${CGO_ENABLED:-0}"
umask 022

VERSION=${VERSION:-$(sh version.sh)}
VERSION=${VERSION#v}
case $VERSION in
[!0-9]* | *[!0-9A-Za-z.+-]*) echo "package: VERSION=$VERSION: want a version like 1.2.3 or 1.2.3-rc1" >&2 && exit 2 ;;
esac
for kind in $KINDS; do
	case $kind in
	deb | rpm | tar | image | sbom | chart | darwin) ;;
	windows) command -v zip >/dev/null || { echo "package: windows needs zip: omit it from KINDS" >&2 && exit 2; } ;;
	runtimes)
		for tool in apt-get micromamba; do
			command -v $tool >/dev/null || { echo "package: runtimes needs $tool: omit it from KINDS" >&2 && exit 2; }
		done
		;;
	*) echo "package: KINDS=$kind: want some of $all" >&2 && exit 2 ;;
	esac
done

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
trap 'exit 1' INT TERM

ops=github.com/rubato-faas/rubato/internal/base/ops
build() { # OS ARCH FILE
	GOOS=$1 GOARCH=$2 "$go" -C ../.. build -trimpath \
		-ldflags "-s -w -X '$ops.commit=$COMMIT' -X '$ops.version=$VERSION'" -o "$3" ./cmd/rubato
}

program() { # ARCH: builds the program for Linux, once
	[ -e "$tmp/$1/rubato" ] || build linux "$1" "$tmp/$1/rubato"
}

licenses() { # OS: the licences of all modules in the program ask for their texts to go with it
	GOOS=$1 "$go" -C ../.. list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}} {{.Dir}}{{end}}{{end}}' \
		./cmd/rubato >"$tmp/modules"
	sort -u "$tmp/modules" | while read -r module version dir; do
		for file in "$dir"/*LICEN[SC]E* "$dir"/COPYING* "$dir"/NOTICE*; do
			[ ! -f "$file" ] || { printf '\n==== %s %s: %s\n\n' "$module" "$version" "${file##*/}" && cat "$file"; }
		done
	done
}

licenses linux >"$tmp/licenses"
gzip -9n "$tmp/licenses"

host=$("$go" env GOHOSTARCH)
program "$host"
rm -f "$out"/rubato[_-]* # of another version
mkdir "$tmp/completion"
for shell in bash fish zsh; do "$tmp/$host/rubato" completion $shell >"$tmp/completion/$shell"; done

quiet() { # COMMAND...: prints what it says only if it fails
	"$@" >"$tmp/log" 2>&1 || { cat "$tmp/log" >&2 && exit 1; }
}

system() { # ARCH KIND: a package for dpkg or rpm
	# For these, 1.2.0~rc1 sorts before 1.2.0. File names have no ~, which GitHub would replace.
	mkdir "$tmp/$2-$1"
	quiet env ARCH="$1" STAGE="$tmp" VERSION="$(echo "$VERSION" | sed 's/-/~/; s/-/./g')" \
		"$go" tool nfpm package -p "$2" -t "$tmp/$2-$1"
	for file in "$tmp/$2-$1"/*; do mv "$file" "$out/$(echo "${file##*/}" | tr '~' -)"; done
}

pack() { # DIRECTORY FILE: a reproducible archive of a directory in $tmp
	chmod -R u=rwX,go=rX "$tmp/$1"
	tar -C "$tmp" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -cf "$tmp/$1.tar" "$1"
	gzip -9nc "$tmp/$1.tar" >"$out/$2"
}

archive() { # ARCH
	name=rubato_${VERSION}_linux_$1
	mkdir "$tmp/$name"
	cp -r "$tmp/$1/rubato" "$tmp/licenses.gz" ../../LICENSE README.md ../config ../grafana ../systemd "$tmp/$name"
	pack "$name" "$name.tar.gz"
}

client() { # OS ARCH: the command for macOS or Windows
	name=rubato_${VERSION}_$1_$2
	mkdir "$tmp/$name"
	(CGO_ENABLED=0 && build "$1" "$2" "$tmp/$name/") # Go adds .exe
	licenses "$1" >"$tmp/$name/licenses.txt"
	cp ../../LICENSE "$tmp/$name"
	if [ "$1" = darwin ]; then
		pack "$name" "$name.tar.gz"
	else # without a directory: Windows extracts into one of the zip's name
		chmod u=rwX,go=rX "$tmp/$name"/*
		touch -d "@$SOURCE_DATE_EPOCH" "$tmp/$name"/*
		(cd "$tmp/$name" && TZ=UTC zip -qX9 "$out/$name.zip" LICENSE licenses.txt rubato.exe)
	fi
}

chart() {
	cp -r ../helm/rubato "$tmp"
	sed -i "s/^version: .*/version: $VERSION\nappVersion: \"$VERSION\"/" "$tmp/rubato/Chart.yaml"
	pack rubato "rubato-$VERSION.tgz"
}

image() { # ARCH [VARIANT BASE]
	"$go" run ./cmd/image -program "$tmp/$1/rubato" -license ../../LICENSE -licenses "$tmp/licenses.gz" -arch "$1" \
		-tag "rubato:$(echo "$VERSION" | tr + -)${2:+-$2}" -version "$VERSION" -commit "${COMMIT%%,*}" \
		-base "${3:-}" -epoch "$SOURCE_DATE_EPOCH" -out "$out/rubato_${VERSION}_linux_$1${2:+.$2}.image.tar"
}

runtimes() { # ARCH: the image with Python and Node.js
	sh runtimes.sh "$1" "$tmp/debian"
	image "$1" runtimes "$tmp/debian/$1.tar"
}

bill() { # ARCH: the bill of materials
	quiet "$go" tool cyclonedx-gomod bin -json -std -noserial -notimestamp -version "$VERSION" \
		-output "$out/rubato_${VERSION}_linux_$1.cdx.json" "$tmp/$1/rubato"
}

for arch in $ARCHES; do
	for kind in $KINDS; do
		case $kind in chart | darwin | windows) ;; *) program "$arch" ;; esac
		case $kind in
		deb | rpm) system "$arch" "$kind" ;;
		tar) archive "$arch" ;;
		image) image "$arch" ;;
		runtimes) runtimes "$arch" ;;
		sbom) bill "$arch" ;;
		darwin | windows) client "$kind" "$arch" ;;
		esac
	done
done
case " $KINDS " in *" chart "*) chart ;; esac
cd "$out"
sha256sum rubato[_-]* >SHA256SUMS
