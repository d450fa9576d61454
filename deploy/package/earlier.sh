#!/bin/sh
# Writes the source of an earlier release into a directory, ready for today's Go: earlier.sh COMMIT DIR
# Run it in the root of a clone with the whole history.
set -eu
commit=${1:?usage: earlier.sh COMMIT DIR} dir=${2:?usage: earlier.sh COMMIT DIR}
mkdir -p "$dir"
git archive "$commit" >"$dir/source.tar"
tar -xf "$dir/source.tar" -C "$dir"
rm "$dir/source.tar"

# Releases 0.4.0 to 0.10.0 import a copy of jsontext, which Go 1.27 replaces with its own. There, Token.Int returns the
# same number, but also an error.
find "$dir" -name s3hint.go | while read -r file; do
	sed 's/max(t\.Int(), 0)/max(func() int64 { n, _ := t.Int(); return n }(), 0)/' "$file" >"$file.new"
	mv "$file.new" "$file"
done
