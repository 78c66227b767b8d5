# `make run` and `make test` are all that a newcomer needs. CONTRIBUTING.md describes the other targets.

GO        ?= go
BIN       := bin/alluvium
PKGS      ?=
TESTFLAGS ?=
FUZZTIME  ?= 10s
UI        := controller/ui/app
UI_BUILT  := controller/ui/dist/index.html
export GO

GO_PROBLEM := $(shell GO=$(GO) scripts/build/prerequisites.sh go)
ifneq ($(GO_PROBLEM),)
$(error $(GO_PROBLEM))
endif
NODE_PROBLEM := $(shell scripts/build/prerequisites.sh node)

# Targets other than race and release compile with the same settings, so each package is compiled
# once for `make run`, `make test` and the scripts. -trimpath also lets clones share the build cache.
#
# The SIMD kernels need this experiment. A plain `go build` works without it, and
# `make GOEXPERIMENT= test` tests that build.
export GOEXPERIMENT ?= simd
export CGO_ENABLED ?= 0
export GOFLAGS := $(shell $(GO) env GOFLAGS 2> /dev/null) -trimpath

# gRPC's trace pages, which Alluvium does not serve, use html/template. Its reflection forces the
# linker to keep every exported method, which slows the linking of each test binary. A -tags flag on
# a command line replaces this one, so scripts repeat the tag.
GOFLAGS += -tags=grpcnotrace

# DEBUG=1 keeps symbols and DWARF for debuggers and perf. Stack traces and pprof work without them.
ifndef DEBUG
GOFLAGS += -gcflags=all=-dwarf=false
STRIP := -s -w
endif

# The compiler is a quarter faster when it collects garbage less often. The programs and tests that
# it builds must not inherit these settings.
FAST_GC := GOGC=500 GOMEMLIMIT=1500MiB

# The environment of the compiler and linker, and the arguments of env(1) for the test binaries.
TOOL_ENV := $(FAST_GC)
TEST_ENV := -u GOGC -u GOMEMLIMIT

# Many tests wait more than they compute, so one more package than there are cores runs at a time.
# `make lint` runs vet, which on an empty cache would analyze every dependency.
GO_TEST = $(TOOL_ENV) $(GO) test -exec 'env $(TEST_ENV)' -p $$(($$(getconf _NPROCESSORS_ONLN) + 1)) -vet=off $(TESTFLAGS)

.PHONY: build run modules stdlib bench-tools ui ui-test ui-shots test test-all test-slow cover race lint fuzz-short fuzz bench integration sqllogic \
	simulation chaos vulncheck nightly docs reference release-ui release image deploy-check cluster-up cluster-down generate clean

# Part of the standard library compiles while the Go modules and the console's packages download.
build:
	@$(MAKE) --silent --no-print-directory -j3 ui modules stdlib
	@$(FAST_GC) scripts/build/build.sh $(BIN) "$(STRIP)"

run: build
	@$(BIN) standalone --demo --data-dir data

# Writes the format fixtures of a new version. See test/formats/README.md.
.PHONY: freeze
freeze:
	@test -f "test/formats/scripts/$(VERSION)/plain.sql" || { echo "VERSION must name a directory of test/formats/scripts"; exit 1; }
	mkdir test/formats/testdata/$(VERSION)
	$(GO_TEST) -short ./controller/state -freeze $(VERSION)
	$(GO_TEST) -run TestFrozen ./ingest/bucket ./query/agg ./test/formats -freeze $(VERSION)

modules:
	@$(GO) list -deps ./cmd/alluvium 2>&1 > /dev/null | awk '!/^go: downloading/ { print } /^go: downloading/ && !n++ { print "Downloading Go modules" }'

stdlib:
	@$(FAST_GC) $(GO) build net/http

bench-tools: build
	@$(FAST_GC) $(GO) build -ldflags "$(STRIP)" -o bin/alluvium-bench ./cmd/alluvium-bench

ifeq ($(NODE_PROBLEM),)
ui: $(UI_BUILT)

ui-test: ui
	cd $(UI) && npm test --silent
else
ui:
	@echo "Skipping the web console; everything else works. To include it, $(NODE_PROBLEM)."

ui-test: ui
endif

$(UI)/node_modules/.package-lock.json: $(UI)/package-lock.json
	@cd $(UI) && npm ci --no-audit --no-fund --loglevel=error > /dev/null

$(UI_BUILT): $(shell find $(UI)/src -type f) $(UI)/index.html $(UI)/vite.config.ts $(UI)/node_modules/.package-lock.json
	@echo "Building the web console"
	@cd $(UI) && rm -rf ../dist/assets && npm run --silent build -- --logLevel warn

# Writes a screenshot of every page to docs/ui while the browser tests run.
ui-shots: build
	mkdir -p docs/ui
	UI_SHOTS=$(CURDIR)/docs/ui scripts/ci/demo-check.sh $$(mktemp -d)
	UI_SHOTS=$(CURDIR)/docs/ui scripts/ci/console-check.sh $$(mktemp -d)

# The fast tests of every package. Hundreds of short compiler and linker runs already keep all cores
# busy, so each is cheapest on one thread and without garbage collection. GOGC=400 saves a fifth of
# the tests' CPU time. test-all repeats the same tests with the default settings.
test: TOOL_ENV := GOGC=off GOMEMLIMIT=1500MiB GOMAXPROCS=1
test: TEST_ENV := -u GOMEMLIMIT -u GOMAXPROCS $(addprefix GOMAXPROCS=,$(GOMAXPROCS)) GOGC=400
test: ui
	$(GO_TEST) -short $(or $(PKGS),./...)

# The fast and the slow tests, and the type check and unit tests of the console.
test-all: $(if $(PKGS),ui,ui-test)
	$(GO_TEST) -timeout 20m $(or $(PKGS),./...)

# What test-all adds to test: only the tests that do more without -short.
test-slow: ui-test
	selected=$$($(GO) run ./test/slowtests) && $(GO_TEST) -timeout 20m $$selected

# Statement coverage of the tests of test-all.
cover: ui
	rm -rf dist/cover && mkdir -p dist/cover
	$(GO_TEST) -count=1 -timeout 30m -coverpkg=./... ./... -args -test.gocoverdir=$(CURDIR)/dist/cover
	scripts/ci/cover.sh dist/cover

# The race detector, by default on the packages that import a synchronization package. RACEFLAGS=
# adds the slow tests.
RACEFLAGS ?= -short
CONCURRENT_PKGS = $$($(GO) list -f '{{.ImportPath}}{{range .Imports}} {{.}}{{end}}' ./... | awk '/ (golang.org\/x\/)?sync( |\/|$$)/ { print $$1 }')
race: export CGO_ENABLED = 1
race: ui
	$(GO_TEST) -race $(RACEFLAGS) -timeout 60m $(or $(PKGS),$(CONCURRENT_PKGS))

# gofmt, vet, staticcheck and the other linters of .golangci.yml; then the GitHub workflows.
lint:
	tool=$$($(FAST_GC) scripts/build/go-tool.sh golangci-lint) && $$tool run $(or $(PKGS),./...)
	tool=$$($(FAST_GC) scripts/build/go-tool.sh actionlint) && $$tool .github/workflows/*.yml

# Each fuzzer for FUZZTIME; `make fuzz` is the long form.
fuzz-short:
	scripts/ci/fuzz.sh $(FUZZTIME)

fuzz:
	scripts/ci/fuzz.sh 60s

# Rewrites the results in docs/benchmarks.md and the README's chart. Run it on an idle machine.
bench: bench-tools
	bench/scripts/bench.sh

# Tests against real services and clients. SUITES="cluster deploy" selects suites.
integration: bench-tools
	scripts/ci/integration.sh $(SUITES)

# Runs the public sqllogictest corpus, or any directory of such files: make sqllogic CORPUS=dir.
# EVERY=20 runs every twentieth file. Without CORPUS, it runs the project's own files.
sqllogic: build
	scripts/ci/sqllogic.sh $(CORPUS) $(EVERY)

# Runs the whole-cluster simulation on a runtime that makes seeds replay: TESTFLAGS=-sim-seeds=1,2.
simulation:
	$(GO) run ./test/simulation/run ./test/simulation -v $(TESTFLAGS)

# Replays the upgrade procedures under load, then injects every kind of fault into a local cluster
# for CHAOS_TIME (default: one hour).
chaos: export CLUSTER_S3 ?= versitygw
chaos: build
	@[ "$$(id -u)" = 0 ] || { echo "make chaos needs root, to create firewall rules and mount disks." >&2; exit 1; }
	scripts/ci/packages.sh curl nftables
	$(GO) test -tags integration,grpcnotrace -count=1 -timeout 30m -v -run 'TestUpgradeProcedures|TestMajorityOfControllersDown' ./test/clustertest -long
	CHAOS_CLOCKS=1 CHAOS_TIME=$${CHAOS_TIME:-1h} $(GO) test -tags integration,grpcnotrace -count=1 -timeout 3h -v -run TestChaos ./test/clustertest

vulncheck: build
	scripts/build/vulncheck.sh

# Runs the long test suites, which take hours. SUITES="fuzz simulation" selects suites.
nightly: bench-tools
	scripts/ci/nightly.sh $(SUITES)

# Builds the documentation site in dist/docs and fails on broken links. Requires Python.
docs:
	scripts/build/docs.sh

# Regenerates docs/reference from the registries and from the descriptions in internal/reference/data.
reference:
	$(GO_TEST) -run '^Test(Reference.*|ErrorsPage|PinotOperations)$$' ./cmd/alluvium ./controller ./internal/sqlerr -rewrite

release-ui: ui
	$(if $(NODE_PROBLEM),$(error A release includes the web console: $(NODE_PROBLEM)))

# Writes archives, packages, bills of materials and checksums to dist/:
# make release PLATFORMS=linux/arm64
release: release-ui
	$(FAST_GC) scripts/build/release.sh $(PLATFORMS)

# Builds the container image from a release binary: make image ARCH=arm64 IMAGE=registry/alluvium:1.0.0
ARCH  ?= $(shell $(GO) env GOARCH)
IMAGE ?= alluvium
image: release-ui
	PACKAGES= scripts/build/release.sh linux/$(ARCH)
	docker build --platform linux/$(ARCH) --tag $(IMAGE) --file deploy/container/Dockerfile dist

# Tests the files in deploy/ without AWS, Kubernetes or Docker. Part of `make integration`.
deploy-check: build
	scripts/ci/deploy-check.sh

cluster-up: build
	scripts/services/cluster.sh up

cluster-down:
	scripts/services/cluster.sh down

generate:
	$(GO) generate ./...

clean:
	rm -rf bin dist data .cluster controller/ui/dist/assets controller/ui/dist/index.html
