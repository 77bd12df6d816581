# Synod. GNU make; everything is built below build/. Each job has a file in mk/.
#
#   make help        the main targets; help-all lists the others, and a new target needs a line there
#   BUILD=release    (default) -O2 -g1; programs at build/synod, build/synod-bench, build/synod-sim
#   BUILD=debug      -O0 -g3; everything below build/debug/
#   BUILD=asan       address and undefined behaviour sanitizers; everything below build/asan/
#   BUILD=tsan       thread sanitizer; everything below build/tsan/
#
# Sources are found by wildcard: a new .c file, .proto file, test or fuzz target needs no edit here.

# This comes first, because the make of a Mac is too old for the rest. Windows may have no uname.
ifneq ($(or $(shell uname -s 2>/dev/null),$(filter Windows_NT,$(OS)),Linux),Linux)
$(error Synod needs Linux, so use WSL 2 on Windows or a Linux VM on a Mac, as docs/guide/install.md describes)
endif

# The settings of this checkout. `make dev` writes WERROR=-Werror there.
-include local.mk

BUILD ?= release
PREFIX ?= /usr/local
LIBDIR ?= $(PREFIX)/lib$(if $(filter /usr,$(PREFIX)),$(addprefix /,$(shell $(CC) -print-multiarch 2>/dev/null)))
INCLUDEDIR ?= $(PREFIX)/include
RELEASE ?= 1
PACKAGE_DIR ?= build/packages
NODES ?=
ENGINE ?=
STORE ?=
DIR ?= synod-data
DETACH ?=
TLS ?=
BASE_PORT ?=
ALL ?=
SECONDS ?=
TARGETS ?=
WERROR ?=
PROTOC_C ?= $(if $(shell command -v protoc),protoc,protoc-c)
PKG_CONFIG ?= pkg-config
OBJCOPY ?= objcopy
WASM_CC ?= $(if $(shell command -v clang-22),clang-22,clang)

OUT := build/$(BUILD)
OBJ := $(OUT)/obj
GEN := $(OUT)/gen
BIN := $(if $(filter release,$(BUILD)),build,$(OUT))

VERSION := $(shell sed -n 's/.* SYNOD_VERSION "\(.*\)"/\1/p' base/version.h)

FOLDERS := tools kv net proto consensus base
# $(call below,FOLDERS,PATTERN): the files that match, in these folders and two levels below them.
below = $(wildcard $(foreach folder,$1,$(folder)/$2 $(folder)/*/$2 $(folder)/*/*/$2))

# A sub-make, because the packages that deps installs change what pkg-config answers. It uses every
# core unless -j says otherwise.
SUBMAKE = +$(MAKE) --no-print-directory $(if $(filter -j%,$(MAKEFLAGS)),,-j$(shell nproc))
# A sub-make that shows a count in place of its steps, unless V=1.
VERBOSE = $(filter-out 0,$(V))
BRIEF_SUBMAKE = +$(if $(VERBOSE),,scripts/brief) $(SUBMAKE:+%=%) -s

.PHONY: all deps dev cluster cluster-down clean help help-all FORCE
.DELETE_ON_ERROR:
.SECONDARY:
.DEFAULT_GOAL := all

# No built-in rule is used, and trying them on every file would take most of a small build's time.
.SUFFIXES:

# A file may use the variables of those before it.
include $(patsubst %,mk/%.mk,flags product lab playground tests library install rules)

all: $(PROGRAMS) $(LIBRARIES) $(SHIM) library

# A full build is refused before it writes anything. Otherwise sudo would leave folders in which the user cannot build.
UNBUILT := $(foreach file,$(PROGRAMS) $(LIB)/$(LIB_NAME).a,$(if $(wildcard $(file)),,$(file)))
ifneq ($(and $(filter all install,$(or $(MAKECMDGOALS),all)),$(strip $(UNBUILT))),)
$(if $(shell $(call check_needs,--only python3) || echo failed),$(error cannot build Synod))
endif

deps:
	@scripts/install-deps

# Makes this checkout a contributor's, in which warnings are errors, as they are in CI.
dev: deps
	@grep -qs '^WERROR' local.mk || echo 'WERROR ?= -Werror' >> local.mk

# A variable that happens to be in the environment must neither delete data nor switch an engine.
typed = $(if $(findstring command line,$(origin $1)),$($1))
DIR_IN_DOUBT = $(if $(call typed,DIR),,$(findstring environment,$(origin DIR))$(subst $(CURDIR)/$(DIR),,$(SYNOD_CLUSTER_DIR)))
FRESH_FLAG = $(if $(filter-out 0 1,$(call typed,FRESH)),$(error FRESH must be 1 or 0))$(if $(filter 1,$(call typed,FRESH)), \
  $(if $(DIR_IN_DOUBT),$(error FRESH=1 deletes data, so give DIR on the command line too),--fresh))

# These names are common in the environment, so there they count only with a value that the target can use.
ifeq ($(origin STORE),environment)
cluster: STORE := $(filter leveldb segments,$(value STORE))
compare: STORE := $(if $(filter-out 0,$(REAL)),$(filter leveldb segments memory,$(value STORE)))
endif
ifeq ($(origin BASE),environment)
bench: BASE := $(shell git rev-parse -q --verify "$$BASE^{commit}" 2>/dev/null)
endif

cluster:
	@scripts/install-deps --only bash
	@$(BRIEF_SUBMAKE) $(BIN)/synod $(BIN)/synod-bench
	@$(BIN)/synod cluster up --dir '$(DIR)' $(if $(DETACH),--detach) $(if $(filter-out 0,$(TLS)),--tls) \
	  $(if $(NODES),--nodes '$(NODES)') $(if $(STORE),--store '$(STORE)') $(FRESH_FLAG) \
	  --default-store leveldb $(if $(call typed,CONFIG),--config '$(CONFIG)') \
	  $(if $(ENGINE),--$(if $(call typed,ENGINE),switch-)engine '$(ENGINE)') $(if $(BASE_PORT),--base-port '$(BASE_PORT)')

cluster-down:
	@[ -z "$(if $(call typed,DIR),,$$SYNOD_CLUSTER_DIR)" ] || [ "$$SYNOD_CLUSTER_DIR" -ef '$(DIR)' ] || \
	  echo "note: SYNOD_CLUSTER_DIR names another cluster; stop that one with: $(BIN)/synod cluster down" >&2
	@$(BIN)/synod cluster down --dir '$(DIR)'

clean:
	rm -rf build compile_commands.json

help:
	@echo 'make                    build $(notdir $(PROGRAMS)) in $(BIN)/'
	@echo 'make cluster            start a local cluster; Ctrl-C stops it'
	@echo 'make cluster NODES=5 ENGINE=paxos DETACH=1'
	@echo '                        start another kind, in the background'
	@echo 'make cluster-down       stop it'
	@echo 'make compare            compare Paxos and Raft under faults: build/compare.html'
	@echo 'make playground         build the browser playground: build/playground.html'
	@echo 'make bench              benchmark against etcd'
	@echo 'make install            install the programs under PREFIX=$(PREFIX)'
	@echo
	@echo 'make dev                install the packages, and treat warnings as errors'
	@echo 'make test               build and run the quick tests; V=1 lists each'
	@echo 'make test T=NAME        run one test or folder; tests/README.md is the map'
	@echo 'make lint SINCE=main    lint the changed files; FIX=1 also reformats'
	@echo 'make clean              remove build/'
	@echo
	@echo 'make help-all           list all other targets and options'

help-all: help
	@echo
	@echo 'Clusters and comparisons:'
	@echo 'make cluster NODES=$(or $(NODES),3) ENGINE=$(or $(ENGINE),raft) STORE=$(or $(STORE),leveldb) DIR=$(DIR) TLS=$(TLS) DETACH=$(DETACH) BASE_PORT=$(BASE_PORT) V=$(V); FRESH=1 first deletes its data'
	@echo 'make cluster CONFIG=F   start the cluster of a file, such as cluster-configs/paxos-5.yaml'
	@echo 'make compare TRIALS=$(TRIALS) NODES=3|5 REAL=1 (processes, also with STORE=leveldb) CLASSIC=1 (no extensions) ALL=1 (every script)'
	@echo 'make figures            reproduce published experiments: build/figures.html'
	@echo 'make bench [ALL=1]      benchmark against etcd; ALL=1 adds rounds, rows and curves'
	@echo 'make bench BASE=COMMIT  also measure that commit, and name the rows that became worse'
	@echo 'make contract           list the rules that ENGINE=$(or $(ENGINE),template) breaks; for copies of lab/engines/template.c'
	@echo
	@echo 'Installing:'
	@echo 'make deps               install the missing packages for building and testing'
	@echo 'make install            install the programs, systemd unit, man pages and completions under DESTDIR and PREFIX=$(PREFIX)'
	@echo 'make uninstall          remove those files again; data and configuration stay'
	@echo 'make install-library    install only libsynod-consensus, its headers and pkg-config file: LIBDIR=$(LIBDIR)'
	@echo 'make deb                build Debian packages: PACKAGE_DIR=$(PACKAGE_DIR) RELEASE=$(RELEASE)'
	@echo 'make rpm                build packages for RHEL 9 and Fedora: main, etcd, devel and static'
	@echo
	@echo 'More checks, and their parts:'
	@echo 'make test-long          run all other tests'
	@echo 'make release-check      run what .ci/run leaves out, or one PART=; resumes on the same code'
	@echo 'make soak               run new seeds and real processes for SECONDS=600 each, long searches, and asan-test'
	@echo 'make check              build everything, including the tests, and compile each header alone'
	@echo 'make test-unit          run the C tests in tests/unit, tests/contract and tests/paper'
	@echo 'make test-rest          run the tests of real processes and stored data, as CI does'
	@echo 'make test-release       run the long tests, the clients and the pages'
	@echo 'make test-clients       test with etcdctl, client libraries and Kubernetes; lists missing tools'
	@echo 'make test-pages         test the browser pages at 1400 and 390 pixels; installs Chromium'
	@echo 'make test-kubelets      run the Kubernetes guide under real kubelets; needs root and cgroup v1'
	@echo 'make test-new-debian    run the commands of the README in a clean Debian testing; needs root or sudo'
	@echo 'make test-new-libraries run only the quick tests in that system'
	@echo 'make test-without-root  run the commands of the README as a user without root, with conda-forge; needs root or sudo'
	@echo 'make asan-test          run the C, simulator, process and fuzz tests under ASan and UBSan'
	@echo 'make asan-quick         run the part of those that CI runs: unit tests, the fuzz corpus and some real nodes'
	@echo 'make tsan-test          run the multithreaded tests under ThreadSanitizer'
	@echo 'make mutants            break one rule at a time, and check that the simulator finds it'
	@echo 'make plain-mutants      check that plain fault scripts find the textbook bugs'
	@echo 'make check-worlds       check that real processes agree with the simulator; needs an idle machine'
	@echo 'make fuzz               run each fuzz target, or TARGETS="json pb", for SECONDS=20 of CPU time'
	@echo 'make memory-mix         load and disturb three nodes with 128 MiB for some minutes; FRESH_SEED=N repeats a run'
	@echo 'make portability        compile everything for musl and for arm64'
	@echo
	@echo 'For contributors:'
	@echo 'make benches            build the microbenchmarks: build/release/tests/bench/*'
	@echo 'make screenshots        save screenshots of all pages, or of SCENES="live compare", in build/screenshots'
	@echo 'make pictures           retake the pictures in the README, or only that of SCENES=live'
	@echo 'make compile_commands.json   write the compilation database for editors'
	@echo 'BUILD=release|debug|asan|tsan   select the build type; currently $(BUILD)'
