# Verbs of daily work. `make run` and `make test` are all that a newcomer needs.

GO        ?= go
BIN       := bin/alluvium
PKGS      := ./...
UI        := controller/ui/app
UI_BUILT  := controller/ui/dist/index.html
# The kernels' vector twins need this experiment; a plain `go build` works
# without it, and `make GOEXPERIMENT= test` tests that build.
export GOEXPERIMENT ?= simd
# Without the paths of the checkout in them, builds are the same everywhere and all clones share Go's cache.
export GOFLAGS := $(shell $(GO) env GOFLAGS 2> /dev/null) -trimpath
FUZZTIME  ?= 10s

.PHONY: build no-ui run test race lint fuzz-short fuzz bench integration chaos cluster-up cluster-down vulncheck nightly generate ui ui-test ui-shots tools clean sqllogic release image deploy-check

# Without Node the binary has no web pages, works all the same, and / says how to add them.
HAS_NODE := $(shell node -p 'parseInt(process.versions.node) >= 20' 2> /dev/null)

build: $(if $(filter true,$(HAS_NODE)),ui,no-ui)
	@echo "Compiling: some minutes the first time, seconds later"
	@GO=$(GO) scripts/build.sh $(BIN)

no-ui:
	@[ -f $(UI_BUILT) ] || echo "Node.js 20 or newer is not installed: the web pages are left out, all else works"

ui: $(UI_BUILT)

$(UI_BUILT): $(shell find $(UI)/src -type f) $(UI)/index.html $(UI)/package-lock.json $(UI)/vite.config.ts
	@echo "Building the web pages: half a minute"
	@cd $(UI) && npm ci --no-audit --no-fund --silent && rm -rf ../dist/assets && npm run --silent build

ui-test: ui
	cd $(UI) && npm test --silent

# Pictures of every page into docs/ui, taken while the browser tests run.
ui-shots: build
	mkdir -p docs/ui
	UI_SHOTS=$(CURDIR)/docs/ui scripts/demo-check.sh $$(mktemp -d)
	UI_SHOTS=$(CURDIR)/docs/ui scripts/console-check.sh $$(mktemp -d)

run: build
	@$(BIN) standalone --demo --data-dir data

# One pass vets and tests: two would compile everything twice. Some packages wait more
# than they compute, so one more than there are cores runs at a time.
test: ui ui-test
	$(GO) test -p $$(($$(getconf _NPROCESSORS_ONLN) + 1)) -vet=all $(PKGS)

race:
	$(GO) test -race $(PKGS)

# With the integration tests, which `make test` does not compile.
lint:
	@unformatted=$$(gofmt -l $$(git ls-files '*.go')); [ -z "$$unformatted" ] || { echo "gofmt: $$unformatted"; exit 1; }
	$(GO) vet -tags integration $(PKGS)
	$(GO) tool staticcheck -tags integration $(PKGS)

# Each fuzzer for FUZZTIME; `make fuzz` is the long form.
fuzz-short:
	scripts/fuzz.sh $(FUZZTIME)

fuzz:
	scripts/fuzz.sh 60s

bench: build
	scripts/bench.sh

integration: build
	scripts/integration.sh

# The public corpus of sqllogictest, or any folder of such files: make sqllogic CORPUS=dir.
# EVERY=20 runs one file of twenty; without CORPUS it is the project's own files.
sqllogic: build
	scripts/sqllogic.sh $(CORPUS) $(EVERY)

# Faults of every kind for an hour; CHAOS_TIME says otherwise.
chaos: build
	CHAOS_CLOCKS=1 CHAOS_TIME=$${CHAOS_TIME:-1h} $(GO) test -tags integration -count=1 -timeout 3h -v -run TestChaos ./internal/clustertest

vulncheck: build
	scripts/vulncheck.sh

nightly: build
	scripts/nightly.sh

# Archives, packages, bills of materials and checksums in dist/: make release PLATFORMS=linux/arm64 VERSION=1.0.0
release: ui
	scripts/release.sh $(PLATFORMS)

# The container image, of the binary of a release: make image ARCH=arm64 IMAGE=registry/alluvium:1.0.0
ARCH  ?= $(shell $(GO) env GOARCH)
IMAGE ?= alluvium
image: ui
	PACKAGES= scripts/release.sh linux/$(ARCH)
	docker build --platform linux/$(ARCH) --tag $(IMAGE) --file deploy/container/Dockerfile dist

# What is in deploy/, as far as that goes without AWS, Kubernetes and Docker; part of `make integration`.
deploy-check: build
	scripts/deploy-check.sh

cluster-up: build
	scripts/cluster.sh up

cluster-down:
	scripts/cluster.sh down

generate:
	$(GO) generate ./...

clean:
	rm -rf bin dist data .cluster controller/ui/dist/assets controller/ui/dist/index.html
