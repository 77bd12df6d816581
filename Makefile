# Synod. GNU make; everything is built below build/, one Makefile for the whole tree.
#
#   make help        what there is
#   BUILD=release    (default) -O2 -g; programs at build/synod, build/synod-bench, build/synod-sim
#   BUILD=debug      -O0 -g3; everything below build/debug/
#   BUILD=asan       address and undefined behaviour sanitizers; everything below build/asan/
#   BUILD=tsan       thread sanitizer; everything below build/tsan/
#
# Sources are found by wildcard: a new .c file, .proto file, test or fuzz target needs no edit here.

# The settings of this checkout. `make dev` writes WERROR=-Werror there.
-include local.mk

BUILD ?= release
PREFIX ?= /usr/local
LIBDIR ?= $(PREFIX)/lib$(if $(filter /usr,$(PREFIX)),$(addprefix /,$(shell $(CC) -print-multiarch 2>/dev/null)))
INCLUDEDIR ?= $(PREFIX)/include
RELEASE ?= 1
PACKAGE_DIR ?= build/packages
NODES ?= 3
ENGINE ?=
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
WASM_CC ?= clang

OUT := build/$(BUILD)
OBJ := $(OUT)/obj
GEN := $(OUT)/gen
BIN := $(if $(filter release,$(BUILD)),build,$(OUT))

# What the compiler defines tells which one it is, for which CPU, and what the packager has asked for.
PREDEFINED := $(shell $(CC) -O2 $(filter-out -MD -MMD -MP -Werror%,$(CPPFLAGS) $(CFLAGS)) -dM -E -x c /dev/null 2>/dev/null)
defines = $(filter $1,$(PREDEFINED))

# A text as one word for the shell, even if it holds quotes.
quoted = '$(subst ','\'',$1)'

# CFLAGS and LDFLAGS come later on the command line, so a packager's flags win over these.
HARDENING ?= $(strip -fstack-protector-strong -fstack-clash-protection \
  $(if $(call defines,__x86_64__),-fcf-protection) \
  $(if $(call defines,__aarch64__),-mbranch-protection=standard) \
  $(if $(call defines,__OPTIMIZE__),$(if $(call defines,_FORTIFY_SOURCE),,-D_FORTIFY_SOURCE=2)))

CFLAGS_release := -O2 -g -fPIE $(HARDENING)
CFLAGS_debug := -O0 -g3
CFLAGS_asan := -O1 -g -fsanitize=address,undefined -fno-sanitize-recover=undefined \
               -fno-omit-frame-pointer
CFLAGS_tsan := -O1 -g1 -fsanitize=thread
CFLAGS_fuzz := -O1 -g1 -fsanitize=fuzzer-no-link,address,undefined \
               -fno-sanitize-recover=undefined -fno-omit-frame-pointer
ifeq ($(CFLAGS_$(BUILD)),)
$(error BUILD=$(BUILD) is unknown: use release, debug, asan or tsan)
endif
# musl gives each thread the stack size that the program names, or else only 128 KiB.
LDFLAGS_release := -pie -Wl,-z,relro,-z,now,-z,noexecstack,-z,stack-size=8388608
LDFLAGS_asan := -fsanitize=address,undefined
LDFLAGS_fuzz := -fsanitize=address,undefined

# Enums serve as plain constants here. Newer versions of clang warn of arithmetic on them, as for C++.
WARNINGS := -Wall -Wextra -Wshadow -Wconversion -Wstrict-prototypes -Wformat-security $(WERROR) \
            $(if $(call defines,__clang__),-Wno-enum-float-conversion -Wno-enum-enum-conversion)
COMMON_FLAGS := -std=c11 -D_GNU_SOURCE -I. -pthread $(CFLAGS_$(BUILD))

# pkg-config runs at most once, and only when something is compiled: `make deps` works without it.
PACKAGES := libuv libprotobuf-c libnghttp2 openssl yaml-0.1 jansson zlib
PKG_CFLAGS = $(eval PKG_CFLAGS := $$(shell $(PKG_CONFIG) --cflags $(PACKAGES)))$(PKG_CFLAGS)
PKG_LIBS = $(eval PKG_LIBS := $$(shell $(PKG_CONFIG) --libs $(PACKAGES)))$(PKG_LIBS)
CMOCKA_LIBS = $(eval CMOCKA_LIBS := $$(shell $(PKG_CONFIG) --libs cmocka))$(CMOCKA_LIBS)
# LevelDB's archive lets kv/disk/leveldb/store_leveldb.c choose checksums and reads. Its shared library works, too.
# $(call if_links,SYMBOL,LIBRARIES): these libraries, if a program that needs the symbol links with them.
if_links = $(shell echo 'int main(void) { return 0; }' | \
             $(CC) $(LDFLAGS) -pie -fPIE -pthread -u $1 -o /dev/null -x c - -x none $2 -lm 2>/dev/null && echo $2)
LEVELDB_LIBS ?= $(eval LEVELDB_LIBS := $$(or \
  $$(call if_links,leveldb_open,-l:libleveldb.a -l:libsnappy.so.1 -l:libstdc++.so.6),-lleveldb))$(LEVELDB_LIBS)
# The symbols of ncurses have other versions on rpm systems; with its archives one program runs on both.
NCURSES_LIBS ?= $(eval NCURSES_LIBS := $$(or \
  $$(call if_links,initscr,-l:libncursesw.a -l:libtinfo.a),$$(shell $(PKG_CONFIG) --libs ncursesw)))$(NCURSES_LIBS)
LIBS = -Wl,--as-needed $(PKG_LIBS) $(LEVELDB_LIBS) $(NCURSES_LIBS) -lcrypt -lm

# The flags of one source file. base/ and consensus/ see nothing but the C library; the rooms that
# know no messages of the client API see no generated headers. Small tests take longer to optimise
# than to run. A test that defines open() cannot use the fortified one.
SMALL_TESTS_release := -O0 -U_FORTIFY_SOURCE
SMALL_TESTS_asan := -O0
NO_GEN := base/% consensus/% net/% kv/disk/% kv/index/% kv/membership/% kv/replica/% \
          kv/datadir/% kv/server/% kv/offline/% kv/config/%
flags_for = $(COMMON_FLAGS) $(WARNINGS) \
            $(if $(filter base/% consensus/%,$1),,$(PKG_CFLAGS)) \
            $(if $(filter tests/unit/% tests/paper/% tests/scenario/%,$1),$(SMALL_TESTS_$(BUILD))) \
            $(if $(filter tests/sim/test_crash_points_files.c,$1),-U_FORTIFY_SOURCE) \
            $(if $(filter tests/lab/main.c,$1),-DSYNOD_COMMIT='"$(COMMIT)"') \
            $(if $(filter $(NO_GEN),$1),,-I$(GEN)) $(CPPFLAGS) $(CFLAGS)

# ---------------------------------------------------------------------------------------------
# What there is to build

FOLDERS := kv net proto consensus base
# $(call below,FOLDERS,PATTERN): the files that match, in these folders and two levels below them.
below = $(wildcard $(foreach folder,$1,$(folder)/$2 $(folder)/*/$2 $(folder)/*/*/$2))
MAINS := kv/main.c kv/bench/bench_main.c tests/lab/main.c
PROTOS := $(wildcard proto/*.proto)
GEN_C := $(PROTOS:%.proto=$(GEN)/%.pb-c.c)
GEN_H := $(PROTOS:%.proto=$(GEN)/%.pb-c.h)

# The build for libFuzzer leaves out what no fuzz target calls: half of the lines.
UNUSED_fuzz := kv/cli/% kv/bench/% kv/client/% kv/config/cli_options.c \
               $(filter-out tests/lab/sim/disk%,$(wildcard tests/lab/*/*.c))
LEFT_OUT := $(MAINS) $(UNUSED_$(BUILD))

$(foreach f,$(FOLDERS),$(eval SRC_$f := $(filter-out $(LEFT_OUT),$(call below,$f,*.c))))
$(foreach f,$(FOLDERS),$(eval OBJ_$f := $(SRC_$f:%.c=$(OBJ)/%.o)))
OBJ_proto += $(GEN_C:$(GEN)/%.c=$(OBJ)/gen/%.o)

# What tests/lab/real preloads into the nodes it runs: a library of its own, without sanitizers.
SHIM_SRC := tests/lab/real/shim_preload.c
SHIM := $(OUT)/shim_preload.so

# What tests share: every .c below tests/ that is neither a test, a main, a fuzz target nor a
# benchmark; all of tests/support, whatever its name.
TEST_SRC := $(filter-out tests/support/%,$(wildcard tests/*/test_*.c))
FUZZ_SRC := $(wildcard tests/fuzz/fuzz_*.c)
SRC_testsupport := $(filter-out tests/fuzz/% tests/bench/% %_wasm.c $(LEFT_OUT) $(SHIM_SRC) $(TEST_SRC), \
                                $(wildcard tests/*/*.c tests/*/*/*.c))
OBJ_testsupport := $(SRC_testsupport:%.c=$(OBJ)/%.o)

# What pages hold. The files of EMBED_name, one after another, become `const char name[]`.
EMBED_page_style := tests/lab/page/page.css
EMBED_report_style := tests/lab/page/report.css
EMBED_report_script := $(sort $(wildcard tests/lab/page/*.js))
# Without Chart.js a page shows the numbers of each chart as a table.
CHART_JS ?= /usr/share/javascript/chart.js/chart.min.js
CHART_JS_LICENCE ?= /usr/share/doc/libjs-chart.js/copyright
EMBED_chart_library := $(wildcard $(CHART_JS))
EMBED_chart_licence := $(if $(EMBED_chart_library),$(wildcard $(CHART_JS_LICENCE)))
EMBED_play_style := $(sort $(wildcard tests/lab/play/*.css))
EMBED_play_script := $(sort $(wildcard tests/lab/play/*.js))
EMBED_play_rules := $(GEN)/play/rules.json
EMBED_play_lessons := $(GEN)/play/lessons.json
LESSONS := $(wildcard docs/lessons/*.lesson)
EMBED_live_html := kv/api/http/page/live.html
EMBED_live_style := kv/api/http/page/live.css
EMBED_live_script := $(addprefix kv/api/http/page/,text.js cluster.js picture.js charts.js data.js live.js)
EMBEDDED := $(sort $(patsubst EMBED_%,%,$(filter EMBED_%,$(.VARIABLES))))
OBJ_kv += $(patsubst %,$(OBJ)/gen/embed/%.o,$(filter live_%,$(EMBEDDED)))
OBJ_testsupport += $(patsubst %,$(OBJ)/gen/embed/%.o,$(filter-out live_%,$(EMBEDDED)))

# Engines of one's own (docs/own-engine.md). Nothing calls them, so a program names their objects.
OWN_SRC := $(sort $(wildcard tests/engines/*.c))
OWN_OBJ := $(OWN_SRC:%.c=$(OBJ)/%.o)
CONTRACT := $(OUT)/tests/contract/test_engine_contract
# Copies of the template with a broken rule each, in programs of their own.
BROKEN_OBJ := $(patsubst tests/engines/%.sed,$(OBJ)/$(OUT)/%.o,$(wildcard tests/engines/broken/*.sed))
BROKEN := $(OUT)/broken/synod-sim $(OUT)/broken/tests/contract/test_engine_contract

# The playground's engines: one WebAssembly module, and one for each rule that a lesson may break.
WASM := build/wasm
WASM_PACKAGES := clang lld wasi-libc libclang-rt-dev-wasm32
WASM_FLAGS := --target=wasm32-wasi -std=c11 -D_GNU_SOURCE -I. -Oz
WASM_LINK := --target=wasm32-wasi -mexec-model=reactor -Wl,--strip-all,--stack-first,-z,stack-size=262144
WASM_SRC := $(filter-out base/diag_stderr.c,$(SRC_base)) $(SRC_consensus) $(OWN_SRC) \
            $(addprefix tests/support/,entries.c own_engine.c test_cluster.c test_cluster_check.c \
                                       test_engine.c) \
            $(addprefix tests/lab/play/play,.c _client.c _command.c _frame.c _mutant.c _script.c \
                                            _tally.c _timer.c _wasm.c _words.c)
WASM_OBJ := $(WASM_SRC:%.c=$(WASM)/obj/%.o)
LESSON_MUTANTS := $(sort $(shell sed -n 's/^  *break  *//p' /dev/null $(LESSONS)))
WASM_MUTANTS := $(sort $(LESSON_MUTANTS) raft_vote_before_write)

# The engines for other programs (docs/library.md). Objects of its own, the same for every BUILD.
VERSION := $(shell sed -n 's/.* SYNOD_VERSION "\(.*\)"/\1/p' base/version.h)
LIB := build/lib
LIB_NAME := libsynod-consensus
SONAME := $(LIB_NAME).so.$(basename $(VERSION))
LIB_FLAGS := -std=c11 -D_GNU_SOURCE -I. $(CFLAGS_release) $(WARNINGS) $(CPPFLAGS) $(CFLAGS) \
             -fPIC -fno-semantic-interposition -fno-lto
LIB_OBJ := $(patsubst %.c,$(LIB)/obj/%.o,$(SRC_consensus) \
             $(patsubst %,base/%.c,assert blob buf crc32c diag enc err hash mem rng spare))
LIB_HEADERS := $(patsubst %,$(LIB)/include/synod/%.h, \
  $(addprefix base/,assert blob buf bytes err list mem version) \
  $(addprefix consensus/,change configuration consensus host log message quorum stop_sign trace value))

LIBRARIES := $(FOLDERS:%=$(OUT)/lib%.a)
TEST_LIBRARIES := $(OUT)/libtestsupport.a $(LIBRARIES)
PROGRAMS := $(BIN)/synod $(BIN)/synod-bench $(BIN)/synod-sim

# Costs of single modules, each a program of its own: make benches, then run one.
COST_SRC := $(wildcard tests/bench/bench_*.c)

TESTS := $(TEST_SRC:%.c=$(OUT)/%)
COSTS := $(COST_SRC:%.c=$(OUT)/%)
FUZZERS := $(FUZZ_SRC:%.c=$(OUT)/%)
HEADERS := $(call below,$(FOLDERS) tests,*.h)
HEADER_CHECKS := $(HEADERS:%=$(OUT)/headers/%.ok)

ALL_SRC := $(foreach f,$(FOLDERS) testsupport,$(SRC_$f)) $(SHIM_SRC) $(MAINS) \
           $(TEST_SRC) $(COST_SRC) $(FUZZ_SRC) tests/fuzz/driver.c
ALL_SRC := $(sort $(ALL_SRC))

# ---------------------------------------------------------------------------------------------
# Targets for people

.PHONY: all bench benches deps check test test-unit test-clients test-pages asan-test tsan-test fuzz soak \
        mutants contract compare figures playground wasm cluster cluster-down install clean help FORCE \
        library install-library deb rpm package-parts test-long browser screenshots lint \
        dev objects portability
.DELETE_ON_ERROR:
.SECONDARY:
.DEFAULT_GOAL := all

all: $(PROGRAMS) $(LIBRARIES) $(SHIM) library

library: $(LIB)/$(LIB_NAME).so.$(VERSION) $(LIB)/$(LIB_NAME).a $(LIB_HEADERS)

benches: $(COSTS)

objects: $(ALL_SRC:%.c=$(OBJ)/%.o)

deps:
	@scripts/install-deps

# Makes this checkout a contributor's, in which warnings are errors, as they are in CI.
dev: deps
	@grep -qs '^WERROR' local.mk || echo 'WERROR ?= -Werror' >> local.mk

check: all $(TEST_LIBRARIES) $(TESTS) $(COSTS) $(FUZZERS) $(BROKEN) $(HEADER_CHECKS)

# tests/process/test_lessons.py breaks rules.
check: $(LESSON_MUTANTS:%=$(BIN)/mutants/%/synod-sim)

# A sub-make, because the packages that deps installs change what pkg-config answers. It uses every
# core unless -j says otherwise.
SUBMAKE = +$(MAKE) --no-print-directory $(if $(filter -j%,$(MAKEFLAGS)),,-j$(shell nproc))

test:
	@echo 'make test: about 6 minutes on two cores, and 3 more for the first build'
	@$(MAKE) --no-print-directory deps
	@$(SUBMAKE) check
	@scripts/run-tests --build $(BUILD)

test-unit:
	@$(SUBMAKE) $(filter $(foreach f,unit contract paper scenario,$(OUT)/tests/$f/%),$(TESTS))
	@scripts/run-tests --build $(BUILD) --only unit

# Clients that others wrote for etcd. Each test builds its client, or says which tool it misses.
test-clients:
	@$(SUBMAKE) $(BIN)/synod
	@scripts/run-tests --build $(BUILD) --only clients

# Every page in headless Chromium, on a desk and on a phone.
test-pages: browser
	@scripts/run-tests --build $(BUILD) --only pages

screenshots: browser
	@SYNOD='$(CURDIR)/$(BIN)/synod' SYNOD_SIM='$(CURDIR)/$(BIN)/synod-sim' \
	  scripts/screenshots build/screenshots $(SCENES)

browser:
	@scripts/install-deps chromium chromium-driver python3-selenium
	@$(SUBMAKE) all
	@$(SUBMAKE) playground

# One run, so that what computes fills the time in which the rest waits.
test-long: browser
	@$(SUBMAKE) check
	@scripts/run-tests --build $(BUILD) --only clients,long,pages

asan-test:
	@$(SUBMAKE) BUILD=asan check
	@scripts/run-tests --build asan --only c,sim,process,fuzz

# The C tests that start threads, and process tests that give each thread of a node some work.
THREADED_C := contract/test_store_contract contract/test_logstore_contract unit/test_store_leveldb \
              unit/test_transport
THREADED_PROCESS := backup dead_disk heal large maintenance names rebuild scrub service snapshot \
                    stop tls users
tsan-test:
	@$(SUBMAKE) BUILD=tsan $(addprefix build/tsan/,synod synod-bench shim_preload.so $(THREADED_C:%=tests/%))
	@scripts/run-tests --build tsan $(THREADED_C:%=%.c) $(THREADED_PROCESS:%=process/test_%.py)

# The compilers of conda-forge bring an old C library of their own, and look for no other headers.
SYSTEM_HEADERS = --sysroot=/ -idirafter /usr/include/$(shell $(CC) -print-multiarch)
lint:
	@$(MAKE) --no-print-directory deps
	@$(SUBMAKE) -s $(GEN_H)
	@scripts/with-tools scripts/lint $(if $(FIX),--fix) \
	  --cflags="-std=c11 -D_GNU_SOURCE -I. -I$(GEN) $(SYSTEM_HEADERS) $$($(PKG_CONFIG) --cflags $(PACKAGES))"

portability:
	@scripts/install-deps musl-tools gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user
	@scripts/portability

fuzz:
	@scripts/fuzz $(or $(SECONDS),20) $(TARGETS)

soak: check
	@scripts/run-tests --build $(BUILD) --soak $(or $(SECONDS),600)
	@SYNOD_SIM=$(BIN)/synod-sim scripts/soak-real $(or $(SECONDS),600)

# Every fault script on every engine, TRIALS of each in the simulator.
TRIALS ?= $(if $(ALL),6,50)
compare:
	@$(MAKE) --no-print-directory deps
	@$(SUBMAKE) all
	@$(BIN)/synod-sim compare $(if $(ALL),,--situations) --trials $(TRIALS) --output $(BIN)/compare

# Side by side with etcd. scripts/bench --help says how to choose single rows.
bench:
	@$(MAKE) --no-print-directory deps
	@$(SUBMAKE) $(PROGRAMS)
	@SYNOD=$(BIN)/synod SYNOD_SIM=$(BIN)/synod-sim SYNOD_BENCH=$(BIN)/synod-bench scripts/bench $(if $(ALL),all)

# Reproduces published experiments.
figures:
	@$(MAKE) --no-print-directory deps
	@$(SUBMAKE) all
	@$(BIN)/synod-sim figures --real --output $(BIN)/figures

# The engines in a page for the browser.
playground:
	@scripts/install-deps $(WASM_PACKAGES)
	@$(SUBMAKE) $(BIN)/synod-sim wasm
	@$(BIN)/synod-sim play --modules $(WASM)/modules.js --output build/playground.html

wasm: $(WASM)/modules.js

# The simulator must find each broken rule.
mutants:
	@scripts/mutants

# Which rule does this engine break? See docs/own-engine.md.
contract:
	@$(SUBMAKE) -s $(BIN)/synod-sim $(CONTRACT)
	@SYNOD_SIM=$(BIN)/synod-sim BUILD_DIR=$(OUT) scripts/contract '$(or $(ENGINE),template)' \
	  $(if $(CASE),--case '$(CASE)') $(if $(SEEDS),--seeds '$(SEEDS)')

cluster:
	@$(MAKE) --no-print-directory deps
	@$(SUBMAKE) all
	@$(BIN)/synod cluster up --nodes '$(NODES)' --dir '$(DIR)' $(if $(DETACH),--detach) $(if $(filter-out 0,$(TLS)),--tls) \
	  $(if $(ENGINE),--engine '$(ENGINE)') $(if $(BASE_PORT),--base-port '$(BASE_PORT)')

cluster-down:
	@$(BIN)/synod cluster down --dir '$(DIR)'

# $(call install_output,COMMAND,PATH): what the command prints becomes PREFIX/PATH.
install_output = install -D -m 644 /dev/null '$(DESTDIR)$(PREFIX)/$2' && $1 >'$(DESTDIR)$(PREFIX)/$2'

# The playground comes along if it was built, and is brought up to date first.
install: all $(wildcard $(WASM)/modules.js)
	install -D -m 755 -t '$(DESTDIR)$(PREFIX)/bin' $(PROGRAMS)
	install -D -m 755 -t '$(DESTDIR)$(PREFIX)/lib/synod' $(SHIM)
	$(if $(wildcard $(WASM)/modules.js),install -D -m 644 -t '$(DESTDIR)$(PREFIX)/lib/synod/wasm' $(WASM)/modules.js, \
	  @echo 'install: synod-sim play will show films only; for the playground, run make playground and install again')
	install -D -m 644 -t '$(DESTDIR)$(PREFIX)/share/synod/fault' tests/fault/*.fault
	install -D -m 644 -t '$(DESTDIR)$(PREFIX)/share/doc/synod' LICENSE README.md CHANGELOG.md
	install -D -m 644 -t '$(DESTDIR)$(PREFIX)/share/doc/synod/docs' docs/*.*
	install -D -m 644 -t '$(DESTDIR)$(PREFIX)/share/doc/synod/cluster-configs' cluster-configs/nodes-*.yaml
	$(call install_output,sed 's|/usr/local/|$(PREFIX)/|' cluster-configs/synod.service,lib/systemd/system/synod.service)
	$(call install_output,echo 'u synod - Synod /var/lib/synod',lib/sysusers.d/synod.conf)
	$(call install_output,$(BIN)/synod help --man synod.1,share/man/man1/synod.1)
	$(call install_output,scripts/help-to-man $(BIN)/synod-bench $(VERSION) 'load for a cluster of Synod or etcd',share/man/man1/synod-bench.1)
	$(call install_output,scripts/help-to-man $(BIN)/synod-sim $(VERSION) 'simulate and compare clusters of Synod',share/man/man1/synod-sim.1)
	$(call install_output,$(BIN)/synod help --man synod.yaml.5,share/man/man5/synod.yaml.5)
	$(call install_output,$(BIN)/synod completion bash,share/bash-completion/completions/synod)
	$(call install_output,$(BIN)/synod completion zsh,share/zsh/site-functions/_synod)
	$(call install_output,$(BIN)/synod completion fish,share/fish/vendor_completions.d/synod.fish)

install: install-library
install-library: library
	install -D -m 644 /dev/null '$(DESTDIR)$(LIBDIR)/pkgconfig/synod-consensus.pc'
	install -D -m 755 -t '$(DESTDIR)$(LIBDIR)' $(LIB)/$(LIB_NAME).so.$(VERSION)
	install -m 644 -t '$(DESTDIR)$(LIBDIR)' $(LIB)/$(LIB_NAME).a
	ln -sf $(LIB_NAME).so.$(VERSION) '$(DESTDIR)$(LIBDIR)/$(SONAME)'
	ln -sf $(SONAME) '$(DESTDIR)$(LIBDIR)/$(LIB_NAME).so'
	install -D -m 644 -t '$(DESTDIR)$(INCLUDEDIR)/synod/base' $(filter $(LIB)/include/synod/base/%,$(LIB_HEADERS))
	install -D -m 644 -t '$(DESTDIR)$(INCLUDEDIR)/synod/consensus' $(filter $(LIB)/include/synod/consensus/%,$(LIB_HEADERS))
	printf '%s\n' 'prefix=$(PREFIX)' 'libdir=$(LIBDIR:$(PREFIX)/%=$${prefix}/%)' \
	  'includedir=$(INCLUDEDIR:$(PREFIX)/%=$${prefix}/%)' '' 'Name: synod-consensus' \
	  'Description: Basic Paxos, Multi-Paxos and Raft behind one interface, without I/O' \
	  'Version: $(VERSION)' 'Cflags: -I$${includedir}' 'Libs: -L$${libdir} -lsynod-consensus' \
	  > '$(DESTDIR)$(LIBDIR)/pkgconfig/synod-consensus.pc'

# Packages (docs/install.md). An rpm from Debian holds the libraries that rpm systems lack, or have in
# other versions. RHEL 9 has glibc 2.34. Debian's archive of libgcc needs a later one, and so does
# a part of libstdc++ that nothing calls. Only GNU ld forgets that need when it drops the part.
RPM_ARCHIVES := uv_a protobuf-c nghttp2 yaml jansson ncursesw tinfo leveldb snappy stdc++
RPM_LIBS := -fuse-ld=bfd -Wl,--gc-sections,--as-needed $(RPM_ARCHIVES:%=-l:lib%.a) \
            -shared-libgcc -lssl -lcrypto -lcrypt -lz -lm
LIBS_rpm = $(if $(wildcard /etc/debian_version),$(RPM_LIBS),$(LIBS))
LIBS_deb = $(LIBS)
TOOLS_deb := dpkg-dev
TOOLS_rpm := rpm libsnappy-dev g++

deb rpm: package-parts
	@CC='$(CC)' scripts/package $@ '$(PACKAGE_DIR)' $(VERSION) '$(RELEASE)' '$(strip $(LIBS_$@))' \
	  $(EMBED_chart_licence) $(if $(wildcard $(WASM)/modules.js),/usr/lib/wasm32-wasi/libc.a)

package-parts:
	$(if $(filter release,$(BUILD)),,$(error a package holds the release build; leave out BUILD=$(BUILD)))
	@scripts/install-deps $(foreach goal,$(MAKECMDGOALS),$(TOOLS_$(goal)))
	@$(SUBMAKE) all $(wildcard $(WASM)/modules.js)

clean:
	rm -rf build compile_commands.json

help:
	@echo 'make                    build the programs: $(notdir $(PROGRAMS))'
	@echo 'make deps               install the packages that are missing'
	@echo 'make dev                the same, and from now on warnings are errors in this checkout'
	@echo 'make check              build everything, tests too, and each header alone'
	@echo 'make test               deps, build, and all tests'
	@echo 'make test-unit          the C tests of unit, contract, paper, scenario'
	@echo 'make test-clients       etcdctl, client libraries, the storage tests of Kubernetes; names missing tools'
	@echo 'make test-pages         clicks through the pages in Chromium, at 1400 and 390 pixels; installs it'
	@echo 'make test-long          both of these, and what else takes too long for make test'
	@echo 'make screenshots        pictures of the pages, or of SCENES="live compare", in build/screenshots'
	@echo 'make asan-test          C, simulator, process and fuzz tests under ASan and UBSan'
	@echo 'make tsan-test          the tests that use threads, under ThreadSanitizer'
	@echo 'make lint [FIX=1]       the linters, on the files added since 1.0.0; FIX=1 also reformats them'
	@echo 'make portability        compiles everything with newer compilers, for musl and for arm64'
	@echo 'make fuzz               each fuzz target, or TARGETS="json pb", for SECONDS=20 of CPU time'
	@echo 'make bench [ALL=1]      speed, side by side with etcd: 7 minutes, all rows and curves 25'
	@echo 'make benches            costs of single modules: build/release/tests/bench/*'
	@echo 'make soak               randomised tests with new seeds, then real processes: SECONDS=600 each'
	@echo 'make compare [ALL=1]    which engine wins where, in TRIALS=$(TRIALS); ALL: every fault script: build/compare.html'
	@echo 'make figures            reproduces published experiments: build/figures.html'
	@echo 'make playground         the engines in a page for the browser: build/playground.html'
	@echo 'make mutants            one broken rule at a time: does the simulator find it?'
	@echo 'make contract           which rule does ENGINE=$(or $(ENGINE),template) break? For a copy of tests/engines/template.c'
	@echo 'make cluster            a local cluster; NODES=$(NODES) ENGINE=$(or $(ENGINE),raft) DIR=$(DIR) TLS=$(TLS) DETACH=$(DETACH) BASE_PORT=$(BASE_PORT)'
	@echo 'make cluster-down       stop it'
	@echo 'make install            programs, systemd unit, manual pages, completion: to DESTDIR and PREFIX=$(PREFIX)'
	@echo 'make install-library    only libsynod-consensus, its headers and pkg-config file: LIBDIR=$(LIBDIR)'
	@echo 'make deb                the same as make install, in Debian packages: PACKAGE_DIR=$(PACKAGE_DIR) RELEASE=$(RELEASE)'
	@echo 'make rpm                and in packages for RHEL 9 and Fedora: main, devel and static'
	@echo 'make compile_commands.json   for editors'
	@echo 'make clean              remove build/'
	@echo 'BUILD=release|debug|asan|tsan   which build; now $(BUILD)'

# ---------------------------------------------------------------------------------------------
# Rules

# Asked once for each build folder, so that nobody has to read it from the compiler's errors.
$(OUT)/packages: scripts/install-deps
	@CC='$(CC)' CPPFLAGS=$(call quoted,$(CPPFLAGS)) CFLAGS=$(call quoted,$(CFLAGS)) \
	  PKG_CONFIG='$(PKG_CONFIG)' PROTOC_C='$(filter-out protoc,$(PROTOC_C))' sh $< --check
	@mkdir -p $(@D)
	@touch $@
$(OUT)/flags $(GEN_C) $(GEN_H) compile_commands.json: | $(OUT)/packages

# Holds the compiler and its flags; newer than the objects only if they changed.
$(OUT)/flags: FORCE
	@mkdir -p $(@D)
	@echo $(call quoted,$(CC) $(COMMON_FLAGS) $(WARNINGS) $(CPPFLAGS) $(CFLAGS)) | cmp -s - $@ || \
	  echo $(call quoted,$(CC) $(COMMON_FLAGS) $(WARNINGS) $(CPPFLAGS) $(CFLAGS)) > $@

$(OBJ)/%.o: %.c $(OUT)/flags | $(GEN_H)
	@mkdir -p $(@D)
	@echo '  CC    $<'
	@$(CC) $(call flags_for,$<) -MMD -MP -c -o $@ $<

$(GEN)/play/rules.json: scripts/check-rules tests/lab/play/rules.txt $(wildcard consensus/*.c consensus/*/*.c)
	@mkdir -p $(@D)
	@python3 $< --json > $@

$(GEN)/play/lessons.json: scripts/lib/lessons.py docs/from-paxos-to-raft.md $(wildcard docs/primer-*.svg) \
                          docs/lessons $(LESSONS)
	@mkdir -p $(@D)
	@python3 $< > $@

# By content, not by time: a file may leave the list, and a package brings files with old dates.
$(foreach e,$(EMBEDDED),$(eval $(GEN)/embed/$e.txt: $(EMBED_$e)))
$(GEN)/embed/%.txt: FORCE
	@mkdir -p $(@D)
	@cat /dev/null $(EMBED_$*) | cmp -s - $@ || cat /dev/null $(EMBED_$*) > $@

$(GEN)/embed/%.c: $(GEN)/embed/%.txt
	@{ echo 'const char $*[] = ""'; od -An -v -to1 $< | sed 's/ /\\/g; s/.*/"&"/'; echo ';'; } > $@

# Pages name the commit. Only one main holds it, so that a commit does not link every test again.
COMMIT = $(if $(wildcard .git),$(shell git describe --always --dirty --abbrev=12 --exclude='*' 2>/dev/null))
$(OBJ)/tests/lab/main.o: $(OUT)/commit
$(OUT)/commit: FORCE
	@mkdir -p $(@D)
	@commit='$(COMMIT)'; echo "$$commit" | cmp -s - $@ || echo "$$commit" > $@

# Generated code is not ours to keep warning-free.
$(OBJ)/gen/%.o: $(GEN)/%.c $(OUT)/flags | $(GEN_H)
	@mkdir -p $(@D)
	@echo '  CC    $<'
	@$(CC) $(COMMON_FLAGS) $(PKG_CFLAGS) -I$(GEN) $(CPPFLAGS) $(CFLAGS) -MMD -MP -c -o $@ $<

$(GEN)/%.pb-c.c $(GEN)/%.pb-c.h: %.proto
	@mkdir -p $(GEN)
	@echo '  PROTO $<'
	@$(PROTOC_C) -I. -I$$($(PKG_CONFIG) --variable=includedir libprotobuf-c) --c_out=$(GEN) $<

# An archive holds exactly the objects in its list, also after a source was removed.
define library_rules
$(OUT)/lib$1.list: FORCE
	@mkdir -p $$(@D)
	@echo '$$(OBJ_$1)' | cmp -s - $$@ || echo '$$(OBJ_$1)' > $$@
$(OUT)/lib$1.a: $$(OBJ_$1) $(OUT)/lib$1.list
	@echo '  AR    $$@'
	@rm -f $$@
	@$$(AR) qcsD $$@ $$(OBJ_$1)
endef
$(foreach f,$(FOLDERS) testsupport,$(eval $(call library_rules,$f)))

$(BIN)/synod: $(OBJ)/kv/main.o $(LIBRARIES)
$(BIN)/synod-bench: $(OBJ)/kv/bench/bench_main.o $(LIBRARIES)
$(BIN)/synod-sim: $(OBJ)/tests/lab/main.o $(TEST_LIBRARIES)
$(TESTS) $(COSTS): $(OUT)/%: $(OBJ)/%.o $(TEST_LIBRARIES)
$(BIN)/synod-sim $(CONTRACT): $(OWN_OBJ)
$(filter %sim,$(BROKEN)): $(OBJ)/tests/lab/main.o $(BROKEN_OBJ) $(TEST_LIBRARIES)
$(filter %contract,$(BROKEN)): $(CONTRACT:$(OUT)/%=$(OBJ)/%.o) $(BROKEN_OBJ) $(TEST_LIBRARIES)
# libFuzzer brings a main of its own.
$(FUZZERS): $(OUT)/%: $(OBJ)/%.o $(if $(filter fuzz,$(BUILD)),,$(OBJ)/tests/fuzz/driver.o) $(TEST_LIBRARIES)

$(TESTS) $(BROKEN): private MORE_LIBS = $(CMOCKA_LIBS)
$(FUZZERS): MORE_LIBS = $(if $(filter fuzz,$(BUILD)),-fsanitize=fuzzer)
# There are 200 of these, and gold links them three times as fast.
GOLD := $(if $(wildcard /usr/bin/ld.gold),-fuse-ld=gold)
$(TESTS) $(FUZZERS): private LDFLAGS_release += $(GOLD)
$(TESTS): private LDFLAGS_asan += $(GOLD)

$(PROGRAMS) $(TESTS) $(COSTS) $(FUZZERS) $(BROKEN):
	@mkdir -p $(@D)
	@echo '  LINK  $@'
	@$(CC) $(COMMON_FLAGS) $(LDFLAGS_$(BUILD)) $(CFLAGS) $(LDFLAGS) -o $@ \
	  $(filter %.o,$^) $(filter %.a,$^) $(MORE_LIBS) $(LIBS)

$(OUT)/broken/%.c: tests/engines/broken/%.sed tests/engines/template.c
	@mkdir -p $(@D)
	@sed -f $^ >$@

$(SHIM): $(SHIM_SRC) $(OUT)/flags
	@mkdir -p $(@D) $(OBJ)/$(dir $(SHIM_SRC))
	@echo '  LINK  $@'
	@$(CC) -std=c11 -D_GNU_SOURCE -I. -O2 -g -U_FORTIFY_SOURCE -fPIC -shared -pthread $(WARNINGS) \
	  -MMD -MP -MF $(SHIM_SRC:%.c=$(OBJ)/%.d) -MT $@ -o $@ $<

# The tests of real processes start the program, with that library.
$(filter $(OUT)/tests/real/%,$(TESTS)): | $(SHIM) $(BIN)/synod

$(LIB)/flags: FORCE
	@mkdir -p $(@D)
	@echo $(call quoted,$(CC) $(LIB_FLAGS) $(LDFLAGS)) | cmp -s - $@ || echo $(call quoted,$(CC) $(LIB_FLAGS) $(LDFLAGS)) > $@

$(LIB)/obj/%.o: %.c $(LIB)/flags
	@mkdir -p $(@D)
	@echo '  PIC   $<'
	@$(CC) $(LIB_FLAGS) -MMD -MP -c -o $@ $<

$(LIB)/include/synod/%.h: %.h scripts/public-header
	@mkdir -p $(@D)
	@scripts/public-header $< > $@

# One object. What the headers declare gets the name that they ask for, and all else becomes local.
$(LIB)/consensus.o: $(LIB_OBJ) $(LIB_HEADERS)
	@sed -n 's/^#pragma redefine_extname //p' $(LIB_HEADERS) > $@.names
	@$(CC) -r -nostdlib -o $@ $(LIB_OBJ)
	@$(OBJCOPY) --redefine-syms=$@.names --redefine-sym engine_added=synod_engine_added -w -G 'synod_*' $@

$(LIB)/$(LIB_NAME).a: $(LIB)/consensus.o
	@echo '  AR    $@'
	@$(AR) rcsD $@ $<

$(LIB)/$(LIB_NAME).so.$(VERSION): $(LIB)/consensus.o
	@echo '  LINK  $@'
	@$(CC) -Wl,-z,relro,-z,now $(CFLAGS) $(LDFLAGS) -shared \
	  -Wl,-soname,$(SONAME),-z,defs,-Bsymbolic-functions -o $@ $<

$(WASM)/flags: FORCE
	@mkdir -p $(@D)
	@echo '$(WASM_CC) $(WASM_FLAGS)' | cmp -s - $@ || { \
	  echo 'int main(void) { return 0; }' | $(WASM_CC) $(WASM_FLAGS) -include stdio.h -x c -o $@.wasm - || { \
	    echo '$(WASM_CC) cannot build WebAssembly. Name another clang by WASM_CC=, or run: scripts/install-deps $(WASM_PACKAGES)' >&2; \
	    exit 1; }; \
	  echo '$(WASM_CC) $(WASM_FLAGS)' > $@; }

# -Wconversion is for the 64 bits of the server.
$(WASM)/obj/%.o: %.c $(WASM)/flags
	@mkdir -p $(@D)
	@echo '  WASM  $<'
	@$(WASM_CC) $(WASM_FLAGS) $(filter-out -Wconversion,$(WARNINGS)) -MMD -MP -c -o $@ $<

$(WASM)/engines.wasm: $(WASM_OBJ)
	@$(WASM_CC) $(WASM_LINK) -o $@ $^

WASM_PACK := scripts/pack-wasm tests/engines $(WASM)/engines.wasm \
             $(WASM_MUTANTS:%=$(WASM)/mutants/%.wasm)
$(WASM)/modules.js: $(WASM_PACK)
	@$^ > $@
$(WASM)/mutants/%.js: $(WASM_PACK) $(WASM)/mutants/%.wasm
	@$^ > $@

# A mutant is a program with patched copies of a few files, beside it in NAME.src, in place of their
# objects. A patch may leave something unused. $1 compiles; $2 are the sources that may be patched.
PATCHED = $(shell sed -n 's|^+++ b/\([^[:space:]]*\).*|\1|p' $<)
MUTATED = $(PATCHED) tests/lab/play/play_mutant.c
define mutate
$(if $(filter-out $2,$(or $(PATCHED),nothing)),$(error $< must change .c files of $@, and no others))
@echo '  BREAK $@'
@rm -rf $@.src && mkdir -p $@.src && cp --parents $(MUTATED) $@.src
@patch -s -f -p1 -d $@.src < $<
@sed -i 's/""/"$*"/' $@.src/tests/lab/play/play_mutant.c
@$(foreach s,$(MUTATED),$1 -w -fmacro-prefix-map=$@.src/= -c -o $@.src/$(s:.c=.o) $@.src/$s &&) true
endef

$(WASM)/mutants/%.wasm: tests/mutants/%.patch $(WASM_OBJ)
	$(call mutate,$(WASM_CC) $(WASM_FLAGS),$(WASM_SRC))
	@$(WASM_CC) $(WASM_LINK) -o $@ \
	  $(foreach s,$(WASM_SRC),$(if $(filter $s,$(MUTATED)),$@.src,$(WASM)/obj)/$(s:.c=.o))

# synod-sim; or with MUTANT_TEST=tests/sim/test_repair, that test.
$(BIN)/mutants/%/$(notdir $(or $(MUTANT_TEST),synod-sim)): tests/mutants/%.patch \
    $(OBJ)/$(or $(MUTANT_TEST),tests/lab/main).o $(TEST_LIBRARIES)
	$(call mutate,$(CC) $(call flags_for,),%.c)
	@$(CC) $(COMMON_FLAGS) $(LDFLAGS_$(BUILD)) $(CFLAGS) $(LDFLAGS) -o $@ \
	  $(MUTATED:%.c=$@.src/%.o) $(filter %.o %.a,$^) $(if $(MUTANT_TEST),$(CMOCKA_LIBS)) $(LIBS)

# Each header compiles alone, seen through a source file that includes nothing else.
$(OUT)/headers/%.ok: % $(OUT)/flags
	@mkdir -p $(@D)
	@echo '#include "$<"' | $(CC) $(call flags_for,$<) -MMD -MP -MT $@ -MF $(@:.ok=.d) \
	  -fsyntax-only -x c -
	@touch $@

compile_commands.json: FORCE
	$(file >$@.tmp,[)
	$(foreach s,$(ALL_SRC),$(file >>$@.tmp,{"directory":"$(CURDIR)"$(COMMA)"file":"$s"$(COMMA) \
	  "command":"$(subst ",\",$(CC) $(call flags_for,$s) -c -o $(OBJ)/$(s:.c=.o) $s)"}$(if \
	  $(filter $s,$(lastword $(ALL_SRC))),,$(COMMA))))
	$(file >>$@.tmp,])
	@mv $@.tmp $@

COMMA := ,

-include $(patsubst %.c,$(OBJ)/%.d,$(ALL_SRC)) $(patsubst %.o,%.d,$(filter $(OBJ)/gen/%,$(OBJ_proto)))
-include $(LIB_OBJ:.o=.d) $(WASM_OBJ:.o=.d) $(HEADER_CHECKS:.ok=.d) $(BROKEN_OBJ:.o=.d)
