# libsynod-consensus and its headers.

.PHONY: library install-library

# The engines for other programs (docs/learn/library.md). Objects of its own, the same for every BUILD.
LIB := build/lib
LIB_NAME := libsynod-consensus
# It does not follow VERSION: tests/process/building/test_library_abi.py keeps the library compatible.
SONAME := $(LIB_NAME).so.1.3
LIB_FLAGS := -std=c23 -D_GNU_SOURCE -I. $(CFLAGS_release) $(WARNINGS) $(CPPFLAGS) $(CFLAGS) \
             -fPIC -fno-semantic-interposition -fno-lto
LIB_OBJ := $(patsubst %.c,$(LIB)/obj/%.o,$(SRC_consensus) \
             $(patsubst %,base/%.c,assert blob buf diag enc err hash/crc32c hash/hash mem rng spare))
LIB_HEADERS := $(patsubst %,$(LIB)/include/synod/%.h, \
  $(addprefix base/,assert blob buf bytes err list mem version) \
  $(addprefix consensus/,change configuration consensus host log message quorum stop_sign trace value))

library: $(LIB)/$(LIB_NAME).so.$(VERSION) $(LIB)/$(LIB_NAME).a $(LIB_HEADERS)

$(LIB)/flags: FORCE
	@mkdir -p $(@D)
	@$(call write_if_changed,echo $(call quoted,$(CC) $(call chosen,$(LIB_FLAGS)) $(CPPFLAGS) $(CFLAGS) $(LDFLAGS)))

$(LIB)/obj/%.o: %.c $(LIB)/flags
	@mkdir -p $(@D)
	@$(check_new_compiler)
	@echo '  PIC   $<'
	@$(CC) $(LIB_FLAGS) $(DEPENDENCY_FLAGS) -c -o $@ $<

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

install-library: library
	install -D -m 644 /dev/null '$(DESTDIR)$(LIBDIR)/pkgconfig/synod-consensus.pc'
	install -D -m 755 -t '$(DESTDIR)$(LIBDIR)' $(LIB)/$(LIB_NAME).so.$(VERSION)
	install -m 644 -t '$(DESTDIR)$(LIBDIR)' $(LIB)/$(LIB_NAME).a
	ln -sf $(LIB_NAME).so.$(VERSION) '$(DESTDIR)$(LIBDIR)/$(SONAME)'
	ln -sf $(SONAME) '$(DESTDIR)$(LIBDIR)/$(LIB_NAME).so'
	install -D -m 644 -t '$(DESTDIR)$(INCLUDEDIR)/synod/base' $(filter $(LIB)/include/synod/base/%,$(LIB_HEADERS))
	install -D -m 644 -t '$(DESTDIR)$(INCLUDEDIR)/synod/consensus' $(filter $(LIB)/include/synod/consensus/%,$(LIB_HEADERS))
	printf '%s\n' 'prefix=$(PREFIX)' 'libdir=$(LIBDIR)' \
	  'includedir=$(INCLUDEDIR)' '' 'Name: synod-consensus' \
	  'Description: Basic Paxos, Multi-Paxos and Raft behind one interface, without I/O' \
	  'Version: $(VERSION)' 'Cflags: -I$${includedir}' 'Libs: -L$${libdir} -lsynod-consensus' \
	  | sed -e '2,3s|=$(PREFIX)/|=$${prefix}/|' -e '1,3s/ /\\ /g' \
	  > '$(DESTDIR)$(LIBDIR)/pkgconfig/synod-consensus.pc'
