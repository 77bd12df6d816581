# Installs everything, or packs it for Debian and for rpm systems.

.PHONY: install uninstall deb rpm package-parts

# $(call install_output,COMMAND,PATH): what the command prints becomes PREFIX/PATH.
install_output = install -D -m 644 /dev/null '$(DESTDIR)$(PREFIX)/$2' && $1 >'$(DESTDIR)$(PREFIX)/$2'

# Puts PREFIX into a systemd unit, and quotes the program if its path has a space.
UNIT_SED = sed $(if $(word 2,$(PREFIX)),-e 's|/usr/local/bin/synod[-a-z]*|"&"|') -e 's|/usr/local/|$(PREFIX)/|'

# Installed beside the manual: sample configurations, and the files that its pages link to.
DOC_EXTRAS = cluster-configs/nodes-*.yaml cluster-configs/synod-alerts.yaml cluster-configs/helm CITATION.cff \
             cluster-configs/README.md scripts/README.md tests/README.md tests/defaults \
             $(shell grep -ohE '\]\([a-z0-9_./-]+/[a-z0-9_]+\.([ch]|proto|py|patch|yaml)\)' *.md docs/*/*.md | sed 's|^..[./]*||; s|.$$||')

# A program from a conda environment loads its libraries from there, where other accounts and the unit cannot read them.
# Under sudo, only the built program still tells that.
CONDA_BUILD ?= $(wildcard $(addsuffix ../conda-meta,$(dir $(filter /%, \
  $(shell command -v $(firstword $(CC)); ldd $(BIN)/synod 2>/dev/null | grep libuv)))))
SYSTEM_WIDE = $(if $(wildcard $(PREFIX)/conda-meta),,$(filter // /usr/% /opt/%,$(abspath $(PREFIX)/)/))
ifneq ($(and $(filter deb rpm $(if $(SYSTEM_WIDE),install),$(MAKECMDGOALS)),$(CONDA_BUILD)),)
$(error a build in a conda environment runs only with that environment. For packages or a system-wide install, \
  deactivate it, run make clean, and get the compiler with scripts/install-toolchain (see docs/guide/install.md). \
  For your own account, use make install PREFIX="$$HOME/.local")
endif

# The playground comes along if it was built, and is brought up to date first.
install: all install-library $(wildcard $(WASM)/modules.js)
	install -D -m 755 -t '$(DESTDIR)$(PREFIX)/bin' $(PROGRAMS) cluster-configs/synod-setup cluster-configs/synod-backup
	install -D -m 755 -t '$(DESTDIR)$(PREFIX)/lib/synod' $(SHIM)
	$(if $(wildcard $(WASM)/modules.js),install -D -m 644 -t '$(DESTDIR)$(PREFIX)/lib/synod/wasm' $(WASM)/modules.js, \
	  @echo 'install: synod-sim play can only write replays; for the playground, run make playground and install again')
	install -D -m 644 -t '$(DESTDIR)$(PREFIX)/share/synod/fault' lab/faults/*.fault
	install -D -m 644 -t '$(DESTDIR)$(PREFIX)/share/synod/fault/suite' lab/faults/suite/*.fault
	install -D -m 644 -t '$(DESTDIR)$(PREFIX)/share/synod/fault/series' lab/faults/series/*.fault
	install -D -m 644 -t '$(DESTDIR)$(PREFIX)/share/doc/synod' LICENSE README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md
	for part in docs/ docs/*/; do \
	  install -D -m 644 -t '$(DESTDIR)$(PREFIX)/share/doc/synod/'$$part $$part*.* || exit 1; \
	done
	for file in $$(find $(DOC_EXTRAS) -type f); do \
	  install -D -m 644 $$file '$(DESTDIR)$(PREFIX)/share/doc/synod/'$$file || exit 1; \
	done
	$(call install_output,$(UNIT_SED) cluster-configs/synod.service,share/doc/synod/cluster-configs/synod.service)
	$(call install_output,$(UNIT_SED) cluster-configs/synod.service,lib/systemd/system/synod.service)
	$(call install_output,$(UNIT_SED) cluster-configs/synod-archive.service,lib/systemd/system/synod-archive.service)
	$(call install_output,$(UNIT_SED) cluster-configs/synod-backup.service,lib/systemd/system/synod-backup.service)
	install -D -m 644 -t '$(DESTDIR)$(PREFIX)/lib/systemd/system' cluster-configs/synod-backup*.timer
	install -D -m 644 -t '$(DESTDIR)$(PREFIX)/share/synod' cluster-configs/synod-alerts.yaml
	$(call install_output,echo 'u synod - Synod /var/lib/synod',lib/sysusers.d/synod.conf)
	$(call install_output,$(BIN)/synod help --man synod.1,share/man/man1/synod.1)
	$(call install_output,$(BIN)/synod-bench --man,share/man/man1/synod-bench.1)
	$(call install_output,$(BIN)/synod-sim --man,share/man/man1/synod-sim.1)
	$(call install_output,$(BIN)/synod help --man synod.yaml.5,share/man/man5/synod.yaml.5)
	$(call install_output,$(BIN)/synod completion bash,share/bash-completion/completions/synod)
	$(call install_output,$(BIN)/synod completion zsh,share/zsh/site-functions/_synod)
	$(call install_output,$(BIN)/synod completion fish,share/fish/vendor_completions.d/synod.fish)
	$(call install_output,$(BIN)/synod-sim completion bash,share/bash-completion/completions/synod-sim)
	$(call install_output,$(BIN)/synod-sim completion zsh,share/zsh/site-functions/_synod-sim)
	$(call install_output,$(BIN)/synod-sim completion fish,share/fish/vendor_completions.d/synod-sim.fish)

# An installation into a scratch directory lists the files, so there is no second list to maintain.
uninstall:
	$(if $(filter-out /%,$(firstword $(PREFIX)) $(firstword $(LIBDIR)) $(firstword $(INCLUDEDIR))),$(error uninstall needs an absolute PREFIX, LIBDIR and INCLUDEDIR))
	@stage=$$(mktemp -d) && trap 'rm -rf "$$stage"' EXIT && \
	$(MAKE) -s install CONDA_BUILD= DESTDIR="$$stage/" >/dev/null && \
	(cd "$$stage" && find . -depth ! -type d -o -path '.$(PREFIX)/*/synod*') | while IFS= read -r name; do \
	  path='$(DESTDIR)'$${name#.}; \
	  if [ -d "$$path" ]; then rmdir --ignore-fail-on-non-empty "$$path"; else rm -fv "$$path"; fi || exit 1; \
	done

# Packages (docs/guide/install.md). An rpm from Debian holds the libraries that rpm systems lack, or have in
# other versions. RHEL 9 has glibc 2.34. Debian's archive of libgcc needs a later one, and so does
# a part of libstdc++ that nothing calls. Only GNU ld forgets that need when it drops the part.
RPM_ARCHIVES := uv_a protobuf-c nghttp2 yaml jansson ncursesw tinfo leveldb snappy
RPM_LIBS = -fuse-ld=bfd -Wl,--gc-sections,--as-needed $(RPM_ARCHIVES:%=-l:lib%.a) \
            $(shell /usr/bin/g++ -print-file-name=libstdc++.a) -shared-libgcc -lssl -lcrypto -lcrypt -lz -lm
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
