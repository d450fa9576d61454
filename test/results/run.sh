#!/usr/bin/env bash
# Measures README's results, on one commit: run.sh REVISION [PATTERN...]. Patterns such as 'real-*' select
# some of the measurements at the end of this file.
#
# The whole run takes hours, so it works in a clone, where later changes of this checkout cannot reach it. A completed
# measurement leaves its report in .cache/results/COMMIT, and is not repeated. "bench real" also saves each run there.
set -euo pipefail
commit=$(git rev-parse --short=8 --verify "${1:?usage: run.sh REVISION [PATTERN...]}^{commit}")
shift
patterns=("${@:-*}")
root=$(git rev-parse --show-toplevel)
results=$root/.cache/results/$commit
export PEERS_ENV=${PEERS_ENV:-$root/.cache/peers} PEERS_RESULTS=$results/peers
trap 'exit 130' INT TERM

echo "The reports go to $results. After an interruption, run: make results REVISION=$commit"
[ -d "$results/source" ] || git clone -q --shared "$root" "$results/source"
cd "$results/source"
git checkout -q --detach "$commit"
make -s build

is_selected() {
	for pattern in "${patterns[@]}"; do
		# shellcheck disable=SC2053
		if [[ $1 == $pattern ]]; then return 0; fi
	done
	return 1
}

# measure NAME COMMAND... A failure is a result too, so NAME.failed keeps the output of each failed attempt.
names=() selected=() failed=()
measure() {
	local name=$1 report=$results/$1
	shift
	names+=("$name")
	is_selected "$name" || return 0
	selected+=("$name")
	if [ -f "$report.txt" ]; then return 0; fi
	echo "$(date +%T) $name: $*" | tee "$report.partial"
	if "$@" 2>&1 | tee -a "$report.partial"; then
		mv "$report.partial" "$report.txt"
	else
		cat "$report.partial" >>"$report.failed"
		failed+=("$name")
	fi
}

measure edge bin/rubato bench edge --seed 11 --seeds 2
measure new-site bin/rubato bench edge --only late --warmup 60s --duration 50s --seed 161 --seeds 3
measure proxies bin/rubato bench proxies --only routes,unequal,state,all --seed 161 --seeds 5 \
	--chart "$root/docs/pictures/proxies.svg"
measure failing-replica bin/rubato bench proxies --only failing --seed 161
measure overload bin/rubato bench proxies --only spike --seed 161 --seeds 3
measure random-zones make -s random-zones MEASURE=1 ZONES=93501-93700
measure random-zones-servers make -s random-zones MEASURE=1 ZONES=1174,7017,7300,7385 # losses on other seeds
measure random-fleets make -s random-fleets MEASURE=1 SEEDS=830001-830100
measure random-fleets-long make -s random-fleets MEASURE=1 SEEDS=830001-830040 LENGTH=4
measure random-fleets-small make -s random-fleets MEASURE=1 FAMILY=small-sites SEEDS=830001-830060
measure sharing make -s random-fleets MEASURE=1 SEEDS=830001-830100 AGAINST=alone
for family in edge regions siblings; do
	measure "incidents-$family" make -s random-fleets MEASURE=1 FAMILY="$family" SEEDS=830001-830036 INCIDENTS=1
done
# The phase "gateway" needs nearly all of 24 GiB, and README quotes none of its figures.
measure large-catalog make -s large-catalog WITHOUT=gateway
for run in 1 2 3; do
	measure "warm-call-$run" bin/rubato bench invoke --web
	measure "zone-size-$run" bin/rubato sim run scenarios/region/one-zone.yaml --costs
	measure "zone-size-state-$run" bin/rubato sim run scenarios/region/one-zone-state.yaml --costs
	measure "region-$run" make -s region
done
measure peers-objects make -s bench-peers PEERS_FLAGS="--scenes objects --seeds 161 162 163 164 165 166"
for scene in models bursts unequal hot leave; do
	measure "peers-$scene" make -s bench-peers PEERS_FLAGS="--scenes $scene --seeds 161 162 163"
done

real=(bin/rubato bench real --state "$results/testbed" --redo-invalid --seed 71 --rival-seeds 5)
slow_node=("${real[@]}" --scenes slow-node --seeds 3 --policies "rubato,averages,least-loaded")
measure slow-node-60s "${slow_node[@]}"
measure slow-node-15s "${slow_node[@]}" --duration 20s # the fault takes three quarters of it

# Every delay runs on all seeds. A single tuning seed can choose a poor delay by chance, which would flatter Rubato.
rivals=(--policies "rubato,fixed-delay=200ms,fixed-delay=1s,fixed-delay=4s,ch-bl,metronome,least-loaded" --seeds 5)
for scene in query input thumb pipeline infer mix burst deploy; do
	measure "real-$scene" "${real[@]}" "${rivals[@]}" --scenes "$scene"
done
# Only the three best rivals of "burst" run here. "averages" shows what the forest adds.
measure real-burst-default "${real[@]}" --seed 171 --seeds 5 --scenes burst-default \
	--policies rubato,averages,fixed-delay=200ms,ch-bl,metronome

if [ "${#selected[@]}" -eq 0 ]; then
	echo "No measurement matches ${patterns[*]}. These exist: ${names[*]}" >&2
	exit 2
fi
if [ "${#failed[@]}" -gt 0 ]; then
	echo "These measurements failed, and the next run repeats them: ${failed[*]}" >&2
	exit 1
fi
