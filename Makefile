# Strandline. `make help` lists the targets.
# The options are part of SHELL, because the make of macOS ignores .SHELLFLAGS.
SHELL := /bin/bash -euo pipefail
.DEFAULT_GOAL := help

CACHE := $(CURDIR)/.cache
VERSION := $(shell cat cmd/strandline/VERSION)
COMMIT := $(shell git describe --always --dirty --exclude '*' 2>/dev/null)
LDFLAGS := -X main.version=$(VERSION) -X main.commit=$(COMMIT)
# go.mod selects the version of Prometheus.
PROMETHEUS_VERSION := $(shell awk '$$1 == "github.com/prometheus/prometheus" {print $$2}' go.mod)
PROMETHEUS := $(foreach program,prometheus promtool,github.com/prometheus/prometheus/cmd/$(program)@$(PROMETHEUS_VERSION))
VICTORIA := github.com/VictoriaMetrics/VictoriaMetrics@v1.154.1
VERSITYGW := github.com/versity/versitygw/cmd/versitygw@v1.8.0
RCLONE := 1.73.3
MINIO := 2025.01.20.14.49.07
KUBERNETES := kubernetes-server=1.34 kubernetes-client=1.34 kubernetes-helm=4 etcd
ACTIONLINT := 1.7.12
STATICCHECK := honnef.co/go/tools/cmd/staticcheck@v0.8.2
NFPM := github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
GOVULNCHECK := golang.org/x/vuln/cmd/govulncheck@v1.11.0
# The toolchain of releases, which the go command downloads. Other targets use the installed one.
RELEASE_GO := go1.27.5
# The latest release.
RELEASED := 0e2d8045
# The files in cmd/strandline/internal/compat that follow an upgrade step of the next release. See compat-check.
CHANGED_PROGRAMS := collect_test.go deltas_test.go
# Only test-headroom compares with this earlier release, which has no memory budget for reads.
BEFORE_RULES := fcf1f6b6
# The commit of the release whose data `make freeze` writes.
RELEASE := $(RELEASED)
# $(call released,COMMITS) lists the binaries of releases.
released = $(addprefix $(CACHE)/released/,$(1))
RELEASES := $(call released,$(RELEASED))
FUZZTIME := 60s
JOBS := $(shell nproc 2>/dev/null || echo 2)
SEED := 1
FAULTS :=
ARGS :=
SEEDS := 100000
SIMULATION_SEEDS := 20
ROUNDS := 0
CASES := small,million,killed,churn
SERIES := 0
SCRAPES := 0
# The seed of the property tests that use rapid; 0 selects a random one.
export RAPID_SEED ?= 1
export PATH := $(CACHE)/bin:$(PATH)
# These settings are part of the build cache key. Every go command inherits them, including those that tests run,
# so each dependency is compiled once. Only the race detector compiles its own copy.
# Without cgo, the binary is static and runs on any Linux system, including an empty container image.
export CGO_ENABLED := 0
export GOFLAGS := $(filter-out -trimpath,$(shell go env GOFLAGS 2>/dev/null)) -trimpath

.PHONY: help build dist dist-test vuln-check web screenshots demo run cluster setup setup-packages setup-servers setup-kubernetes manifests quick
.PHONY: test test-binary test-selected test-queue test-others test-repeat
.PHONY: test-integration test-faults test-rehearsal test-browser test-peers test-released test-aged test-cores test-headroom test-long test-long-servers test-race test-kubernetes test-simulation
.PHONY: check go-check web-check workflow-check compat-check race fuzz alerts-test soak
.PHONY: bench bench-series bench-query bench-day bench-months bench-aging bench-kubernetes bench-histograms bench-scrape bench-scrape-small bench-objects bench-cluster bench-scaling bench-zones bench-split bench-live bench-import bench-files bench-write-path bench-forward bench-copy bench-otlp peers figures microbench

help: ## list the targets
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | awk -F ':.*## ' '{printf "  %-17s %s\n", $$1, $$2}'

BUILD := go build -buildvcs=false

# Replaces the import paths that the flag -v prints with a count every 10 seconds. Downloads and errors pass through.
COMPILE_PROGRESS := { count=0; next=10; while IFS= read -r line; do \
	if [[ -z $$line || $$line = *[[:space:]:]* ]]; then echo "$$line" >&2; continue; fi; \
	count=$$((count + 1)); \
	if ((SECONDS >= next)); then echo "  compiling package $$count after $${SECONDS}s: $$line"; next=$$((SECONDS + 10)); fi; done; }

# Stack traces and profiles do not require the symbol table or DWARF data, which are almost a third of the binary.
STRIP := $(if $(filter 1,$(DEBUG)),,-s -w)

build: ## build bin/strandline; DEBUG=1 keeps the debug data for Delve, perf and the disassembler of pprof
	@echo "Building bin/strandline. The first build downloads and compiles over 1,000 packages, which takes several minutes."
	@$(LAZY_GC) $(BUILD) -v -ldflags '$(STRIP) $(LDFLAGS)' -o bin/strandline ./cmd/strandline 2>&1 | $(COMPILE_PROGRESS)

PLATFORMS := linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
DIST := bin/dist

dist dist-test vuln-check: export GOTOOLCHAIN := $(RELEASE_GO)

# The build is reproducible for a given commit.
dist: ## build the release artifacts in bin/dist: static binaries, packages, images, the Helm chart, the npm package, SBOMs and checksums
	@grep -qxE '[0-9]+\.[0-9]+\.[0-9]+(-[0-9a-z.]+)?' <<<'$(VERSION)' || { echo "VERSION is $(VERSION); use the form 1.2.3 or 1.2.3-rc.1"; exit 1; }
	@rm -rf $(DIST); mkdir -p $(DIST)
	@for p in $(PLATFORMS); do \
		echo "building $(DIST)/strandline-$${p/\//-}"; \
		GOOS=$${p%/*} GOARCH=$${p#*/} $(BUILD) -ldflags '-s -w $(LDFLAGS)' -o $(DIST)/strandline-$${p/\//-} ./cmd/strandline; \
	done
	@NFPM=$(NFPM) DIST=$(DIST) PLATFORMS='$(PLATFORMS)' cmd/strandline/package/packages.sh '$(VERSION)'
	@cd $(DIST) && sha256sum * >SHA256SUMS

# The tests run in their own namespaces, so that they leave no mounts or ports behind.
dist-test: dist ## verify that dist is reproducible, then install and run its artifacts; requires Debian, root and rpm
	@$(MAKE) --no-print-directory dist DIST=$(CACHE)/dist
	diff $(DIST)/SHA256SUMS $(CACHE)/dist/SHA256SUMS
	@rm -r $(CACHE)/dist
	go test -count=1 -v -exec 'unshare --mount --net' ./cmd/strandline/package -args -dist $(abspath $(DIST))

# This is not part of check, because its result depends on the day, and it requires access to vuln.go.dev.
vuln-check: ## fail if a release would call a function with a known vulnerability; ARGS='-db URL' selects a mirror of the database
	go run $(GOVULNCHECK) $(ARGS) ./...

FAIL_IN_CI := [ "$${CI:-}" != true ]

WEB := server/web
# Installs the npm dependencies if the lock file has changed.
MODULES := [ $(WEB)/node_modules/.package-lock.json -nt $(WEB)/package-lock.json ] || npm --prefix $(WEB) ci --no-audit --no-fund

web: ## rebuild the web UI after changing its sources; requires Node
	@$(MODULES)
	npm --prefix $(WEB) run build

web-check: # type-check, lint and test the web UI, and verify that the committed build is up to date
	@if ! node -e 'process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)' 2>/dev/null; then echo "Skipped the web UI check: it requires Node 26 or later"; $(FAIL_IN_CI); \
	elif ! { $(MODULES); }; then echo "Skipped the web UI check: its dependencies could not be installed"; $(FAIL_IN_CI); \
	else npm --prefix $(WEB) run check; fi

screenshots: ## save a screenshot of each web UI view in bin/screenshots, and update those of the README; requires chromium-headless-shell and Node
	@$(MODULES)
	go test -count=1 -timeout 30m ./cmd/strandline/e2e -run TestScreenshots -args -screenshots $(CURDIR)/bin/screenshots
	for view in overview dashboard changes; do cp bin/screenshots/$$view-light.png $(WEB)/screenshots/$$view.png; done

demo: build ## build, then serve the generated metrics of a small shop from a temporary directory at 127.0.0.1:9590
	./bin/strandline demo $(ARGS)

run: build ## build, then serve on ./data at 127.0.0.1:9595; ARGS='--scrape localhost:9100' adds flags
	./bin/strandline serve --data ./data $(ARGS)

CLUSTER := n1=127.0.0.1:9701,n2=127.0.0.1:9702,n3=127.0.0.1:9703

# The nodes receive Ctrl-C directly. sed ignores it, because a node that cannot log would exit
# without flushing.
cluster: build ## build, then run three nodes on ./data/n1 to n3, at 127.0.0.1:9601 to 9603
	@nodes=; trap 'wait; exit' INT; trap 'kill $$nodes 2>/dev/null; wait; exit 1' TERM; \
	for i in 1 2 3; do \
		./bin/strandline serve --data ./data/n$$i --listen 127.0.0.1:960$$i --cluster-node n$$i --cluster-peers '$(CLUSTER)' > >(trap '' INT TERM; sed -u "s/^/n$$i /") 2>&1 & \
		nodes+=" $$!"; \
	done; \
	until curl -fs 127.0.0.1:9601/-/ready >/dev/null; do for p in $$nodes; do kill -0 $$p 2>/dev/null || kill $$$$; done; sleep 0.2; done; \
	set -- $$nodes; printf '%s\n' '' 'Three nodes are running. Any of them accepts writes and queries:' \
		'  curl -s 127.0.0.1:9601/api/v1/cluster/status | jq   # show the nodes and shard leaders' \
		"  curl -s '127.0.0.1:9602/api/v1/query?query=up'" \
		"  curl -s '127.0.0.1:9603/api/v1/query?query=up&consistency=linearizable'" \
		"  kill -9 $$2   # kill n2; the cluster stays available" '' \
		'To restart n2:' \
		"  ./bin/strandline serve --data ./data/n2 --listen 127.0.0.1:9602 --cluster-node n2 --cluster-peers '$(CLUSTER)'" ''; \
	wait

# The compiler, the linker and most tests allocate heavily on small heaps. This saves up to half of
# their CPU time.
LAZY_GC := GOGC=400

# A failure does not stop the other jobs.
QUEUE := --no-print-directory --keep-going --jobs $(JOBS)

# A tool that cannot be installed is not an error here. Its tests are skipped, or fail if CI is true.
setup: ## install Prometheus and three S3 servers for the tests; as root, also install the other test tools
	@mkdir -p $(CACHE)/bin
	@$(MAKE) $(QUEUE) setup-packages setup-servers

# Each program, followed by its Debian package if that has another name.
PROGRAMS := prometheus-node-exporter prometheus-alertmanager chromium-headless-shell nginx:nginx-light haproxy vmagent:victoria-metrics ip:iproute2 strace mkfs.ext4:e2fsprogs losetup:mount gcc:build-essential qemu-aarch64:qemu-user
MISSING_PACKAGES = for p in $(PROGRAMS); do command -v $${p%:*} >/dev/null || echo $${p\#*:}; done

setup-packages:
	@missing=$$($(MISSING_PACKAGES)); \
	if [ -n "$$missing" ] && [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; then \
		apt-get update -q && for p in $$missing; do apt-get install -qy --no-install-recommends $$p || true; done || true; fi

# Prometheus is built with its own library versions, as its users run it. With ours, the tests would miss a change
# in a library that both use. It has Kubernetes discovery only, because the cloud SDKs are slow to compile. For the same
# reason, the clients that no benchmark runs are not optimized.
UNOPTIMIZED := -N -l -dwarf=false
PROMETHEUS_FLAGS := -tags remove_all_sd,enable_kubernetes_sd -ldflags=-w \
	$(foreach module,k8s.io sigs.k8s.io github.com/aws github.com/pb33f google.golang.org/grpc,-gcflags='$(module)/...=$(UNOPTIMIZED)')
# Records the packages that were installed, so that another version is rebuilt.
PROMETHEUS_STAMP := $(CACHE)/bin/prometheus.version

# versitygw is not optimized either, and rclone comes from conda-forge if possible. Debian's version has no S3 server.
# MinIO requires conda-forge.
setup-servers:
	@[ -x $(CACHE)/bin/prometheus ] && [ -x $(CACHE)/bin/promtool ] && grep -qsxF '$(PROMETHEUS)' $(PROMETHEUS_STAMP) || \
		{ $(LAZY_GC) GOBIN=$(CACHE)/bin go install $(PROMETHEUS_FLAGS) $(PROMETHEUS) && echo '$(PROMETHEUS)' >$(PROMETHEUS_STAMP); } || true
	@[ -x $(CACHE)/bin/versitygw ] || $(LAZY_GC) GOBIN=$(CACHE)/bin go install -gcflags='github.com/...=$(UNOPTIMIZED)' -ldflags=-w $(VERSITYGW) || true
	@[ -x $(CACHE)/bin/rclone ] || { command -v micromamba >/dev/null && \
		micromamba create -qy -p $(CACHE)/rclone -c conda-forge rclone=$(RCLONE) && ln -sf ../rclone/bin/rclone $(CACHE)/bin/; } || \
		$(LAZY_GC) GOBIN=$(CACHE)/bin go install -ldflags=-w github.com/rclone/rclone@v$(RCLONE) || true
	@[ -x $(CACHE)/bin/minio ] || { command -v micromamba >/dev/null && \
		micromamba create -qy -p $(CACHE)/minio -c conda-forge minio-server=$(MINIO) && ln -sf ../minio/bin/minio $(CACHE)/bin/; } || true

# -vet=off: make check runs go vet, and go test would analyze every dependency again.
# -ldflags=-w: debug information takes most of the time of linking.
# -parallel: the end-to-end and cluster tests mostly wait for elections and heartbeats.
TEST_TIMEOUT := 45m
TEST_FLAGS = -vet=off -ldflags=-w -timeout $(TEST_TIMEOUT) -parallel 4
GO_TEST = go test -count=1 -tags invariants $(TEST_FLAGS)

# Each test declares its tiers with a //tier: directive; see cmd/strandline/internal/testtier.
TESTTIER := $(CACHE)/testtier
$(TESTTIER): $(filter-out %_test.go,$(wildcard cmd/strandline/internal/testtier/*.go))
	@go build -buildvcs=false -o $@ ./cmd/strandline/internal/testtier

# $(call tier,long) is the flag of go test that selects a tier, and $(call packages,long) lists the packages that have tests in it.
tier = -exec '$(TESTTIER) $(1)'
find-packages = $(or $(shell $(TESTTIER) -packages $(1)),$(error no tests were selected))
packages = $(addprefix ./,$(call find-packages,$(1)))

E2E := cmd/strandline/e2e
PACKAGE := cmd/strandline/package
FUZZED = $(shell grep -rE --include='*_test.go' --exclude-dir='.*' --exclude-dir=node_modules '^func Fuzz' [a-z]* | \
	sed -E 's,/[^/]*:func .*,,' | sort | uniq -c | sort -rn | awk '{print $$2}')

# The tests of these targets share one binary of the server. Otherwise, each test process would link its own.
TEST_BINARY := $(CACHE)/strandline-invariants
BINARY_TESTS := test/$(E2E) test/cmd/strandline test-faults test-rehearsal test-browser test-peers test-released test-aged \
	test-cores test-headroom test-kubernetes
$(BINARY_TESTS): test-binary
$(BINARY_TESTS): export STRANDLINE_BINARY ?= $(TEST_BINARY)

# These targets keep their temporary files in memory, because fsync can take a third of their CPU time in a virtual machine.
# test and test-faults use a real disk, and the nodes of the rehearsal have their own ext4 file systems.
IN_MEMORY_TESTS := test-long test-race test-arm64 test-rehearsal test-browser test-peers test-released test-aged test-cores test-kubernetes
# This is empty unless the directory has 8 GiB free and allows programs, which is rare in a container.
MEMORY_DIR := $(shell grep -s ' /dev/shm ' /proc/mounts | grep -qv noexec && df -Pk /dev/shm | awk 'NR == 2 && $$4 > 8 * 2^20 {print $$6}')
$(IN_MEMORY_TESTS): export TMPDIR ?= $(or $(MEMORY_DIR),/tmp)

test-binary:
	@$(LAZY_GC) $(BUILD) -tags invariants -ldflags=-w -o $(TEST_BINARY) ./cmd/strandline

# These variables select what `make test` runs. WITHOUT lists packages to omit. RUN is a regular expression for the names of tests.
TIER := basic
PACKAGES :=
WITHOUT :=
RUN :=
# COUNT is the number of runs of each test. If it is empty, results can come from the test cache, which does not notice a change of
# RAPID_SEED.
COUNT := $(if $(filter true,$(CI))$(filter-out 1,$(RAPID_SEED)),1)

SELECTED = $(filter-out $(WITHOUT),$(call find-packages,-run '$(value RUN)' $(TIER) $(PACKAGES)))

# The tag basic omits the test files whose imports are slow to compile. No other file may depend on it.
TAGS.basic := invariants,basic
TIER_TAGS = $(or $(TAGS.$(TIER)),invariants)
TIER_TEST = TEST_TIER=$(TIER) $(LAZY_GC) go test $(addprefix -count=,$(COUNT)) -tags $(TIER_TAGS) $(TEST_FLAGS) -run '$(value RUN)'

# The slowest packages are tested first, so that no core is idle at the end.
LONGEST := cluster engine cmd/strandline/app cmd/strandline $(E2E) query query/internal/exec server/rules shard server/internal/scraper server/live
# These tests start servers or measure memory, so they use the default GC settings.
DEFAULT_GC := $(E2E) cmd/strandline server/live server
# These tests run the binary or scripts, so the test cache would miss changes.
UNCACHED := $(E2E) cmd/strandline $(PACKAGE)
# These packages need their own go command. That includes all that name a tier, because each skips different tests.
TIERED = $(patsubst %/,%,$(dir $(shell grep -rl --include='*_test.go' --exclude-dir=node_modules '^//tier:' [a-z]*)))
SEPARATE = $(LONGEST) $(filter-out $(LONGEST),$(sort $(DEFAULT_GC) $(UNCACHED) $(TIERED)))

# $(call compile,TAGS,PACKAGES) compiles tests. Parallel jobs would otherwise compile shared packages twice and starve running tests.
compile = echo "Compiling the tests. The first time, this takes a few minutes."; \
	$(LAZY_GC) go list -v -export -test -tags $(1) $(2) 2>&1 >/dev/null | $(COMPILE_PROGRESS)

# Adds the number of finished packages and the elapsed time to the result of each package.
TEST_PROGRESS = { count=0; while IFS= read -r line; do \
	case $$line in ok\ \ $$'\t'* | FAIL$$'\t'*) \
		count=$$((count + 1)); line+=" [$$count of $(words $(SELECTED)) packages, $${SECONDS}s]";; \
	esac; printf '%s\n' "$$line"; done; }

# Several packages mostly wait for their servers, so one more job keeps the cores busy.
TEST_JOBS := --jobs $$(($(JOBS) + 1))

test: $(TESTTIER) ## run the tests to pass before a commit, which need only Go; PACKAGES='wal shard' and RUN=REGEXP select some of them
	@$(MAKE) --no-print-directory test-selected SELECTED='$(SELECTED)'

quick: $(TESTTIER) ## run make test without the tests of the binary, so that only changed packages are tested
	@$(MAKE) --no-print-directory test-selected SELECTED='$(or $(filter-out $(UNCACHED),$(SELECTED)),$(error these packages test the binary; use make test))'

test-selected:
	@$(call compile,$(TIER_TAGS),$(addprefix ./,$(SELECTED)))
	@$(if $(filter $(BINARY_TESTS),$(addprefix test/,$(SELECTED))),$(MAKE) --no-print-directory test-binary)
	@echo "Running the tests. The slowest packages are first."
	@$(MAKE) --no-print-directory --keep-going $(TEST_JOBS) --assume-old=test-binary test-queue | $(TEST_PROGRESS)

# Prerequisites are expanded when the Makefile is read, so the other goals must not evaluate these.
ifeq ($(MAKECMDGOALS),test-queue)
OTHERS := $(filter-out $(SEPARATE),$(SELECTED))
test-queue: $(addprefix test/,$(filter $(SELECTED),$(LONGEST))) $(if $(OTHERS),test-others) $(addprefix test/,$(filter $(SELECTED),$(SEPARATE)))
endif

# The first command rejects a selection without tests.
test/%: $(TESTTIER)
	@$(TESTTIER) -packages -run '$(value RUN)' $(TIER) $* >/dev/null
	@skip=$$(cd $* && $(TESTTIER) $(TIER)); $(TIER_TEST) -skip "$$skip" ./$*

$(DEFAULT_GC:%=test/%): LAZY_GC :=
$(UNCACHED:%=test/%): COUNT := 1

# For most packages, starting the go command takes longer than their tests.
test-others:
	@$(TIER_TEST) $(addprefix ./,$(OTHERS))

# The busy processes end with the shell.
test-repeat: ## run each test of make test 100 times, or COUNT times; LOAD=1 keeps every core busy meanwhile
	@trap 'kill $$(jobs -p) 2>/dev/null || true' EXIT; \
	$(if $(filter 1,$(LOAD)),for i in $$(seq $(JOBS)); do yes >/dev/null & done;) \
	$(MAKE) --no-print-directory test COUNT=$(if $(filter command line,$(origin COUNT)),$(COUNT),100) TEST_TIMEOUT=12h

# The long tests of these packages start servers on real disks and ports.
LONG_WITH_SERVERS := cmd/strandline/app cmd/strandline $(E2E)

# test-integration runs three lanes at once. The targets that start servers run one after another: if they compete for the CPU, they
# take longer, and their servers and polls use CPU time all the while. The GitHub workflow runs each target on its own machine.
LANES := lane/servers lane/long lane/others
lane/servers: TARGETS := test-rehearsal test-faults test-browser test-released test-kubernetes test-peers test-aged test-cores
lane/long: TARGETS := background/test-long test-long-servers
lane/others: TARGETS := background/test-race background/test-arm64

# These targets use the CPU time that the servers leave. A lower priority would starve their tests that have deadlines.
# They get a fraction of a core, so the limit that detects a hanging package is longer.
background/%:
	@nice -n 10 $(MAKE) --no-print-directory TEST_TIMEOUT=60m WITHOUT='$(LONG_WITH_SERVERS)' $*

test-long-servers:
	@$(MAKE) --no-print-directory test-long PACKAGES='$(LONG_WITH_SERVERS)'

# Go's runtime wakes each busy process up to 50,000 times per second. On Linux, a timer slack of 1 ms and the batch policy halve
# the context switches of a lane. All its processes inherit both.
FEWER_SWITCHES := { echo 1000000 >/proc/$$$$/timerslack_ns && chrt --batch --pid 0 $$$$; } 2>/dev/null || true

# A failure does not stop the lane. Each target reports its duration, which shows whether the lanes are balanced.
# Without its own limit of jobs, test-long runs one package at a time, and takes over the job slot of each lane that ends.
lane/%:
	@$(FEWER_SWITCHES); status=0; for target in $(TARGETS); do \
		SECONDS=0; result=passed; \
		$(MAKE) --no-print-directory --assume-old=setup --assume-old=test-binary TEST_JOBS= $$target || { status=1; result=FAILED; }; \
		echo "$${target#*/} $$result in $${SECONDS}s"; \
	done; exit $$status

# The binaries are built one at a time, because concurrent go commands would each compile the dependencies that they share.
test-integration: setup $(TESTTIER) ## run the browser, peer, fault, rehearsal, upgrade, aged-store, Kubernetes, arm64, long and race tests; installs their tools
	@$(call compile,invariants,./...)
	@$(MAKE) --no-print-directory test-binary $(RELEASES)
	@$(MAKE) --no-print-directory --keep-going --jobs $(words $(LANES)) $(LANES)
	@missing=$$($(MISSING_PACKAGES); for p in prometheus promtool versitygw rclone minio; do [ -x $(CACHE)/bin/$$p ] || echo $$p; done); \
	[ -z "$$missing" ] || echo "Skipped the tests that require:" $$missing

test-faults: setup $(TESTTIER) ## test processes under kills, power cuts, partitions and overload
	$(GO_TEST) -p 1 $(call packages,faults) $(call tier,faults)

test-rehearsal: setup $(TESTTIER) ## run a production deployment through every kind of sick node; SEED=N and FAULTS=LIST select the schedule
	$(GO_TEST) $(call packages,rehearsal) $(call tier,rehearsal) -rehearsal-seed $(SEED) -rehearsal-faults '$(FAULTS)'

# Each seed has its own timeout.
test-simulation: $(TESTTIER) ## simulate an hour of whole servers with faults for each of 20 seeds; not part of test-integration
	$(LAZY_GC) $(GO_TEST) -timeout 0 $(call packages,simulation) $(call tier,simulation) -seeds $(SIMULATION_SEEDS)

test-browser: setup $(TESTTIER) ## test the web UI in Chromium; single sign-on also requires Node
	@! command -v npm >/dev/null || $(MODULES) || true
	$(GO_TEST) $(call packages,browser) $(call tier,browser)

test-peers: setup $(TESTTIER) ## test with Prometheus, VictoriaMetrics and S3 servers
	$(GO_TEST) $(call packages,peers) $(call tier,peers)

test-released: setup $(TESTTIER) $(RELEASES) ## test upgrades, rollbacks and mixed clusters with the latest release
	$(GO_TEST) $(call packages,released) $(call tier,released) -latest $(call released,$(RELEASED))

# A bucket records the host name of its writer, so the release runs under a neutral one. The test runs no binary of this version.
.PHONY: freeze
freeze: $(call released,$(RELEASE)) ## let a release write its data for TestFrozenData; RELEASE=COMMIT selects another than the latest; requires Linux
	STRANDLINE_BINARY=$< $(GO_TEST) -exec "unshare --map-root-user --uts sh -c 'hostname frozen && exec \"\$$@\"' sh" \
		./$(E2E) -run '^TestFreeze$$' -freeze $<

test-aged: $(TESTTIER) ## run every job on a store with years of churn, under a memory limit
	$(GO_TEST) $(call packages,aged) $(call tier,aged)

# Only the tests and their servers get the variable. The go command would run 64 compilers.
test-cores: $(TESTTIER) ## run the memory and overload tests as on a host with 64 CPU cores
	$(GO_TEST) -p 1 -exec 'env GOMAXPROCS=64 $(TESTTIER) cores' $(call packages,cores)

# Each of these tests keeps a core busy.
test-headroom: $(TESTTIER) $(call released,$(BEFORE_RULES)) ## run large jobs under a memory limit, and compare reads with an earlier release; not part of test-integration
	$(GO_TEST) -parallel $(JOBS) $(call packages,headroom) $(call tier,headroom) \
		-before-rules $(call released,$(BEFORE_RULES))

# Neither Debian nor conda-forge has the Collector. It is not optimized, because it is slow to compile.
COLLECTOR := $(CACHE)/otelcol
$(COLLECTOR): $(wildcard $(E2E)/testdata/collector/*)
	$(LAZY_GC) go build -C $(E2E)/testdata/collector -buildvcs=false -gcflags='github.com/...=$(UNOPTIMIZED)' -gcflags='go.opentelemetry.io/...=$(UNOPTIMIZED)' -ldflags=-w -o $@ .

.PHONY: test-collector
test-collector: $(COLLECTOR) ## build an OpenTelemetry Collector, and check the results for its hostmetrics and spanmetrics; not part of CI
	$(GO_TEST) -v ./$(E2E) -run TestCollector -collector $(COLLECTOR)

KUBE := $(CACHE)/kubernetes
WITH_KUBE := PATH=$(KUBE)/bin:$$PATH KUBECONFIG=/dev/null

setup-kubernetes:
	@[ -x $(KUBE)/bin/helm ] || { command -v micromamba >/dev/null && micromamba create -qy -p $(KUBE) -c conda-forge $(KUBERNETES); } || true

manifests: setup-kubernetes ## regenerate the plain Kubernetes manifests after changing the Helm chart or the version
	sed -i 's/^version: .*/version: $(VERSION)/; s/^appVersion: .*/appVersion: "$(VERSION)"/' $(PACKAGE)/chart/Chart.yaml
	sed -i 's/newTag: .*/newTag: $(VERSION)/' $(PACKAGE)/kubernetes/kustomization.yaml
	$(WITH_KUBE) $(PACKAGE)/manifests.sh $(PACKAGE)/kubernetes

# The namespaces have no route to the outside, and no process, mount or address outlives them.
ISOLATED := unshare --net --mount --pid --fork --kill-child --mount-proc

test-kubernetes: setup setup-kubernetes $(TESTTIER) $(call released,$(RELEASED)) ## test the Helm chart with a real API server and controller manager; requires root and micromamba
	@if [ ! -x $(KUBE)/bin/helm ] || ! $(ISOLATED) ip link set lo up; then \
		echo "Skipped the Kubernetes tests: they require root, iproute2 and micromamba"; $(FAIL_IN_CI); exit; fi; \
	$(WITH_KUBE) $(GO_TEST) -exec '$(ISOLATED) $(TESTTIER) kubernetes' $(call packages,kubernetes) -args -binary $(STRANDLINE_BINARY) \
		-released-binary $(call released,$(RELEASED)) -released-package $(CACHE)/source/$(RELEASED)/$(PACKAGE)

test-long: ## run the tests that need only Go but are too slow for make test, and all seeds of the cluster simulations
	@$(MAKE) --no-print-directory test TIER=long

# archtest exchanges data directories with its own build for this machine.
ARCHTEST := cmd/strandline/internal/archtest
test-arm64/$(ARCHTEST): ARM64_ARGS := -other $(CACHE)/archtest
# Emulation is about 20 times slower. `make test-arm64 ARM64_EXPRESSIONS=4000` compares as many as test-long.
ARM64_EXPRESSIONS := 600
test-arm64/query/internal/exec: ARM64_ARGS := -expressions $(ARM64_EXPRESSIONS)

.PHONY: test-arm64
test-arm64: $(TESTTIER) ## run the codec, rollup, replica hash and differential tests for arm64; requires linux/amd64 and qemu-user
	@command -v qemu-aarch64 >/dev/null || $(MAKE) --no-print-directory setup-packages PROGRAMS=qemu-aarch64:qemu-user
	@if ! command -v qemu-aarch64 >/dev/null || [ "$$(go env GOHOSTARCH)" != amd64 ]; then \
		echo "Skipped the arm64 tests: they require linux/amd64 and qemu-user"; $(FAIL_IN_CI); exit; fi; \
	$(LAZY_GC) $(GO_TEST) -c -o $(CACHE)/archtest ./$(ARCHTEST); \
	$(MAKE) --no-print-directory --keep-going $(addprefix test-arm64/,$(call find-packages,arm64))

test-arm64/%:
	@skip=$$(cd $* && $(TESTTIER) arm64); GOARCH=arm64 $(LAZY_GC) $(GO_TEST) -exec qemu-aarch64 -skip "$$skip" ./$* $(ARM64_ARGS)

RACE := CGO_ENABLED=1 $(LAZY_GC)
# The race detector can crash when two threads run timers of the same synctest bubble (go.dev/issue/78156),
# and the cluster tests have many timers.
RACE_CLUSTER := -race -cpu 1 ./cluster

# These packages have few dependencies, which the race detector must compile again. `make race` covers the rest.
test-race: $(TESTTIER) ## run the most concurrent tests with the race detector; requires a C compiler
	$(RACE) $(GO_TEST) -race ./cluster/rpc
	$(RACE) $(GO_TEST) -race $(filter-out ./cluster,$(call packages,race)) $(call tier,race)
	$(RACE) $(GO_TEST) $(RACE_CLUSTER) $(call tier,race) -seeds 5 -move-seeds 2 -recovery-seeds 1

check: ## formatting, dense statements, vet, staticcheck, import direction, unchanged compatibility programs, other platforms; the web UI if Node is installed, and the workflows if micromamba is
	@$(MAKE) $(QUEUE) go-check web-check workflow-check

ACTIONLINT_DIR := $(CACHE)/actionlint-$(ACTIONLINT)

# The optional linters are disabled, so that the result does not depend on which programs are installed.
workflow-check:
	@if [ -x $(ACTIONLINT_DIR)/bin/actionlint ] || { command -v micromamba >/dev/null && micromamba create -qy -p $(ACTIONLINT_DIR) -c conda-forge actionlint=$(ACTIONLINT); }; \
	then $(ACTIONLINT_DIR)/bin/actionlint -shellcheck= -pyflakes= .github/workflows/*.yml; \
	else echo "Skipped the workflow check: it requires micromamba to install actionlint"; $(FAIL_IN_CI); fi

# Programs that embed the engine build for more platforms than the server does.
.PHONY: cross-check
cross-check:
	go run ./cmd/strandline/internal/crosscheck linux/386 ./engine ./query ./query/live
	go run ./cmd/strandline/internal/crosscheck windows/amd64 ./engine ./query ./query/live

go-check: compat-check cross-check
	@out=$$(gofmt -l $$(git ls-files -co --exclude-standard '*.go')); [ -z "$$out" ] || { echo "gofmt: $$out"; exit 1; }
	go run ./cmd/strandline/internal/densecheck $(RELEASED)
	$(LAZY_GC) go vet -stdmethods=false -tags invariants ./...  # stdmethods mistakes chunkenc.Iterator.Seek for io.Seeker
	$(LAZY_GC) go run $(STATICCHECK) -tags invariants ./...
	$(LAZY_GC) go test -vet=off -ldflags=-w -tags invariants -run TestImportDirection ./cmd/strandline

# The end-to-end tests build the binary with the detector too, which the test cache would miss.
race: ## run all tests under the race detector
	CGO_ENABLED=1 go test -race -count=1 -tags invariants -timeout 60m $$(go list ./... | grep -v '/cluster$$')
	CGO_ENABLED=1 go test -count=1 -tags invariants -timeout 3h -parallel 4 $(RACE_CLUSTER)

# A failing input is saved below the package's testdata/fuzz. Commit it: the tier of the target runs those inputs.
fuzz: ## fuzz every target with random input for FUZZTIME (default 60s)
	@$(MAKE) $(QUEUE) $(FUZZED:%=fuzz/%)

# Each package is built once, and its targets run sequentially with one worker. Minimization is
# limited, so that one large input cannot use all the time.
fuzz/%:
	@echo "fuzzing $*"; export $(LAZY_GC); cd $*; name=$(subst /,-,$*); binary=$(CACHE)/fuzz/$$name.test; \
	go test -c -vet=off -ldflags=-w -tags invariants -fuzz . -o $$binary; \
	targets=$$($$binary -test.list '^Fuzz'); \
	for target in $$targets; do \
		log=$$($$binary -test.run '^$$' -test.fuzz "^$$target\$$" -test.fuzztime $(FUZZTIME) -test.parallel 1 \
			-test.fuzzminimizetime 100x -test.fuzzcachedir $(CACHE)/corpus/$$name 2>&1) || \
			{ echo "fuzz $* $$target"; echo "$$log"; exit 1; }; \
		echo "fuzz $* $$target: $$(grep execs: <<<"$$log" | tail -1)"; \
	done

alerts-test: setup ## trigger each built-in alert and verify that it fires and resolves; requires root
	go test -count=1 -tags invariants -timeout 20m -parallel 6 -v ./cmd/strandline/e2e -run TestProvokedAlerts -args -provoke

# Earlier versions come from the git history, so they cannot be edited to make a check pass.
$(CACHE)/source/%/go.mod:
	@git cat-file -e '$*^{commit}' || { echo "This target needs commit $*. Use a full clone, or run: git fetch --unshallow"; exit 1; }
	@rm -rf $(@D) $(@D).tmp; mkdir -p $(@D).tmp; git archive $* | tar -x -C $(@D).tmp; mv $(@D).tmp $(@D)

COMPAT := cmd/strandline/internal/compat
# If the latest release lacks the programs, their reference is the commit that added them.
COMPAT_BASE = $(or $(shell git log -1 --format=%h --no-renames --diff-filter=A $(RELEASED).. -- $(COMPAT)/doc.go),$(RELEASED))

compat-check: ## fail if a program that uses the documented Go API has changed since the latest release
	@changed=$$(git diff --name-only --no-renames --diff-filter=a $(COMPAT_BASE) -- $(COMPAT) \
		$(foreach file,doc.go $(CHANGED_PROGRAMS),':!$(COMPAT)/$(file)')); \
	[ -z "$$changed" ] || { echo "$$changed"; \
		echo "These programs must work as they were in $(COMPAT_BASE). Restore them, or see $(COMPAT)/doc.go."; exit 1; }

$(call released,$(sort $(RELEASED) $(RELEASE) $(BEFORE_RULES))): $(CACHE)/released/%: $(CACHE)/source/%/go.mod
	cd $(<D) && $(LAZY_GC) go build -buildvcs=false -ldflags=-w -o $@ ./cmd/strandline

soak: setup $(TESTTIER) ## run the fault tests at full size; takes several hours
	go test -count=1 -tags invariants -timeout 1h -v ./cmd/strandline/internal/soaktest -args -days 365
	go test -count=1 -tags invariants -timeout 2h ./shard -run TestTierModel -args -tier-seeds 300
	RAPID_SEED=0 RAPID_CHECKS=$$(($(SEEDS) / 10)) go test -count=1 -tags invariants -timeout 12h ./query ./shard/chunk ./shard/internal/index
	go test -count=1 -tags invariants -timeout 12h -run 'TestSimulation|TestFleetSimulation' ./cluster -args -seeds $(SEEDS) \
		-move-seeds $$(($(SEEDS) / 50)) -recovery-seeds $$(($(SEEDS) / 50))
	go test -count=1 -tags invariants -timeout 12h -run TestCacheDifferential ./cluster -args -cache-seeds $$(($(SEEDS) / 200))
	go test -count=1 -tags invariants -timeout 12h -run 'TestScatter|TestPlaces' ./query -args -seeds $$(($(SEEDS) / 100))
	go test -count=1 -tags invariants -timeout 12h -run 'TestMonthsAgainstPrometheus|TestChurnAgainstPrometheus' ./query -args -seeds $$(($(SEEDS) / 200))
	go test -count=1 -tags invariants -timeout 12h -run TestAgainstPrometheus ./query/internal/exec -args -expressions $(SEEDS)
	go test -count=1 -tags invariants -timeout 12h -parallel 1 -v $(call packages,soak) $(call tier,soak) -args -soak -rounds $(ROUNDS)
	go test -count=1 -tags invariants -timeout 2h -v ./$(E2E) $(call tier,rehearsal) -args -soak -rehearsal-seed $(SEED)
	go test -count=1 -tags invariants -timeout 1h ./engine -run 'TestRestoreEveryPointInTime|TestRestore.*OfSplits|TestGarbageCollectionCrashes' -args -histories 100

# The peers are kept outside PATH, so that the tests use the system's version. VictoriaMetrics is released with
# cgo, which gives it a faster zstd.
PEERS := $(CACHE)/peers

# Its go.mod has a replace directive, so `go install` accepts it only as a dependency of another module.
$(PEERS)/%:
	mkdir -p $(PEERS)/module; cd $(PEERS)/module; echo 'module peers' >go.mod; go get $(VICTORIA); \
	CGO_ENABLED=1 GOBIN=$(PEERS) go install -mod=mod $(firstword $(subst @, ,$(VICTORIA)))/app/$*

peers: $(PEERS)/victoria-metrics ## build the VictoriaMetrics version that the benchmarks compare with

# With SAVE=1, a benchmark that the documentation cites replaces its report in bench/results. Run `make figures` afterwards.
save = $(if $(SAVE),$(REPORT_FLAGS_$(1)) --save $(1))
REPORT_FLAGS_capacity := --cluster-limit 0
REPORT_FLAGS_cluster := --offered 100000 --kills 50
REPORT_FLAGS_day := --duration 3m
REPORT_FLAGS_fleet := --settle 45s
REPORT_FLAGS_histograms := --runs 3
REPORT_FLAGS_kubernetes := --sets 2d,30d
REPORT_FLAGS_objects := --idle 10m
REPORT_FLAGS_scrape := --scrapes 6
REPORT_FLAGS_series-ten-million := --only strandline

bench: build setup peers ## compare ingestion with VictoriaMetrics and Prometheus, then measure WAL replay
	go run ./bench ingest $(call save,fleet)
	go run ./bench replay --serve-args "--head-bytes=4GiB --flush-interval=24h"

bench-series: build peers ## compare high cardinality and series churn with VictoriaMetrics, then measure the series per memory limit
ifdef SAVE
	go run ./bench series --cases killed $(call save,series-killed)
	go run ./bench series --cases ten-million $(call save,series-ten-million)
else
	go run ./bench series --cases $(CASES) --series $(SERIES) --scrapes $(SCRAPES)
endif
	go run ./bench capacity $(call save,capacity)

bench-query: build setup peers ## compare queries with VictoriaMetrics and Prometheus; BASELINE=BINARY adds an earlier Strandline
	go run ./bench query $(if $(BASELINE),--baseline $(BASELINE))

.PHONY: bench-breadth
bench-breadth: build setup peers ## compare the CPU time of every feature with the cheaper peer, worst first; ROWS=REGEXP selects rows; BASELINE as for bench-query
	go run ./bench breadth $(if $(ROWS),--rows '$(value ROWS)') $(if $(BASELINE),--baseline $(BASELINE)) $(call save,breadth)

bench-day: build setup peers ## compare a steady state of rules and dashboards with VictoriaMetrics and Prometheus
	go run ./bench day $(call save,day)

bench-months: build peers ## compare queries over months and years with VictoriaMetrics; DATA=DIR keeps and reuses the data; BASELINE as for bench-query
	go run ./bench months $(if $(DATA),--data $(DATA)) $(if $(BASELINE),--baseline $(BASELINE)) $(call save,months)

bench-aging: build test-binary ## compare stores that have seen 500,000 and 5 million series: jobs, idle costs and disk; DATA=DIR as for bench-months
	go run ./bench aging $(if $(DATA),--data $(DATA)) $(call save,aging)

bench-kubernetes: build peers ## compare ingestion and queries on Kubernetes data with VictoriaMetrics; DATA and BASELINE as for bench-months
	go run ./bench kubernetes $(if $(DATA),--data $(DATA)) $(if $(BASELINE),--baseline $(BASELINE)) $(call save,kubernetes)

.PHONY: bench-disk
bench-disk: build setup peers ## compare bytes per sample with VictoriaMetrics and Prometheus; SET=FILE uses a recording, BASELINE=BINARY compares
	go run ./bench disk $(if $(SET),--set $(SET)) $(if $(BASELINE),--baseline $(BASELINE)) $(call save,disk)

bench-histograms: build setup ## compare native histograms with Prometheus: queries, disk, CPU time and memory
	go run ./bench histograms $(call save,histograms)

bench-scrape: build setup peers ## compare the CPU time and memory of scraping with VictoriaMetrics and Prometheus
	go run ./bench scrape $(call save,scrape)

bench-scrape-small: build setup peers ## run only the scenarios of bench-scrape with many small targets (4 minutes)
	go run ./bench scrape --scenarios small,small-cluster --scrapes 6 --cluster-limit 0

bench-objects: build setup ## measure continuous backup and the object-store tier; DATA=DIR as for bench-months
	go run ./bench objects $(if $(DATA),--data $(DATA)) $(call save,objects)

bench-import: build peers $(PEERS)/vmctl ## compare migration from Prometheus with VictoriaMetrics and vmctl, and import ten times max-series
	go run ./bench import
	go run ./bench import-history

.PHONY: bench-changes
bench-changes: build ## measure "What else changed?" on 100,000 series, standalone and in a cluster (2 minutes)
	go run ./bench changes $(call save,changes)

bench-write-path: build ## compare the CPU time of relabeling and of Kafka with plain remote write
	go run ./bench write-path

bench-forward: build ## measure the CPU time, the delay and the catch-up rate of remote write
	go run ./bench forward

bench-copy: build peers ## measure the CPU time and the memory of copy with verification
	go run ./bench copy

bench-otlp: build peers ## compare OTLP ingestion with VictoriaMetrics, and rates over deltas with cumulative series
	go run ./bench otlp

.PHONY: bench-embed
bench-embed: ## compare the engine as a library with prometheus/tsdb: writes, reads, idle wakeups and disk space (2 minutes)
	go run ./bench embed $(call save,embed)

bench-files: build ## measure memory while importing line protocol and CSV files of 5 GB; SIZE_MB=N changes the size
	go run ./bench files $(if $(SIZE_MB),--size-mb $(SIZE_MB))

# The checks of the tag invariants would distort the benchmark, so it uses the regular binary.
.PHONY: bench-thanos
bench-thanos: build ## compare the CPU time of importing one-hour Thanos blocks and their raw data
	STRANDLINE_BINARY=$(CURDIR)/bin/strandline go test ./cmd/strandline -run '^$$' -bench ImportThanos -benchtime 2x

bench-cluster: build ## measure three nodes: CPU time, fsyncs, latency, failover, re-replication and, as root, one sick node
	go run ./bench cluster $(call save,cluster)

bench-scaling: build ## measure writes and rules on 3 to 12 nodes, and throughput, overload, idling and failover on three; BASELINE=BINARY compares
	go run ./bench scale-out --only writes,senders,overload,idle,failover $(if $(BASELINE),--baseline $(BASELINE)) $(call save,scale-out)
	go run ./bench scale-out --only reads $(call save,scale-out-reads)

bench-zones: build ## measure the query cache, zone loss and healing on five nodes
	go run ./bench scaling $(call save,scaling)

bench-split: build ## measure the write pause while shards are split, standalone and on five nodes
	go run ./bench split $(call save,split)

bench-live: build ## measure live queries and dashboards during ingestion: latency, memory and CPU time
	go run ./bench live

figures: ## regenerate the README's figures from bench/results
	go test ./bench/internal/figures -rewrite

microbench: ## run every package's Go benchmarks
	go test -run '^$$' -bench . -benchmem ./...
