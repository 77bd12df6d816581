# The playground, whose engines are WebAssembly, and the mutants: programs with one broken rule.

.PHONY: playground wasm mutants

EMBED_play_style := $(sort $(wildcard lab/play/page/*.css))
EMBED_play_script := $(sort $(wildcard lab/play/page/*.js))
EMBED_play_rules := $(GEN)/play/rules.json
EMBED_play_lessons := $(GEN)/play/lessons.json
LESSONS := $(wildcard docs/learn/lessons/*.lesson)

# The playground's engines: one WebAssembly module, and one for each rule that a lesson may break.
WASM := build/wasm
WASM_PACKAGES := clang-22 lld-22 wasi-libc libclang-rt-22-dev-wasm32
WASM_TARGET = $(shell cat $(WASM)/target 2>/dev/null)
# Debian 12 has wasi-libc only for wasm32-wasi, a name that clang has deprecated.
WASM_FLAGS = $(WASM_TARGET) -std=c23 -Wno-deprecated -D_GNU_SOURCE -I. -Oz
WASM_LINK = $(WASM_TARGET) -Wno-deprecated -mexec-model=reactor -Wl,--strip-all,--stack-first,-z,stack-size=262144
WASM_SRC := $(filter-out base/diag_stderr.c base/durable.c,$(SRC_base)) $(SRC_consensus) $(OWN_SRC) \
            kv/replica/message_trace.c kv/replica/core/replica_messages.c \
            $(addprefix lab/support/,entries.c own_engine.c) $(wildcard lab/small_cluster/*.c) \
            $(addprefix lab/play/play,.c _client.c _command.c _cost.c _frame.c _mutant.c _script.c \
                                      _tally.c _timer.c _wasm.c _words.c)
WASM_OBJ := $(WASM_SRC:%.c=$(WASM)/obj/%.o)
LESSON_MUTANTS := $(sort $(shell sed -n 's/^  *break  *//p' /dev/null $(LESSONS)))
WASM_MUTANTS := $(sort $(LESSON_MUTANTS) raft_vote_before_write)

# The engines in a page for the browser.
playground:
	@scripts/install-deps --only bash,patch,python3 $(WASM_PACKAGES)
	@$(BRIEF_SUBMAKE) $(BIN)/synod-sim wasm
	@$(BIN)/synod-sim play --modules $(WASM)/modules.js --output build/playground.html

wasm: $(WASM)/modules.js

# The simulator must find each broken rule.
mutants: test-deps
	@scripts/mutants

$(GEN)/play/rules.json: scripts/check-rules lab/play/rules.txt $(wildcard consensus/*.c consensus/*/*.c)
	@mkdir -p $(@D)
	@$(call check_needs,--only python3)
	@python3 $< --json > $@

$(GEN)/play/lessons.json: scripts/lib/lessons.py docs/learn/from-paxos-to-raft.md $(wildcard docs/learn/primer-*.svg) \
                          docs/learn/lessons $(LESSONS)
	@mkdir -p $(@D)
	@$(call check_needs,--only python3)
	@python3 $< > $@

# Holds the first target and sysroot with which a program links. Versions of clang differ in the
# name of the target, and distributions in the place of wasi-libc.
WASM_SYSROOTS := /usr/wasm32-wasi /usr/share/wasi-sysroot
$(WASM)/target: FORCE
	@mkdir -p $(@D)
	@for target in wasm32-wasip1 wasm32-wasi; do \
	  for sysroot in '' $(addprefix --sysroot=,$(wildcard $(WASM_SYSROOTS))); do \
	    flags="--target=$$target $$sysroot"; \
	    echo "with $$flags" >&2; \
	    if echo 'int main(void) { return 0; }' | $(WASM_CC) $$flags -include stdio.h -x c -o $@.wasm -; then \
	      $(call write_if_changed,echo $$flags); \
	      exit; \
	    fi; \
	  done; \
	done 2>$@.log; \
	cat $@.log >&2; \
	echo '$(WASM_CC) cannot build WebAssembly. Choose another clang with WASM_CC=, or run: scripts/install-deps $(WASM_PACKAGES)' >&2; \
	exit 1

$(WASM)/flags: $(WASM)/target FORCE
	@$(call write_if_changed,echo '$(WASM_CC) $(WASM_FLAGS)')

# -Wconversion is for the 64 bits of the server.
$(WASM)/obj/%.o: %.c $(WASM)/flags
	@mkdir -p $(@D)
	@echo '  WASM  $<'
	@$(WASM_CC) $(WASM_FLAGS) $(filter-out -Wconversion,$(WARNINGS)) -MMD -MP -c -o $@ $<

$(WASM)/engines.wasm: $(WASM_OBJ)
	@$(WASM_CC) $(WASM_LINK) -o $@ $^

WASM_PACK := scripts/pack-wasm lab/engines $(WASM)/engines.wasm \
             $(WASM_MUTANTS:%=$(WASM)/mutants/%.wasm)
$(WASM)/modules.js: $(WASM_PACK)
	@$^ > $@
$(WASM)/mutants/%.js: $(WASM_PACK) $(WASM)/mutants/%.wasm
	@$^ > $@

# A mutant is a program with patched copies of a few files, beside it in NAME.src, in place of their
# objects. A patch may leave something unused. $1 compiles; $2 are the sources that may be patched.
PATCHED = $(shell sed -n 's|^+++ b/\([^[:space:]]*\).*|\1|p' $<)
MUTATED = $(PATCHED) lab/play/play_mutant.c
define mutate
$(if $(filter-out $2,$(or $(PATCHED),nothing)),$(error $< must change .c files of $@, and no others))
@echo '  BREAK $@'
@rm -rf $@.src && mkdir -p $@.src && cp --parents $(MUTATED) $@.src
@patch -s -f -p1 -d $@.src < $<
@sed -i 's/""/"$*"/' $@.src/lab/play/play_mutant.c
@$(foreach s,$(MUTATED),$1 -w -fmacro-prefix-map=$@.src/= -c -o $@.src/$(s:.c=.o) $@.src/$s &&) true
endef

$(WASM)/mutants/%.wasm: tests/mutants/%.patch $(WASM_OBJ)
	$(call mutate,$(WASM_CC) $(WASM_FLAGS),$(WASM_SRC))
	@$(WASM_CC) $(WASM_LINK) -o $@ \
	  $(foreach s,$(WASM_SRC),$(if $(filter $s,$(MUTATED)),$@.src,$(WASM)/obj)/$(s:.c=.o))

# synod-sim; or with MUTANT_TEST=tests/crash/test_repair, that test.
$(BIN)/mutants/%/$(notdir $(or $(MUTANT_TEST),synod-sim)): tests/mutants/%.patch \
    $(OBJ)/$(or $(MUTANT_TEST),lab/main).o $(if $(MUTANT_TEST),$(OUT)/libtestsupport.a) $(LAB_LIBRARIES)
	$(call mutate,$(CC) $(call flags_for,),%.c)
	@$(CC) $(COMMON_FLAGS) $(LDFLAGS_$(BUILD)) $(GOLD) $(CFLAGS) $(LDFLAGS) -o $@ \
	  $(MUTATED:%.c=$@.src/%.o) $(filter %.o %.a,$^) $(if $(MUTANT_TEST),$(CMOCKA_LIBS)) $(LIBS)
