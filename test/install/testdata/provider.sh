# Follows docs/guides/providers.md, whose blocks are in the working directory. Runs in a network namespace.
set -eu
ip link set lo up
for i in 0 1 2 3; do ip address add 10.$i.0.1/32 dev lo; done
eu=https://10.0.0.1:7070 us=https://10.1.0.1:7070 shop=https://10.2.0.1:7070
trap '[ $? = 0 ] || { tail -n 5 ./*.log; cat out; }' EXIT

# has PATTERN...: the last output matches all patterns.
has() {
	for pattern; do
		grep -qE -- "$pattern" out || { echo "missing: $pattern" && return 1; }
	done
}

# block NAME PATTERN...: runs a block of the guide in this shell.
block() {
	echo "block $1"
	# shellcheck source=/dev/null
	. "./$1.sh" >out 2>&1
	has "${@:2}"
}

# prints PATTERN COMMAND...: the command prints this, whether it succeeds or not.
prints() {
	"${@:2}" >out 2>&1 || true
	has "$1"
}

await() {
	for _ in $(seq 300); do
		if "$@" >/dev/null 2>&1; then return; fi
		sleep .2
	done
	"$@"
}

# everywhere PATTERN TOKEN: both regions give this response to a token, without any wait.
everywhere() {
	for gateway in $eu $us; do prints "$1" rubato objects --token "$2" --server $gateway; done
}

block create-the-cluster-1
for m in h a b; do rubato site -c rubato-cluster/$m/site.yaml --slots 2 >$m.log 2>&1 & done
for gateway in $eu $us; do await curl -sf --cacert rubato-cluster/admin/ca.pem $gateway/readyz; done
# shellcheck source=/dev/null
. rubato-cluster/client.env
for zone in eu us; do await prints ' live ' rubato nodes --zone $zone; done
for zone in eu us; do await prints "^$zone " rubato zones; done

block add-a-customer-1 '^acme +active'
everywhere '^KEY' "$ACME"
block add-a-customer-2 '"total":6' nightly
block add-a-customer-3 '"FunctionName": "wordcount"'
block give-it-an-edge-site-1 shop.join
rubato site join rubato-cluster/shop.join --to till
test ! -e till/hub.key
rubato site -c till/site.yaml --slots 2 >till.log 2>&1 &
reader=$(rubato token create till --tenant acme --role read)
await prints ' live ' rubato nodes --zone shop
await prints '^shop .* live ' rubato zones
await prints '"total":6' rubato invoke wordcount --input eu:notes.txt --token "$reader" --server $shop
prints 'gateway of the hub' rubato delete wordcount --token "$ACME" --server $shop
prints 'only operators' rubato tenant set acme --functions none --token "$ACME"

block change-its-limits-1 'zones=eu,shop' '"total":6' ' (eu/a|shop/till)'
prints 'memory' rubato deploy big --example wordcount --memory 2GB --token "$ACME"
block support-it-1 'token ci .*function.deploy' 'file token .*function.limit' tenant.set

old=$ACME
block replace-a-token-1
everywhere revoked "$old"

block suspend-it-1 suspended
everywhere suspended "$ACME"
prints suspended rubato objects --token "$reader" --server $shop
block suspend-it-2 active
await prints '"total":6' rubato invoke wordcount --input notes.txt --token "$ACME"

block delete-it-1 deleting
await prints '^acme +deleted' rubato tenant show acme
rubato tenant create acme
everywhere revoked "$ACME"
for list in functions objects schedules; do test "$(rubato $list --as acme -o json | grep -c 'wordcount\|notes')" = 0; done

# Usage is stored within seconds, and outlives the tenant.
await block bill-it-1 ',acme,wordcount,(eu,eu|us,us),[1-9]'
