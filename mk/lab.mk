# The program synod-sim, and the experiments that it runs.

.PHONY: built-in-scripts check-doc-figures check-worlds compare figures bench

# What lab/real preloads into the nodes it runs: a library of its own, without sanitizers.
SHIM_SRC := lab/real/shim_preload.c
SHIM := $(OUT)/shim_preload.so

# The pages of reports.
EMBED_page_style := lab/page/page.css
EMBED_report_style := lab/page/report.css
EMBED_report_script := $(sort $(wildcard lab/page/*.js))
# Without Chart.js a page shows the numbers of each chart as a table.
CHART_JS ?= /usr/share/javascript/chart.js/chart.min.js
CHART_JS_LICENCE ?= /usr/share/doc/libjs-chart.js/copyright
EMBED_chart_library := $(wildcard $(CHART_JS))
EMBED_chart_licence := $(if $(EMBED_chart_library),$(wildcard $(CHART_JS_LICENCE)))

# The story of a red random run quotes the broken rule.
EMBED_properties_page := docs/internals/properties.md

# Engines of one's own (docs/learn/own-engine.md). Nothing calls them, so a program names their objects.
OWN_SRC := $(sort $(wildcard lab/engines/*.c))
OWN_OBJ := $(OWN_SRC:%.c=$(OBJ)/%.o)

SRC_lab := $(filter-out %_wasm.c $(LEFT_OUT) $(SHIM_SRC) $(OWN_SRC),$(call below,lab,*.c))
OBJ_lab := $(SRC_lab:%.c=$(OBJ)/%.o)
LAB_LIBRARIES := $(OUT)/liblab.a $(LIBRARIES)
$(BIN)/synod-sim: $(OBJ)/lab/main.o $(OWN_OBJ) $(LAB_LIBRARIES)

$(SHIM): $(SHIM_SRC) $(OUT)/flags
	@mkdir -p $(@D) $(OBJ)/$(dir $(SHIM_SRC))
	@$(check_new_compiler)
	@echo '  LINK  $@'
	@$(CC) -std=c23 -D_GNU_SOURCE -I. -O2 -g -U_FORTIFY_SOURCE -fPIC -shared -pthread $(WARNINGS) \
	  -MMD -MP -MF $(SHIM_SRC:%.c=$(OBJ)/%.d) -MT $@ -o $@ $<

# Pages name the commit. Only one main holds it, so that a commit does not link every test again.
COMMIT = $(if $(wildcard .git),$(shell git describe --always --dirty --abbrev=12 --exclude='*' 2>/dev/null))
$(OBJ)/lab/main.o: $(OUT)/commit
$(OUT)/commit: FORCE
	@mkdir -p $(@D)
	@commit='$(COMMIT)'; $(call write_if_changed,echo "$$commit")

# The standard situations, or ALL scripts, on every engine. Real processes run in real time.
TRIALS ?= $(if $(ON_PROCESSES),$(if $(filter-out 0,$(ALL)),1,2),$(if $(filter-out 0,$(ALL)),6,10))
ON_PROCESSES = $(filter-out 0,$(REAL))
# Each kind of comparison keeps its own page. Programs find the data of the last one in compare.json and compare.csv.
COMPARISON = $(BIN)/compare$(if $(ON_PROCESSES),-real)$(if $(filter-out 0,$(call typed,CLASSIC)),-classic)
PUBLISH_COMPARISON = $(if $(filter-out $(BIN)/compare,$(COMPARISON)), \
  trap 'for kind in json csv; do [ ! -e $(COMPARISON).$$kind ] || cp -p $(COMPARISON).$$kind $(BIN)/compare.$$kind; done' EXIT;)
compare:
	$(if $(STORE),$(if $(ON_PROCESSES),,$(error STORE needs real processes: add REAL=1)))
	@scripts/install-deps $(if $(ON_PROCESSES),,--only python3$(COMMA)Chart.js)
	@$(BRIEF_SUBMAKE) $(BIN)/synod-sim $(if $(ON_PROCESSES),$(BIN)/synod $(SHIM))
	@$(PUBLISH_COMPARISON) $(BIN)/synod-sim compare $(if $(filter-out 0,$(ALL)),--all,--situations) --trials $(TRIALS) \
	  --output $(COMPARISON) $(if $(filter-out 0,$(call typed,CLASSIC)),--classic) \
	  $(if $(NODES),--nodes '$(NODES)') $(if $(ON_PROCESSES),--real) $(if $(STORE),--store '$(STORE)')

# Every built-in script and series gives the result that it expects, with its default trials.
built-in-scripts:
	@$(BRIEF_SUBMAKE) $(BIN)/synod-sim
	$(BIN)/synod-sim compare --all --quiet --no-output
	for series in lab/faults/series/*.fault; do \
	  $(BIN)/synod-sim compare --quiet --no-output $$series || exit; \
	done

# The simulated figures in the README and the manual are what this source measures.
check-doc-figures:
	@$(BRIEF_SUBMAKE) $(BIN)/synod-sim
	@SYNOD_SIM=$(BIN)/synod-sim scripts/doc-figures --check

# Real processes agree with the simulator. Exit code 3 means that there is no verdict.
check-worlds:
	@$(BRIEF_SUBMAKE) $(PROGRAMS) $(SHIM)
	@$(BIN)/synod-sim figures worlds --real --output $(BIN)/worlds || \
	  { [ $$? = 3 ] && scripts/skip-part 'the machine is too busy to compare the worlds'; }

# Side by side with etcd. scripts/bench --help says how to choose single rows.
bench:
	@$(MAKE) --no-print-directory deps
	@$(SUBMAKE) $(PROGRAMS) $(SHIM)
	@SYNOD=$(BIN)/synod SYNOD_SIM=$(BIN)/synod-sim SYNOD_BENCH=$(BIN)/synod-bench scripts/bench \
	  $(if $(filter-out 0,$(ALL)),all,--seconds 2 --rounds 3 --objects 24000) $(if $(BASE),--base '$(BASE)') $(BENCH_FLAGS)

# Reproduces published experiments.
figures:
	@$(MAKE) --no-print-directory deps
	@$(SUBMAKE) all
	@$(BIN)/synod-sim figures --real --output $(BIN)/figures
