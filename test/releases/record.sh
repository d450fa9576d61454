#!/bin/sh
# Writes testdata/COMMIT with the code of that commit: record.sh COMMIT
# Run it once for each release, commit the result, and never change it. It needs Mosquitto.
set -eu
commit=${1:?usage: record.sh COMMIT}
here=$(cd "$(dirname "$0")" && pwd)
out=$here/testdata/$commit
[ ! -e "$out" ] || { echo "$out exists already" >&2; exit 1; }
tmp=$(mktemp -d)
up=
broker=
trap '[ -z "$up$broker" ] || kill $up $broker; rm -rf "$tmp"' EXIT
mkdir "$tmp/src" "$tmp/out"

# Formats that have an encoder.
git -C "$here/../.." archive "$commit" | tar -x -C "$tmp/src"
cd "$tmp/src"
mkdir -p test/releases/write
cp "$here/keys.go" test/releases
cp "$here/testdata/write/main.go" test/releases/write
{
	echo 'package main; import "github.com/rubato-faas/rubato/api/wire"; var messages = []any{'
	sed -n 's/^type \([A-Z][A-Za-z]*\) struct.*/\&wire.\1{},/p' api/wire/*.go
	echo '}'
} >test/releases/write/messages.go
go run ./test/releases/write "$tmp/out"

# Formats that a running cluster writes.
go build -o "$tmp/rubato" ./cmd/rubato
cd "$tmp"
has() { ./rubato --help | grep -q "^  $1 "; }
# Coordinators keep their addresses for good. These are outside the ranges that other tests use.
port=$((12000 + 3 * $(find "$here/testdata" -name keys.txt | wc -l)))
for g in 1 2 3; do
	mkdir -p data/global/g$g
	echo "127.0.0.1:$((port + g))" >data/global/g$g/address
done
set --
if has source; then
	mosquitto -p 12099 >mosquitto.log 2>&1 &
	broker=$!
	set -- --broker plant=mqtt://127.0.0.1:12099
fi
./rubato up --data data --listen 127.0.0.1:12000 --zones 1 --nodes 1 --schedulers 1 "$@" >up.log 2>&1 &
up=$!
export RUBATO_SERVER=http://127.0.0.1:12000
until grep -q 'nats://' up.log; do
	kill -0 $up || { cat up.log >&2; exit 1; }
	sleep 1
done
# A WASI command that does nothing: one type, one function, one page of memory, two exports, an empty body.
printf '\0asm\1\0\0\0\1\4\1\140\0\0\3\2\1\0\5\3\1\0\1\7\23\2\6_start\0\0\6memory\2\0\12\4\1\2\0\13' >noop.wasm
echo 'stored by an earlier release' >notes.txt
./rubato deploy noop noop.wasm --memory 32
./rubato deploy noop noop.wasm --memory 48 --env A=b
./rubato put notes.txt notes.txt
./rubato policy least-loaded
if has alias; then # log version 2
	./rubato alias noop live 1
	./rubato deploy Capital noop.wasm
fi
if ./rubato deploy --help | grep -q caller-header; then # log version 3
	./rubato deploy public noop.wasm --public --caller-header X-User
fi
if has secret; then # log version 4
	printf hunter2 | ./rubato secret set PASSWORD
	./rubato deploy limited noop.wasm --secret PASSWORD --max-running 2 --retries 3 --only-zone edge
	./rubato schedule add yearly @yearly --function limited
fi
if has dev; then # log version 5
	./rubato deploy lazy noop.wasm --no-prewarm
	./rubato schedule pause yearly
fi
if has source; then # log version 6
	./rubato deploy routed noop.wasm --public --route 'GET /items/{id}' --event-format 1.0
	./rubato private routed
	./rubato tenant create acme --max-running 5
	./rubato token create ci --tenant acme --role deploy >/dev/null
	./rubato source add readings --broker plant --topic 'sensors/+' --function noop
	./rubato source pause readings
fi
if has revoke; then # log version 7
	./rubato deploy hook noop.wasm --no-replace --event-format 1.0 --event-header X-GitHub-Event
	./rubato source add orders --broker plant --topic orders --function noop --retry-for 5m
fi
if has rollout; then # log version 8
	./rubato deploy shops noop.wasm --only-zone 'ed*'
	./rubato deploy shops noop.wasm --memory 48
	./rubato alias shops canary 1 2=10 --sticky
fi
if ./rubato deploy --help | grep -q finish-abandoned; then # log version 9
	./rubato deploy marked noop.wasm --forward-first-calls=false
fi
# A call that stays in the queue, since its function is paused.
./rubato deploy paused noop.wasm --max-running 0
./rubato invoke paused --async --input notes.txt >out/queued.txt
./rubato record --out out/calls.jsonl --for 5s &
recorder=$!
for _ in 1 2 3; do
	sleep 1
	./rubato invoke noop --input notes.txt
done
wait $recorder
if has backup; then
	./rubato backup out/backup.tar --nats "$(grep -om1 'nats://[0-9.:]*' up.log)"
fi
kill $up
wait $up
up=
cp data/zones/edge-s1/catalog.json out
rm -rf data/nodes/*/wasm data/nodes/*/process # caches, with machine code
tar -cS --owner=0 --group=0 --numeric-owner data | gzip -9n >out/data.tar.gz
sh "$here/record-init.sh" "$tmp/rubato" "$tmp/out"
mv out "$out"
