# Rubato. `make` alone prints the targets.
SHELL := /bin/sh
GO ?= go
BIN := bin
DEMO_FLAGS ?=
# The commit, which Go itself stamps neither in a git worktree nor where -buildvcs=false is set; empty without git.
COMMIT = $(shell git ls-files --error-unmatch go.mod >/dev/null 2>&1 && \
	TZ=UTC git log -1 --date=format-local:%Y-%m-%dT%H:%M:%SZ --format=%H,%cd && { test -z "$$(git status --porcelain)" || echo ,modified; })
TRIMPATH = -trimpath
BUILD = $(GO) build $(TRIMPATH) -ldflags "-X 'github.com/rubato-faas/rubato/internal/ops.commit=$(COMMIT)'"

.DEFAULT_GOAL := help
.PHONY: help build functions demo test race soak lint law fmt vet ci demo-short fuzz bench sim bench-learn-peers bench-learn-ablation sim-vs-live experiments experiments-short e2e screenshots chaos package clean FORCE

help: ## print the targets
	@grep -hE '^[a-z0-9-]+:.*## ' $(MAKEFILE_LIST) | awk -F ':.*## ' '{printf "  make %-21s %s\n", $$1, $$2}'

build: functions ## build the four binaries and the example functions into bin/
	$(BUILD) -o $(BIN)/rubato ./cmd/rubato
	$(BUILD) -o $(BIN)/rubato-global ./cmd/global
	$(BUILD) -o $(BIN)/rubato-zone ./cmd/zone
	$(BUILD) -o $(BIN)/rubato-node ./cmd/node

functions: ## build the example functions into bin/functions/
	@sh examples/functions/build.sh $(BIN)/functions

demo: build ## start a cluster, drive a real workload under four policies, print what was gained (3 minutes)
	$(BIN)/rubato demo $(DEMO_FLAGS)

demo-short: build ## the demo in a short form, its JSON checked
	$(BIN)/rubato demo --short -o json > $(BIN)/demo.json
	$(BIN)/rubato demo --check $(BIN)/demo.json

# These have no goroutines of their own: internal/lint sees to that for the cores among them.
PURE = ./api/... ./coordinator ./coordinator/catalog ./internal/lint ./lab/disasters ./lab/experiments ./learner \
	./nodeagent ./sim/failover ./zonesched ./zonesched/baseline ./zonesched/breaker ./zonesched/policy ./zonesched/record
# The race detector needs cgo and a C compiler.
RACE = $(shell $(GO) build -race ./internal/racetest 2>/dev/null && echo -race)
# Files with tests that leave the race detector out.
UNRACED = $(shell grep -rl --include='*_test.go' 'racetest\.Skip' .)
TEST_FLAGS ?=
# Tests with goroutines mostly wait, for processes and timers. So more of them run at once than there are cores, and the
# longest packages begin first.
WAITING = -p 4
SLOW = ./test/... ./cmd/rubato ./machine ./zonesched/zoned ./objectstore/jsstore ./sandbox/... ./sim/... ./gateway
# After a failover, nodes have half a second to report what runs. Beside other tests, some may take longer.
ALONE = ./test/chaos
# By default, each program with the race detector sleeps for a second before it ends.
GORACE ?= atexit_sleep_ms=50

# Property tests try the same cases in each run, here and in CI. make soak tries new ones.
test: export RAPID_SEED ?= 1
test: functions ## every test, once: with the race detector where there are goroutines
	$(GO) test $(TEST_FLAGS) $(PURE)
	$(GO) test $(TEST_FLAGS) -run none -bench LargeZone -benchtime 1x ./zonesched
	@$(if $(RACE),,echo "The race detector needs cgo and a C compiler, which are not here: all tests run without it.")
	GORACE='$(GORACE)' $(GO) test $(TEST_FLAGS) $(RACE) $(ALONE)
	GORACE='$(GORACE)' $(GO) test $(TEST_FLAGS) $(RACE) $(WAITING) -timeout 20m \
		$$($(GO) list $(SLOW) ./... | grep -vxF "$$($(GO) list $(PURE) $(ALONE))")
	$(if $(RACE),$(GO) test $(TEST_FLAGS) -timeout 20m -run "^($$(awk -f internal/racetest/unraced.awk $(UNRACED) | paste -sd '|' -))$$" $(sort $(dir $(UNRACED))))

race: test

soak: functions ## the long forms of tests: many seeds, long simulations, measurements of live clusters
	RUBATO_SOAK=1 RAPID_CHECKS=1000 $(GO) test -count=1 -timeout 3h $$(grep -rlE --include='*_test.go' 'internal/soaktest|pgregory.net/rapid' . | xargs -n1 dirname | sort -u)

law: ## the checks of the code: layers, pure cores, direct imports
	$(GO) test -count=1 ./internal/lint

fmt: ## fail on files that gofmt would change
	@bad=$$(gofmt -l $$(git ls-files '*.go')); if [ -n "$$bad" ]; then echo "not gofmt'ed:"; echo "$$bad"; exit 1; fi

vet: ## go vet
	$(GO) vet ./...

lint: fmt vet law ## formatting, vet, staticcheck and the checks of the code; golangci-lint too where it is installed
	GOGC=400 GOMEMLIMIT=4GiB $(GO) tool staticcheck ./...
	@s=$$($(GO) tool -n staticcheck) && for module in deploy/package deploy/terraform/aws-schema; do \
		(cd $$module && $(GO) vet ./... && $$s ./...) || exit 1; done
	@if command -v golangci-lint >/dev/null 2>&1; then golangci-lint run; else echo "golangci-lint is not installed: its checks (.golangci.yml) were left out"; fi

fuzz: ## every fuzz target for ten seconds
	@for p in $$($(GO) list ./...); do for f in $$($(GO) test -list '^Fuzz' $$p | grep '^Fuzz'); do \
		$(GO) test -run '^$$' -fuzz "^$$f$$" -fuzztime 10s -fuzzminimizetime 1x $$p || exit 1; done; done

bench: ## the Go benchmarks, with allocations
	$(GO) test -run '^$$' -bench . -benchmem ./...

bench-learn-peers: build ## the forest beside scikit-learn's (python3-sklearn), on generated streams or DATA=folder
	$(BIN)/rubato lab learn --peers $(if $(DATA),--data $(DATA))

bench-learn-ablation: build ## the forest without each of its parts, on generated streams or DATA=folder
	$(BIN)/rubato lab learn --ablation $(if $(DATA),--data $(DATA))

sim: build ## compare the policies on every scenario, ten seeds each (minutes)
	@for s in scenarios/*.yaml; do $(BIN)/rubato sim compare $$s || exit 1; done

sim-vs-live: build ## how far the simulator is from a live cluster on this host (6 minutes; wants a quiet host)
	$(BIN)/rubato lab sim-vs-live

# Results are kept by a hash of the program: without what Go stamps into it of the checkout, which the first page changes.
$(BIN)/rubato-experiments: FORCE
	$(GO) build $(TRIMPATH) -buildvcs=false -o $@ ./cmd/rubato
FORCE:

experiments: $(BIN)/rubato-experiments ## write docs/experiments anew (less than an hour; goes on where it stopped)
	$< lab experiments lab/plan.yaml

experiments-short: $(BIN)/rubato-experiments ## the same in a short form, pages under bin/experiments
	$< lab experiments lab/plan.yaml --short --out $(BIN)/experiments --cache $(BIN)/experiments/cache

e2e: functions ## the whole-system tests only: real processes, real faults
	$(GO) test -count=1 ./test/...

screenshots: ## take the pictures of docs/dashboard.md anew, of a cluster at work (needs Chromium; wants a quiet host)
	@mkdir -p docs/pictures
	RUBATO_PICTURES=$(abspath docs/pictures) $(GO) test -count=1 -v -run TestPictures ./test/dashboard

# The FAULT names are in test/chaos/faults_test.go.
chaos: ## kill, pause and cut off daemons under load, write bin/chaos.md (25 minutes; one fault: FAULT=kill-leader)
	@mkdir -p $(BIN)
	RUBATO_CHAOS=$(abspath $(BIN))/chaos.md RUBATO_CHAOS_FAULT=$(FAULT) \
		$(GO) test -count=1 -v -timeout 2h -run TestFaults ./test/chaos

# On a clean checkout, compiling takes half of the time: here, programs share what the tests have compiled. vet has run.
ci: TRIMPATH =
ci: TEST_FLAGS = -shuffle=on -vet=off
ci: lint test demo-short experiments-short ## what CI runs

package: ## .deb, .rpm, .tar.gz and container images into bin/package/, for example VERSION=1.2.3 ARCHES=amd64
	@GO='$(GO)' COMMIT='$(COMMIT)' sh deploy/package/build.sh $(BIN)/package

clean: ## remove bin/
	rm -rf $(BIN)
