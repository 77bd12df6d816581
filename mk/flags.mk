# The flags of the compiler and the linker, for each BUILD and each source file.

# What the compiler defines tells which one it is, for which CPU, and what the packager has asked for.
PREDEFINED := $(shell $(CC) -O2 $(filter-out -MD -MMD -MP -Werror%,$(CPPFLAGS) $(CFLAGS)) -dM -E -x c /dev/null 2>/dev/null)
defines = $(filter $1,$(PREDEFINED))

# A text as one word for the shell, even if it holds quotes.
quoted = '$(subst ','\'',$1)'

# Writes the output of a command to the target, but only if it differs. cmp may stop reading early,
# which is a write error where SIGPIPE is ignored.
write_if_changed = $1 2>/dev/null | cmp -s - $@ || $1 > $@

# $(call check_needs,OPTIONS): fails with advice if something is missing or too old.
check_needs = CC='$(CC)' CPPFLAGS=$(call quoted,$(CPPFLAGS)) CFLAGS=$(call quoted,$(CFLAGS)) \
  PKG_CONFIG='$(PKG_CONFIG)' PROTOC_C='$(filter-out protoc,$(PROTOC_C))' sh scripts/install-deps $1 --check
# sudo has another PATH, and so maybe another compiler. That one is checked only if it has something to compile.
COMPILER_VERSION := $(shell $(CC) -dumpversion 2>/dev/null)
check_packages = $(check_needs) && mkdir -p $(OUT) && echo '$(COMPILER_VERSION)' >$(OUT)/packages
check_new_compiler = $(if $(filter-out $(COMPILER_VERSION),$(file <$(OUT)/packages)),$(check_packages))
# $(call chosen,FLAGS): leaves out the flags that follow from the compiler, which are no reason to compile again.
chosen = $(filter-out -fcf-protection -mbranch-protection=standard -D_FORTIFY_SOURCE=2 -Wno-enum-%,$1)

# ccache needs -MD, because it knows only the headers that these flags list.
DEPENDENCY_FLAGS ?= -MMD -MP

# CFLAGS and LDFLAGS come later on the command line, so a packager's flags win over these.
HARDENING ?= $(strip -fstack-protector-strong -fstack-clash-protection \
  $(if $(call defines,__x86_64__),-fcf-protection) \
  $(if $(call defines,__aarch64__),-mbranch-protection=standard) \
  $(if $(call defines,__OPTIMIZE__),$(if $(call defines,_FORTIFY_SOURCE),,-D_FORTIFY_SOURCE=2)))

# Line numbers are enough for a backtrace, and save an eighth of the build time. CFLAGS=-g adds variables.
CFLAGS_release := -O2 -g1 -fPIE $(HARDENING)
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
# gcc's sanitizers define crypt_r, so the linker would drop the library in which they look for the real one.
KEEP_CRYPT := -Wl,--no-as-needed -lcrypt
LDFLAGS_asan := -fsanitize=address,undefined $(KEEP_CRYPT)
LDFLAGS_tsan := $(KEEP_CRYPT) -Wl,--defsym=syscall=libuv_close_syscall
LDFLAGS_fuzz := -fsanitize=address,undefined
# A red run names the build by this id, which not every compiler adds by default.
LDFLAGS_$(BUILD) += -Wl,--build-id

# Enums serve as plain constants here. Newer versions of clang warn of arithmetic on them, as for C++.
WARNINGS := -Wall -Wextra -Wshadow -Wconversion -Wstrict-prototypes -Wformat-security $(WERROR) \
            $(if $(call defines,__clang__),-Wno-enum-float-conversion -Wno-enum-enum-conversion)
COMMON_FLAGS := -std=c23 -D_GNU_SOURCE -I. -pthread $(CFLAGS_$(BUILD))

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
# That takes two private symbols, so it is done only for the tested version, which db.h names.
LEVELDB_HEADER = $(filter %/leveldb/c.h,$(shell $(CC) $(CPPFLAGS) $(CFLAGS) -M -include leveldb/c.h -x c /dev/null 2>/dev/null))
LEVELDB_VERSION = $(shell sed -n 's/.* kM..orVersion = \([0-9]*\);/\1/p' $(LEVELDB_HEADER:%c.h=%db.h) /dev/null | paste -sd.)
LEVELDB_CFLAGS = $(if $(filter 1.23,$(LEVELDB_VERSION)),-DLEVELDB_PRIVATE_SYMBOLS)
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
          kv/admission/% kv/datadir/% kv/server/% tools/offline/% kv/config/%
flags_for = $(COMMON_FLAGS) $(WARNINGS) \
            $(if $(filter base/% consensus/%,$1),,$(PKG_CFLAGS)) \
            $(if $(filter tests/unit/% tests/paper/%,$1),$(SMALL_TESTS_$(BUILD))) \
            $(if $(filter tests/crash/test_crash_points_files.c,$1),-U_FORTIFY_SOURCE) \
            $(if $(filter kv/disk/leveldb/store_leveldb.c,$1),$(LEVELDB_CFLAGS)) \
            $(if $(filter lab/main.c,$1),-DSYNOD_COMMIT='"$(COMMIT)"') \
            $(if $(filter $(NO_GEN),$1),,-I$(GEN)) $(CPPFLAGS) $(CFLAGS)
