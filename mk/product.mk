# The programs synod and synod-bench, and one archive for each of FOLDERS.

MAINS := tools/main.c tools/bench/bench_main.c lab/main.c
PROTOS := $(wildcard proto/*.proto)
GEN_C := $(PROTOS:%.proto=$(GEN)/%.pb-c.c)
GEN_H := $(PROTOS:%.proto=$(GEN)/%.pb-c.h)

# The build for libFuzzer leaves out what no fuzz target calls: half of the lines.
UNUSED_fuzz := tools/bench/% tools/client/% kv/config/cli_options.c \
               $(filter-out %/key_lines.c %/terminal.c,$(call below,tools/cli,*.c)) \
               $(filter-out lab/sim/disk% lab/support/% lab/small_cluster/%,$(call below,lab,*.c))
LEFT_OUT := $(MAINS) $(UNUSED_$(BUILD))

$(foreach f,$(FOLDERS),$(eval SRC_$f := $(filter-out $(LEFT_OUT),$(call below,$f,*.c))))
$(foreach f,$(FOLDERS),$(eval OBJ_$f := $(SRC_$f:%.c=$(OBJ)/%.o)))
OBJ_proto += $(GEN_C:$(GEN)/%.c=$(OBJ)/gen/%.o)

# The live page.
EMBED_live_html := kv/api/http/page/live.html
EMBED_live_style := kv/api/http/page/live.css
EMBED_live_script := $(addprefix kv/api/http/page/,text.js cluster.js picture.js faults.js log.js charts.js data.js live.js)

LIBRARIES := $(FOLDERS:%=$(OUT)/lib%.a)
PROGRAMS := $(BIN)/synod $(BIN)/synod-bench $(BIN)/synod-sim

$(BIN)/synod: $(OBJ)/tools/main.o $(LIBRARIES)
$(BIN)/synod-bench: $(OBJ)/tools/bench/bench_main.o $(LIBRARIES)

# From version 1.5.1 on, protoc-c calls itself deprecated. It runs only where protoc is missing.
$(GEN)/%.pb-c.c $(GEN)/%.pb-c.h: %.proto
	@mkdir -p $(GEN)
	@echo '  PROTO $<'
	@said=$$($(PROTOC_C) -I. -I$$($(PKG_CONFIG) --variable=includedir libprotobuf-c) --c_out=$(GEN) $< 2>&1); \
	  status=$$?; printf %s "$$said" | grep -v 'protoc-c. is deprecated' >&2; exit $$status
