# Runs a quiet tenant beside a greedy one, on a running cluster of "rubato init --untrusted-tenants" with one node of 8
# slots and 2048 MB. The environment has an operator's settings. Every command of the quiet tenant must succeed.
set -eu
cd "$(mktemp -d)"
mkdir app
cat >app/app.py <<'END'
import os, tempfile, threading, time
kept = []
interpreter_start = time.process_time()
def spin():
    while True: pass
def compute(seconds):
    until = time.process_time() + seconds
    while time.process_time() < until: pass
def handler(event, context):
    began = time.monotonic()
    if event == "loops":
        for _ in range(3 * os.cpu_count()):
            if os.fork() == 0: spin()
    elif event == "alive":
        return os.waitpid(-1, os.WNOHANG) == (0, 0)  # it fails in a sandbox without children
    elif event == "fill":
        kept.append(tempfile.TemporaryFile())
        os.posix_fallocate(kept[-1].fileno(), 0, 600 << 20)
        time.sleep(200)
    elif event == "later":
        kept.append(threading.Thread(target=compute, args=[4]))
        kept[-1].start()
    elif event == "cpu":
        kept[-1].join()
        return [time.process_time() - interpreter_start, time.process_time()]
    elif event == "work":
        compute(.5)
    return time.monotonic() - began
END

greedy() { rubato "$@" --as greedy --timeout 5m; }
quiet() { rubato "$@" --as quiet --timeout 5m; }
await() {
	for _ in $(seq 240); do
		if "$@"; then return; fi
		sleep .5
	done
	echo "timeout: $*" && return 1
}
# billed FUNCTION COLUMN LEAST MOST: a column of the greedy tenant's usage is within these limits.
billed() {
	rubato usage --tenant greedy --wide -o csv 2>/dev/null | awk -F, -v f="$1" -v name="$2" -v lo="$3" -v hi="$4" '
		NR == 1 { for (i = 1; i <= NF; i++) if ($i == name) c = i }
		$3 == f && $c >= lo && $c <= hi { print f, name, $c; found = 1 }
		END { exit !found }'
}
step=0
neighbor() {
	step=$((step + 1))
	quiet put "note$step" app/app.py >/dev/null
	took=$(quiet invoke shop '"work"')
	echo "$1: 0.5 s of work took $took s"
}

rubato tenant create greedy --max-running 1 --functions 8 --stored 1MB
rubato tenant create quiet
quiet deploy shop app --run-timeout 5m
neighbor alone

greedy deploy job app --run-timeout 5m --no-check
greedy invoke job '"later"'
# The start of a pre-started interpreter is free. Under emulation it takes over a second.
counted=$(greedy invoke job '"cpu"')
read -r own total <<<"${counted//[^0-9.]/ }"
echo "the function counts $own s, and $total s with its interpreter's start"
await billed job cpu_seconds "$(echo "$own" | awk '{print $1 * .9}')" "$(echo "$total" | awk '{print $1 * 1.1}')"
await billed job start_seconds 0.000001 300

for version in 1 2 3; do
	greedy deploy aliased app --min-warm 1 --env "V=$version" --no-check
	greedy alias aliased "a$version" "$version"
done
for i in 1 2 3 4; do greedy deploy "squat$i" app --min-warm 1 --memory 512MB --no-check; done
await billed squat1 warm_gb_seconds 0.1 1000
greedy deploy loops app --run-timeout 5m --memory 256MB --no-check
greedy invoke loops '"loops"'
greedy invoke job '"fill"' 2>&1 | grep 'may write 512 MB'
neighbor "beside loops and a writer"
test "$(greedy invoke loops '"alive"')" = true
quiet deploy cart app --min-warm 1 --memory 512MB --run-timeout 5m 2>check
if grep 'not tested' check; then exit 1; fi

cp -r app large
for _ in 1 2 3; do
	head -c 600000 /dev/urandom >large/blob
	greedy deploy large large --no-check
	greedy delete large
	neighbor "beside uploads"
done
rubato tenant suspend greedy
neighbor "during the suspension"
