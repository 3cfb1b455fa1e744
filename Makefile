# `make help` lists the targets. CI is .ci/run, as root.

GO ?= go

# krb5kdc and iptables are there. On Debian, only root's PATH has it.
export PATH := $(PATH):/usr/sbin

# A folder has this name, too.
.PHONY: test

## Every day

build: ## the binary, in bin/
	$(GO) build -trimpath -ldflags "-X main.commit=$$(git rev-parse HEAD 2>/dev/null)" -o bin/oncegate ./cmd/oncegate

help: ## this list
	@awk -F ':.*## ' '/^## / { print "\n" substr($$0, 4) } /^[a-z-]+:.*## / { printf "  %-15s %s\n", $$1, $$2 }' Makefile

test: tools unit ## Oncegate's own packages, and the common cases on real Kafka

demo: ## loses acknowledgements on purpose, and shows what is stored
	$(GO) run ./cmd/oncegate demo

## What CI runs

test-all: test more long ## all that CI runs, except the image; then the long cases

# These only compute, and have no time limits. CI gives them the time in which the others wait.
SPARE := chart lint exhaustive
# The documentation's tests, in suites, need the chart's tools.
MORE := race compat clusters faults defaults-short suites
more: $(SPARE) $(MORE) ## what CI runs after `make test`, except the image

ci-stages:
	@echo $(MORE)

ci-spare-stages:
	@echo $(SPARE) image-compile

# Fills Go's cache with what `make image` compiles.
image-compile:
	packaging/build.sh /dev/null dev unknown

tools: ## installs what `make test` needs and this machine lacks, on Debian and Ubuntu
	@test/install.sh java=default-jdk-headless javac=default-jdk-headless mvn=maven kcat=kcat redis-server=redis-server gcc=gcc

more-tools: tools ## the same for all other tests
	@test/install.sh krb5kdc=krb5-kdc kadmin.local=krb5-admin-server iptables=iptables ip=iproute2 curl=curl jq=jq git=git npm=npm python3=python3 \
		chromium=chromium zsh=zsh fish=fish
	@python3 -c 'import ensurepip' 2>/dev/null || test/install.sh ensurepip=python3-venv

lint: ## gofmt, go vet, staticcheck, and the linters of the other languages
	@test -z "$$(gofmt -l .)" || { echo "these files need gofmt -w:"; gofmt -l .; exit 1; }
	$(GO) vet ./...
	$(GO) tool staticcheck ./...
	test/lint.sh

# These folders are modules of their own, with large dependencies. The flags are those of
# test/chart/tools.sh, so that both use the same compiled libraries.
MODULES := packaging/tools test/chart/tools test/kube test/clients/confluent-kafka-go
lint-modules: export GOFLAGS += -trimpath -tags=remove_all_sd
lint-modules:
	staticcheck=$$(GOFLAGS= $(GO) tool -n staticcheck) && for m in $(MODULES); do (cd $$m && $(GO) vet ./... && $$staticcheck ./...) || exit 1; done

docs-test: more-tools ## the documentation: runs its commands and examples, and checks links, settings and log messages
	$(GO) test ./test/docs -count=1 -v

# A slow test names its target on its first line, such as tier.Long(t); see test/tier. In any other
# target, it skips itself. `make test` and `make suites` run the tests without such a line.
unit race stalls: export TEST_TIER := test
exhaustive: export TEST_TIER := exhaustive
suites: export TEST_TIER := suites
clusters: export TEST_TIER := clusters
faults: export TEST_TIER := faults
long: export TEST_TIER := long

space := $() $()
# $(call marked,CALLS,FLAGS) searches for the calls, which are names of functions in test/tier.
marked = grep -rE $2 --include='*_test.go' '^[[:space:]]tier\.($(subst $(space),|,$1))\(t\)' .
# $(call tests,CALLS) is a pattern for exactly the tests with one of these calls.
tests = '^($(subst $(space),|,$(sort $(shell $(call marked,$1,-h -B1) | sed -n 's/^func \(Test[[:alnum:]_]*\).*/\1/p'))))$$'
# $(call packages,CALLS) lists their packages.
packages = $(sort $(patsubst %/,%,$(dir $(shell $(call marked,$1,-l)))))

PRODUCT := . ./cmd/... ./dedup/... ./internal/... ./proxy/... ./upstream/...
# These only compute. The race detector would find nothing there, and make their tests many times slower.
WITHOUT_RACE := ./dedup ./dedup/stamp ./dedup/keys ./dedup/emulate ./internal/kafka/wire ./internal/kafka/records ./internal/config ./internal/config/certs
# These are slow to test, and no record passes through them. They run in `make suites`.
ACCESSORIES := ./cmd/oncegate/internal/inject ./cmd/oncegate/internal/demo ./cmd/oncegate/internal/ui
# $(call others,PATTERNS,PACKAGES) lists the packages that match, except these.
others = $(filter-out $2,$(patsubst github.com/oncegate/oncegate%,.%,$(shell $(GO) list -e -find $1)))
UNITS = $(call others,$(PRODUCT),$(ACCESSORIES))
SUITES = ./test/hostile ./test/differential ./test/security $(ACCESSORIES) \
	$(call others,./packaging ./test/...,$(foreach p,e2e compat defaults simulate pods,./test/$p ./test/$p/%))
# These run one at a time: on a busy machine, clients give up on answers that they have received.
ALONE := ./test/chaos ./test/clients ./test/e2e
# -count=1: the test cache would miss changes of the binary that some tests build.
# -vet=off: `make lint` does that, and it would have to read all libraries again for -race.
TEST = $(GO) test -count=1 -vet=off
# By default, each process with the race detector sleeps for a second before it ends.
RACE = GORACE=atexit_sleep_ms=0 $(TEST) -race -timeout 25m
# Compiles packages, and links nothing. On a new machine, commands that run side by side would all
# compile the same libraries.
COMPILE = $(GO) list -export -f '{{""}}'
# Many tests mostly wait, and others use only one core.
SIDE_BY_SIDE = $(MAKE) --no-print-directory --keep-going --jobs
NOT_RUN = if [ -s $(NOT_RUN_FILE) ]; then echo; echo "*** NOT RUN:"; cat $(NOT_RUN_FILE); fi

unit race suites clusters faults long: export NOT_RUN_FILE := $(CURDIR)/.not-run
# Real Kafka comes last, and alone. Beside the compiler or other tests, its controller starves.
unit:
	@rm -f $(NOT_RUN_FILE)
	@code=0; $(TEST) -p 4 -parallel 6 $(UNITS) || code=1; \
		$(TEST) -parallel 4 ./test/e2e || code=1; \
		$(NOT_RUN); exit $$code

race: tools ## the tests of `make test`, with the race detector
	@rm -f $(NOT_RUN_FILE)
	@code=0; $(RACE) -p 3 $(filter-out $(WITHOUT_RACE),$(UNITS)) || code=1; \
		$(RACE) -parallel 4 ./test/e2e || code=1; \
		$(NOT_RUN); exit $$code

exhaustive: ## the model checks of small worlds, and other tests that compute for long
	@$(TEST) -timeout 60m -run $(call tests,Exhaustive) $(call packages,Exhaustive)

suites: more-tools ## the simulation, attacks, logins, the documentation, the injector, the demo, the status page and the packages
	@rm -f $(NOT_RUN_FILE)
	@$(COMPILE) ./cmd/oncegate
	@$(SIDE_BY_SIDE) suites-race suites-plain
	@$(NOT_RUN)

suites-race:
	@$(RACE) $(SUITES)
	@$(RACE) -run $(call tests,Suites) $(call packages,Suites)

suites-plain:
	$(TEST) -timeout 25m ./test/simulate
	$(RACE) -short ./test/simulate
	@$(TEST) -run $(call tests,WithoutRace) $(call packages,WithoutRace)

clusters: more-tools ## the cases that start a Kafka of their own, and rare cases on real Kafka
	@rm -f $(NOT_RUN_FILE)
	@$(COMPILE) -race -test $(call packages,Clusters)
	@$(RACE) -p 3 -run $(call tests,Clusters) ./test/e2e ./test/security $(call packages,Clusters)
	@$(NOT_RUN)

faults: more-tools ## a few cells of the matrices of chaos and clients, kills with and without keys, leaders that move, and emulate; needs root
	@rm -f $(NOT_RUN_FILE)
	@$(RACE) -p 1 -run $(call tests,Faults) $(call packages,Faults)
	@$(NOT_RUN)

long: more-tools ## the long cases; needs root
	@rm -f $(NOT_RUN_FILE)
	@$(TEST) -run $(call tests,Long) $(filter $(WITHOUT_RACE),$(call packages,Long))
	@$(RACE) -p 2 -run $(call tests,Long) $(filter-out $(ALONE) $(WITHOUT_RACE),$(call packages,Long))
	@$(RACE) -p 1 -run $(call tests,Long) $(filter $(ALONE),$(call packages,Long))
	@$(NOT_RUN)

defaults-short: more-tools ## a few libraries of `make defaults`
	$(TEST) -timeout 25m ./test/defaults

ui-test: ## the status page in a real browser. UI="-images $(CURDIR)/docs/images" renews the pictures
	@test/install.sh chromium=chromium
	$(GO) test -count=1 -v -timeout 10m ./cmd/oncegate/internal/ui $(UI)

chart: ## the Helm chart and the Dockerfile: linters, schemas, unit tests, alerts; builds its tools once
	test/chart/run.sh

image: ## builds the image with buildah and runs it; needs root; installs buildah if it is missing
	test/chart/image.sh

release: ## builds the files of a release in dist/, the image too; the version is the tag of this commit; PLATFORMS=linux/amd64 limits it
	packaging/release.sh

## Longer runs, started by hand

kube: ## the chart in a real API server; the first run builds the server in 7 minutes, and installs etcd if it is missing
	test/kube/run.sh

pods: tools ## the chart with real pods, on a node of its own or in the cluster of PODS_KUBECONFIG; needs root (PODS: flags such as -test.short)
	test/pods/run.sh $(PODS)

# The delays keep functions from being inlined, which changes what they allocate.
STALL ?= $(sort $(filter-out ./dedup%,$(UNITS)) $(filter-out %/ui,$(ACCESSORIES)))
stalls: tools ## delays and suspends each test at random, to find those that depend on luck or on the machine's speed (STALL: flags and packages)
	$(GO) run ./test/stall -skip Alloc $(STALL)

BATCHES ?= 100000
differential: ## sends random histories to real Kafka, directly and through Oncegate, and compares every answer
	$(GO) test ./test/differential -count=1 -v -timeout 60m -parallel 5 -batches $(BATCHES)

modelcheck: ## checks every state of small worlds in the cores, and that planted bugs are found
	$(GO) test ./dedup ./dedup/stamp ./dedup/keys ./dedup/emulate ./internal/kafka/resolver ./proxy/internal/writer/core -count=1 -v -timeout 60m -run 'TestModelCheck' -full
	$(GO) test ./internal/ids/replay -count=1 -v -run TestModelCheck

SEEDS ?= 10000
simulate: ## tests the whole proxy in a simulation with SEEDS seeds; prints the smallest plan that still fails
	$(GO) test ./test/simulate -count=1 -v -timeout 120m -run 'TestSeeds|TestControl|TestPlanted' -seeds $(SEEDS) -for 50m -results $(CURDIR)/test/results
	$(GO) test ./test/simulate -count=1 -v -timeout 60m -run 'TestStream|TestKafkaAlone|TestFlaws' -seeds 3000

security: ## each way to authenticate, on either side, with right, wrong, expired and replaced secrets
	$(GO) test ./test/security -count=1 -v -timeout 30m -run . -full -results $(CURDIR)/test/results/security.csv

stamp: ## producers without a producer id, of six client libraries, on real Kafka: equal messages, lost answers and kills
	$(GO) test ./test/e2e -count=1 -v -timeout 60m -run 'TestPlainProducers|TestEqual|TestKilled' -clicks 20s -clients -lost 300 -gate-kills 20 -broker-kills 5 -results $(CURDIR)/test/results

STORES ?= redis valkey kvrocks
KEY_KILLS = $(GO) test ./test/e2e -count=1 -v -timeout 60m -crashes 20 -run 'TestKeys(OutliveKills|AtEachStep)/^($1)'
keys: ## programs that are killed 100 times and send again, with keys, while Oncegates and brokers are killed or frozen, and leaders move; every client library; then keys-stores
	$(call KEY_KILLS,control|memory)
	$(GO) test ./test/clients -count=1 -v -timeout 60m -run TestKeys -full
	$(MAKE) keys-stores

keys-stores: ## for each of STORES: the same with a shared store, and masters that die, hang or lose keys; installs Valkey and Kvrocks with micromamba
	for store in $(STORES); do export ONCEGATE_TEST_STORE=$$store; echo "*** $$store"; \
		$(GO) test ./internal/store/keystore ./test/fill -count=1 && \
		$(GO) test ./test/stores -count=1 -v -timeout 30m -parallel 4 -full && \
		$(call KEY_KILLS,shared|emptied) || exit 1; \
	done

defaults: ## client libraries with nothing set but their bootstrap server, each beside a twin that goes straight to Kafka
	$(GO) test ./test/defaults -count=1 -v -timeout 120m -full

recipes: tools ## the recipes of docs/recipes.md: kills Debezium, rsyslog, Spring and others while they send, beside controls; updates the page's table
	@python3 -c 'import ensurepip' 2>/dev/null || test/install.sh ensurepip=python3-venv
	$(GO) test ./test/recipes -count=1 -v -timeout 60m -full -update

compat: tools ## what the releases offer still works, and what they have stored still opens
	$(GO) test ./test/compat -count=1

moving: ## idempotent producers of six client libraries while leaders move, and a broker and two Oncegates restart, beside controls; 8 minutes
	$(GO) test ./test/e2e -count=1 -v -timeout 60m -run TestLeadersKeepMoving -clients

chaos: ## breaks everything at every moment, with control runs; needs root
	$(GO) test ./test/chaos -count=1 -v -timeout 60m -run 'TestMatrix|TestScenarios|TestTroubles|TestUnanswered' -full -results $(CURDIR)/test/results

kills: ## the part of chaos that kills Oncegate, 100 times at each of the five moments of a request; needs root; 10 minutes
	$(GO) test ./test/chaos -count=1 -v -timeout 60m -run TestMatrix -full -only 'sidecar, kill' -kills 100

emulate: ## the faults of chaos, with a Kafka that gets no producer ids; needs root
	$(GO) test ./test/chaos -count=1 -v -timeout 60m -run 'TestWithoutIdempotence|TestFrozenBroker' -full -results $(CURDIR)/test/results

MINUTES ?= 30
soak: ## mixed clients and faults for MINUTES
	$(GO) test ./test/chaos -count=1 -v -timeout 600m -run TestSoak -minutes $(MINUTES) -figures $(CURDIR)/test/results

clients: ## thirteen client libraries, with every codec, while answers get lost and Oncegate and brokers are killed; about 20 minutes
	$(GO) test ./test/clients -count=1 -v -timeout 90m -run 'TestMatrix|TestClientsAreDocumented' -full -results $(CURDIR)/test/results/clients.jsonl -update

FUZZTIME ?= 1000000x
fuzz: ## every parser, and whole connections; FUZZTIME (executions, or a time) each
	@for f in $$(grep -roE --include='*_test.go' '^func Fuzz[[:alnum:]]+' . | sed 's/:func /:/'); do \
		$(GO) test $${f%/*} -run XXX -fuzz "^$${f#*:}$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 10x || exit 1; \
	done

vulncheck: ## known vulnerabilities in the binary's code and modules; the database comes from the Go proxy
	$(GO) run ./test/vulncheck -show verbose ./cmd/...

floods: ## 2,000 connections, opened and torn down 20 times
	$(GO) test ./test/hostile -count=1 -v -run ComeAndGo -connections 2000 -times 20

bench: ## all measurements of docs/performance.md and test/results/bench, 55 minutes; updates their tables and plots (BENCH: flags)
	$(GO) run ./test/bench all $(BENCH)

bench-compare: ## compares this tree with the revision REV by benchstat: Go benchmarks and whole proxies, in turns; 3 minutes
	$(GO) run ./test/bench compare -rounds 10 -revision $(REV)
