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

# everywhere PATTERN TOKEN: all gateways give this response to a token, without any wait.
everywhere() {
	for gateway in $eu $us $shop; do prints "$1" rubato objects --token "$2" --server $gateway; done
}

block create-the-cluster-1
test ! -e rubato-cluster/till/tokens.yaml -a ! -e rubato-cluster/till/hub.key
for m in h a b till; do rubato site -c rubato-cluster/$m/site.yaml --slots 2 >$m.log 2>&1 & done
for gateway in $eu $us $shop; do await curl -sf --cacert rubato-cluster/admin/ca.pem $gateway/readyz; done
# shellcheck source=/dev/null
. rubato-cluster/client.env
for zone in eu us shop; do await prints ' live ' rubato nodes --zone $zone; done
for zone in eu us shop; do await prints "^$zone " rubato zones; done

block add-a-customer-1 '^acme +active'
everywhere '^KEY' "$ACME"
prints 'hub' rubato tenant suspend acme --server $shop --token "$(rubato token create ops --tenant acme --role operator)"
rubato token revoke ops --tenant acme
block add-a-customer-2 '"total":6' nightly
block add-a-customer-3 '"FunctionName": "wordcount"'
await prints '"total":6' rubato invoke wordcount --input eu:notes.txt --token "$ACME" --server $shop
prints 'only operators' rubato tenant set acme --functions none --token "$ACME"

block change-its-limits-1 'zones=eu,shop' '"total":6' ' (eu/a|shop/till)'
prints 'memory' rubato deploy big --example wordcount --memory 2GB --token "$ACME"
block support-it-1 'token ci .*function.deploy' 'file token .*function.limit' tenant.set

old=$ACME
block replace-a-token-1
everywhere revoked "$old"

block suspend-it-1 suspended
everywhere suspended "$ACME"
block suspend-it-2 active
await prints '"total":6' rubato invoke wordcount --input notes.txt --token "$ACME"

block delete-it-1 deleting
await prints '^acme +deleted' rubato tenant show acme
rubato tenant create acme
everywhere revoked "$ACME"
for list in functions objects schedules; do test "$(rubato $list --as acme -o json | grep -c 'wordcount\|notes')" = 0; done

# Usage is stored within seconds, and outlives the tenant.
await block bill-it-1 ',acme,wordcount,(eu,eu|us,us),[1-9]'
