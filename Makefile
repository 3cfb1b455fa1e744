# `make help` lists the targets. docs/dev/testing.md explains the levels of tests. CI is .ci/run, as root.

GO ?= go

# krb5kdc and iptables are there. On Debian, only root's PATH has it.
export PATH := $(PATH):/usr/sbin

# $(call others,PATTERNS,PACKAGES) lists the packages that match, except these.
others = $(filter-out $2,$(patsubst github.com/oncegate/oncegate%,.%,$(shell $(GO) list -e -find $1)))
PRODUCT := . ./cmd/... ./dedup/... ./internal/... ./proxy/... ./upstream/...
# These are slow to test, and no record passes through them.
ACCESSORIES := ./cmd/oncegate/internal/inject ./cmd/oncegate/internal/demo ./cmd/oncegate/internal/ui
# These mostly wait. They begin first, so that no core is idle at the end.
WAITING := ./cmd/oncegate/internal/cli ./proxy/test/ids ./cmd/oncegate/internal/telemetry ./proxy/test/joining ./internal/store/redisstore
UNITS = $(WAITING) $(call others,$(PRODUCT),$(ACCESSORIES) $(WAITING))
SUITES = ./test/hostile ./test/differential ./test/security $(ACCESSORIES) \
	$(call others,./packaging ./test/...,$(foreach p,e2e compat defaults simulate pods,./test/$p ./test/$p/%))
# These only compute. The race detector would find nothing there, and make their tests many times slower.
WITHOUT_RACE := ./dedup ./dedup/stamp ./dedup/ids ./dedup/emulate ./internal/kafka/wire ./internal/kafka/records ./internal/config ./internal/config/certs

# The packages that have tests with a suffix. A test in levels_test.go fails if one is missing.
COMPUTING := ./dedup/... ./internal/config ./internal/config/certs ./proxy/writer/core
ON_EMBEDDED := ./proxy ./proxy/test/... ./proxy/conn/relay ./cmd/oncegate/internal/restore ./internal/config/credentials ./internal/store/redisstore
ON_KAFKA := ./test/e2e ./test/security ./cmd/oncegate/internal/cli ./cmd/oncegate/internal/auditing ./internal/audit/scan ./upstream
# These run one at a time: on a busy machine, clients give up on answers that they have received.
ALONE := ./test/chaos ./test/clients ./test/e2e
# -count=1: the test cache would miss changes of the binary that some tests build.
# -vet=off: `make lint` does that, and it would have to read all libraries again for -race.
TEST = $(GO) test -count=1 -vet=off
# No test in UNITS builds a binary, so those that an edit can't affect need not run again. CI runs them all the same.
TEST_CACHED = $(if $(CI),$(TEST),$(GO) test -vet=off)
# By default, each process with the race detector sleeps for a second before it ends.
RACE = GORACE=atexit_sleep_ms=0 $(TEST) -race -timeout 25m
# Compiles packages, and links nothing. On a new machine, commands that run side by side would all
# compile the same libraries.
COMPILE = $(GO) list -export -f '{{""}}'
# A test that lacks a tool adds a line to this file.
unit race suites clusters faults: export NOT_RUN_FILE := $(CURDIR)/.not-run
NOT_RUN = if [ -s $(NOT_RUN_FILE) ]; then echo; echo "*** NOT RUN:"; cat $(NOT_RUN_FILE); fi

## Every day

build: ## the binary, in bin/
	$(GO) build -trimpath -ldflags "-X main.commit=$$(git rev-parse HEAD 2>/dev/null)" -o bin/oncegate ./cmd/oncegate

help: ## this list
	@awk -F ':.*## ' '/^## / { print "\n" substr($$0, 4) } /^[a-z-]+:.*## / { printf "  %-15s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

demo: ## loses acknowledgements on purpose, and shows what is stored
	$(GO) run ./cmd/oncegate demo

packages: ## only the archives and Debian packages of a release, in dist/; PLATFORMS=linux/amd64 limits it
	packaging/release.sh packages

release: ## builds a release in dist/: first archives and Debian packages, then the image and the chart; PLATFORMS=linux/amd64 limits it
	packaging/release.sh

publish: ## builds a release for Linux, and pushes its image and its chart to REGISTRY, such as registry.example.com/team
	packaging/release.sh publish

## The three levels of tests; the third is release-check

# A folder has this name, too.
.PHONY: test
test: tools unit ## before a commit: Oncegate's own packages, and the common cases on real Kafka

# These only compute, and have no time limits. CI gives them the time in which the others wait.
SPARE := chart lint exhaustive
# The documentation's tests, in suites, need the chart's tools.
MORE := race compat clusters faults defaults-short suites
more: $(SPARE) $(MORE) ## what CI runs after `make test`, except the image

# Real Kafka comes last, and alone. Beside the compiler or other tests, its controller starves.
unit:
	@rm -f $(NOT_RUN_FILE)
	@code=0; $(TEST_CACHED) -p 4 -parallel 12 $(UNITS) || code=1; \
		$(TEST) -parallel 4 ./test/e2e || code=1; \
		$(NOT_RUN); exit $$code

## The stages of CI

race: tools ## the tests of `make test`, with the race detector
	@rm -f $(NOT_RUN_FILE)
	@code=0; $(RACE) -p 3 $(filter-out $(WITHOUT_RACE),$(UNITS)) || code=1; \
		$(RACE) -parallel 4 ./test/e2e || code=1; \
		$(NOT_RUN); exit $$code

exhaustive: ## the _Slow tests that only compute, such as the model checks of small worlds
	@$(TEST) -timeout 60m -run _Slow $(COMPUTING)

clusters: more-tools ## the _Slow tests of the packages that use real Kafka
	@rm -f $(NOT_RUN_FILE)
	@$(COMPILE) -race -test $(ON_KAFKA)
	@$(RACE) -p 3 -run _Slow $(ON_KAFKA)
	@$(NOT_RUN)

faults: more-tools ## the tests that end in _Alone: chaos, clients, kills, and leaders that move; needs root
	@rm -f $(NOT_RUN_FILE)
	@$(RACE) -p 1 -run _Alone $(ALONE)
	@$(NOT_RUN)

suites: more-tools ## the other _Slow and the _NoRace tests; the simulation, attacks, logins, the documentation, the accessories and the packages
	@rm -f $(NOT_RUN_FILE)
	@$(COMPILE) ./cmd/oncegate
	@$(MAKE) --no-print-directory --keep-going --jobs suites-race suites-plain
	@$(NOT_RUN)

suites-race:
	@$(RACE) $(SUITES)
	@$(RACE) -run _Slow $(ON_EMBEDDED)

suites-plain:
	$(TEST) -timeout 40m -run . ./test/simulate
	$(RACE) -short ./test/simulate
	@$(TEST) -run _NoRace $(ON_EMBEDDED)
	$(TEST) -run TestPagesHaveTheirSteps ./test/pods

defaults-short: more-tools ## a few libraries of `make defaults`
	$(TEST) -timeout 25m ./test/defaults

compat: tools ## what the releases offer still works, and what they have stored still opens
	$(GO) test ./test/compat -count=1 -timeout 30m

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

chart: ## the Helm chart and the Dockerfile: linters, schemas, unit tests, alerts; builds its tools once
	test/chart/run.sh

image: ## builds the image with buildah and runs it; needs root; installs buildah if it is missing
	test/chart/image.sh

# Fills Go's cache with what `make image` compiles.
image-compile:
	packaging/build.sh /dev/null dev unknown

ci-stages:
	@echo $(MORE)

ci-spare-stages:
	@echo $(SPARE) image-compile

tools: ## installs what `make test` needs and this machine lacks, on Debian and Ubuntu
	@test/install.sh java=default-jdk-headless javac=default-jdk-headless mvn=maven kcat=kcat redis-server=redis-server gcc=gcc

more-tools: tools ## the same for all other tests
	@test/install.sh krb5kdc=krb5-kdc kadmin.local=krb5-admin-server iptables=iptables ip=iproute2 curl=curl jq=jq git=git npm=npm python3=python3 \
		chromium=chromium zsh=zsh fish=fish docker-registry=docker-registry
	@python3 -c 'import ensurepip' 2>/dev/null || test/install.sh ensurepip=python3-venv

include test/full.mk
