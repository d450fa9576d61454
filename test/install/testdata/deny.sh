# Runs in a network namespace whose only address besides loopback is 192.0.2.1. See TestIntegrationModelServersAreDenied.
set -eu
ip link set lo up
ip address add 192.0.2.1/32 dev lo

# await runs a command until it succeeds.
await() {
  for _ in $(seq 600); do
    if "$@"; then return; fi
    sleep .1
  done
  return 1
}

# returns WANT FUNCTION PAYLOAD
returns() { [ "$(rubato invoke "$2" "$3")" = "\"$1\"" ]; }

# node NAME FLAG... starts a node in a separate process.
node() {
  rubato node --nats.urls "$(awk '$1 == "NATS" {print $2}' up.log)" --http.listen "" \
    --node.zone edge --node.name "$1" --node.dir "$1" "${@:2}" &
}

cat > probe.py <<'END'
import socket
kept = []
def handler(event, context):
    try:
        if event == "read":
            return kept[0].recv(1).decode()
        kept.append(socket.create_connection(("192.0.2.1", event), 30))
        return "open"
    except OSError as e:
        return type(e).__name__
END

# The server on 11434 has no models, so its node reports it as down.
python3 -m http.server 11434 2> /dev/null &
python3 -m http.server 8000 2> /dev/null &
python3 -m http.server 8001 2> /dev/null &
rubato up --zones 1 --nodes 1 --schedulers 1 --attach localhost:8001 > up.log &
await grep -q "leave it running" up.log
rubato deploy probe probe.py
await returns open probe 11434
await returns open probe 8000
returns ConnectionRefusedError probe 8001

# Only this node knows the server, and only by its loopback address. The function's sandbox is already running.
node gpu --attach.url localhost:11434
gpu=$!
await returns ConnectionRefusedError probe 11434
returns ConnectionResetError probe '"read"'
returns open probe 8000
rubato logs probe | grep "attached model server"

# A node that starts after the server's node has failed denies the server from its first call.
kill -9 $gpu
node late --node.node.tags late
await sh -c 'rubato nodes | grep late'
rubato deploy late probe.py --tag late
returns ConnectionRefusedError late 11434
await returns open late 8000
