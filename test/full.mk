# The Makefile includes this file.

## The full suites, started by hand

docs-test: more-tools ## the documentation: runs its commands and examples, and checks links, settings and log messages
	$(GO) test ./test/docs -count=1 -v
	$(GO) test ./test/pods -count=1 -run TestPagesHaveTheirSteps

ui-test: ## the status page in a real browser. UI="-images $(CURDIR)/docs/images" renews the pictures
	@test/install.sh chromium=chromium
	$(GO) test -count=1 -v -timeout 10m ./cmd/oncegate/internal/ui $(UI)

kube: ## the chart in a real API server; the first run builds the server in 7 minutes, and installs etcd if it is missing
	test/kube/run.sh

pods: tools ## the chart with real pods, on a node of its own or in the cluster of PODS_KUBECONFIG; needs root (PODS: flags such as -test.short)
	test/pods/run.sh $(PODS)

# The delays keep functions from being inlined, which changes what they allocate.
STALL ?= $(sort $(filter-out ./dedup%,$(UNITS)) $(filter-out %/ui,$(ACCESSORIES)))
stalls: tools ## delays and suspends each test at random, to find those that depend on luck or on the machine's speed (STALL: flags and packages)
	$(GO) run ./test/stall -skip 'Alloc|_(Slow|Alone|NoRace|Long)$$' $(STALL)

BATCHES ?= 100000
differential: ## sends random histories to real Kafka, directly and through Oncegate, and compares every answer
	$(GO) test ./test/differential -count=1 -v -timeout 60m -parallel 5 -batches $(BATCHES)

modelcheck: ## checks every state of small worlds in the cores, and that planted bugs are found
	$(GO) test ./dedup ./dedup/stamp ./dedup/keys ./dedup/emulate ./internal/kafka/resolver ./proxy/internal/writer/core -count=1 -v -timeout 60m -run 'TestModelCheck' -full
	$(GO) test ./internal/ids/replay -count=1 -v -run TestModelCheck

SEEDS ?= 10000
simulate: ## tests the whole proxy in a simulation with SEEDS seeds; prints the smallest plan that still fails
	$(GO) test ./test/simulate -count=1 -v -timeout 120m -run 'TestSeeds|TestControl|TestPlanted' -seeds $(SEEDS) -for 50m -results $(CURDIR)/test/results
	$(GO) test ./test/simulate -count=1 -v -timeout 120m -run 'TestStream|TestKafkaAlone|TestFlaws' -seeds 3000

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
		$(GO) test ./internal/store/keystore ./test/fill -count=1 -run . && \
		$(GO) test ./test/stores -count=1 -v -timeout 30m -parallel 4 -full && \
		$(call KEY_KILLS,shared|emptied) || exit 1; \
	done

defaults: ## client libraries with nothing set but their bootstrap server, each beside a twin that goes straight to Kafka
	$(GO) test ./test/defaults -count=1 -v -timeout 120m -full

recipes: tools ## the recipes of docs/recipes.md: kills Debezium, rsyslog, Spring and others while they send, beside controls; updates the table of results
	@python3 -c 'import ensurepip' 2>/dev/null || test/install.sh ensurepip=python3-venv
	$(GO) test ./test/recipes -count=1 -v -timeout 60m -full -update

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
	$(GO) test ./test/clients -count=1 -v -timeout 30m -run TestOrderlyRestart -full

FUZZTIME ?= 1000000x
fuzz: ## every parser, and whole connections; FUZZTIME (executions, or a time) each
	@for p in $$($(GO) list $(PRODUCT) ./test/hostile); do \
		names=$$($(GO) test $$p -list '^Fuzz') || exit 1; \
		for name in $$names; do case $$name in Fuzz*) \
			$(GO) test $$p -run XXX -fuzz "^$$name$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 10x || exit 1;; \
		esac; done; \
	done

vulncheck: ## known vulnerabilities in the binary's code and modules; the database comes from the Go proxy
	$(GO) run ./test/vulncheck -show verbose ./cmd/...

floods: ## 2,000 connections, opened and torn down 20 times
	$(GO) test ./test/hostile -count=1 -v -run ComeAndGo -connections 2000 -times 20

bench: ## all measurements of docs/dev/measurements.md and test/results/bench, 55 minutes; updates their tables and plots (BENCH: flags)
	$(GO) run ./test/bench all $(BENCH)

bench-compare: ## compares this tree with the revision REV by benchstat: Go benchmarks and whole proxies, in turns; 3 minutes
	$(GO) run ./test/bench compare -rounds 10 -revision $(REV)
