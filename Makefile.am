# Makefile.am - the programs and their installation.  `make help` lists the targets.
#
# No file is listed here.  build-aux/list-sources makes an archive of each folder of src/, and a
# test of each file in the folders of t/.  Make notices a file that was added or removed.

ACLOCAL_AMFLAGS = -I m4

AM_CPPFLAGS = -I$(top_srcdir)/src -I$(top_srcdir)/t/lib $(XXHASH_CFLAGS) $(ZSTD_CFLAGS) \
	$(MODE_CPPFLAGS) $(HARDEN_CPPFLAGS)
AM_CFLAGS = -std=gnu23 $(WARN_CFLAGS) $(HARDEN_CFLAGS) $(MODE_CFLAGS)
AM_LDFLAGS = $(HARDEN_LDFLAGS) $(MODE_LDFLAGS) $(PGO_LINK)
SRC_CFLAGS = $(AM_CFLAGS) $(STRICT_CFLAGS)

CLEANFILES =
EXTRA_DIST = $(OTHER_FILES) $(PAGE_FILES) .clang-format .clang-tidy .dockerignore .github \
	bootstrap build-aux/list-sources build-aux/list-sources.awk compose.yaml contrib debian \
	build-aux/find-commit build-aux/link-stamped \
	eslint.config.js mkdocs.yml ruff.toml systemd/magpied.service.in $(SYSTEMD_SOCKETS)
dist_doc_DATA = CONTRIBUTING.md COPYING NEWS README.md SECURITY.md systemd/magpied-gateway.conf

include $(top_srcdir)/build-aux/sources.am
include $(top_srcdir)/doc/docs.am
include $(top_srcdir)/t/tests.am
include $(top_srcdir)/t/long.am
include $(top_srcdir)/build-aux/pgo/pgo.am

SOURCES_AM = $(top_srcdir)/build-aux/sources.am
$(SOURCES_AM): look-at-folders
	@$(SHELL) $(top_srcdir)/build-aux/list-sources
look-at-folders:

# --- the system's libraries that each folder of src/ uses -------------------

LIBS_base = $(MATH_LIBS) $(THREAD_LIBS) $(XXHASH_LIBS)
LIBS_crypto = $(CRYPTO_LIBS)
LIBS_net = $(EV_LIBS) $(SSL_LIBS) $(URING_LIBS)
LIBS_store = $(ZSTD_LIBS)
LIBS_disk = $(ZSTD_LIBS)
LIBS_admin = $(JANSSON_LIBS)
LIBS_daemon = $(MICROHTTPD_LIBS) $(SASL_LIBS) $(RESOLV_LIBS) $(SECCOMP_LIBS)
LIBS_ctl = $(SMARTCOLS_LIBS) $(EDIT_LIBS) $(PCAP_LIBS)

CFLAGS_admin = $(JANSSON_CFLAGS)
CFLAGS_net = $(URING_CFLAGS)
CFLAGS_daemon = $(MICROHTTPD_CFLAGS) $(SASL_CFLAGS) $(SECCOMP_CFLAGS)
CFLAGS_ctl = $(SMARTCOLS_CFLAGS) $(EDIT_CFLAGS) $(PCAP_CFLAGS)

# --- the programs -----------------------------------------------------------

bin_PROGRAMS = magpied magpiectl magpie-bench

magpied_SOURCES = src/daemon/main.c
magpied_CFLAGS = $(libdaemon_a_CFLAGS)
magpied_LDADD = $(GROUP) $(LINK_daemon) $(END_GROUP)
# Crash reports name the commit and the functions.  A new commit only links the program again.
magpied_LINK = NM='$(NM)' $(SHELL) $(top_srcdir)/build-aux/link-stamped $@ magpied.commit \
	$(CCLD) $(magpied_CFLAGS) $(CFLAGS) -Wl,--build-id $(AM_LDFLAGS) $(PGO_LINK_DAEMON) \
	$(LDFLAGS)
EXTRA_magpied_DEPENDENCIES = magpied.commit build-aux/link-stamped
CLEANFILES += magpied.commit
FIND_COMMIT = $(SHELL) $(top_srcdir)/build-aux/find-commit
# git may refuse the user who installs; the commit of the build then stays.
magpied.commit: look-at-folders
	@commit=$$($(FIND_COMMIT)) && \
	if [ ! -s $@ ] || { [ $$commit != unknown ] && [ $$commit != "$$(cat $@)" ]; }; then \
	    echo $$commit > $@; \
	fi

magpiectl_SOURCES = src/ctl/main.c
magpiectl_CFLAGS = $(SRC_CFLAGS)
magpiectl_LDADD = $(GROUP) $(LINK_ctl) $(END_GROUP)

magpie_bench_SOURCES = src/bench/main.c
magpie_bench_CFLAGS = $(SRC_CFLAGS)
magpie_bench_LDADD = $(GROUP) $(LINK_bench) $(END_GROUP)

# The dashboard, as it is in the tree, in one array.
nodist_libadmin_a_SOURCES = src/admin/page.c
CLEANFILES += src/admin/page.c src/admin/page.c.tmp
src/admin/page.c: $(PAGE_FILES) src/admin/page/bundle.sh $(SOURCES_AM)
	$(AM_V_GEN)$(MKDIR_P) src/admin && \
	    $(SHELL) $(top_srcdir)/src/admin/page/bundle.sh $(top_srcdir)/src/admin/page \
	    $(PAGE_FILES:src/admin/page/%=%) > $@.tmp && mv $@.tmp $@

# --- what is installed beside them ------------------------------------------

# What completes its words in shells, which it knows itself.
bashcompletiondir = $(datadir)/bash-completion/completions
zshcompletiondir = $(datadir)/zsh/site-functions
nodist_bashcompletion_DATA = completion/magpiectl
nodist_zshcompletion_DATA = completion/_magpiectl
CLEANFILES += $(nodist_bashcompletion_DATA) $(nodist_zshcompletion_DATA)
completion/magpiectl: magpiectl$(EXEEXT)
	$(AM_V_GEN)$(MKDIR_P) completion && ./magpiectl completion bash > $@.tmp && mv $@.tmp $@
completion/_magpiectl: magpiectl$(EXEEXT)
	$(AM_V_GEN)$(MKDIR_P) completion && ./magpiectl completion zsh > $@.tmp && mv $@.tmp $@

SYSTEMD_SOCKETS = systemd/magpied.socket systemd/magpied-gateway.socket
if SYSTEMD_UNIT
SYSTEMD_SERVICES = systemd/magpied.service systemd/magpied@.service systemd/magpied-gateway.service
systemdsystemunit_DATA = $(SYSTEMD_SERVICES) $(SYSTEMD_SOCKETS)
CLEANFILES += $(SYSTEMD_SERVICES)
# One of a name has its own settings and folders, and is the same otherwise.  Not folders within those
# of magpied.service: systemd removes them with all that is in them when that one stops.
MAKE_SERVICE = $(MKDIR_P) systemd && $(SED) -e 's|@bindir[@]|$(bindir)|g' \
	-e 's|^@$(SYSTEMD_LINES)[@]||' -e '/^@NEW[@]/d' -e '/^@OLD[@]/d'
MAKE_NODE_SERVICE = $(MAKE_SERVICE) -e 's|^@NODE@||' -e '/^@GATEWAY@/d'
systemd/magpied.service: $(top_srcdir)/systemd/magpied.service.in Makefile
	$(AM_V_GEN)$(MAKE_NODE_SERVICE) -e 's|@OF@||g' -e '/^@NAMED@/d' \
	    $(top_srcdir)/systemd/magpied.service.in > $@
systemd/magpied@.service: $(top_srcdir)/systemd/magpied.service.in Makefile
	$(AM_V_GEN)$(MAKE_NODE_SERVICE) -e 's|@OF@|-%i|g' -e 's|^@NAMED@||' \
	    -e 's|^Description=.*|&, %i|' $(top_srcdir)/systemd/magpied.service.in > $@
# The gateway's folders are magpied-gateway, because magpie-gateway belongs to magpied@gateway.
systemd/magpied-gateway.service: $(top_srcdir)/systemd/magpied.service.in Makefile
	$(AM_V_GEN)$(MAKE_SERVICE) -e 's|^@GATEWAY@||' -e '/^@NODE@/d' -e '/^@NAMED@/d' \
	    -e 's|@OF@|d-gateway|g' $(top_srcdir)/systemd/magpied.service.in > $@
endif

# --- the rest ---------------------------------------------------------------

help-common:
	@echo 'make                 magpied, magpiectl, magpie-bench'
	@echo 'make check           the short check and the quick linters; TESTS=FILE: any one test'
	@echo 'make lint            layers, symbols, forbidden calls, generated documents; linters on new files'
	@echo 'make format          clang-format on the C files that are newer than 0.2.0'
	@echo 'make analyze         gcc, clang-tidy and cppcheck read the source; ANALYZERS=cppcheck: that alone'
	@echo 'make check-tsan      the stress programs under ThreadSanitizer'
	@echo 'make fuzz            libFuzzer, FUZZ_SECONDS=$(FUZZ_SECONDS) for each target (clang)'
	@echo 'make fuzz-coverage   how many lines of each parser the corpora reach (clang)'
	@echo 'make docs            the generated pages of doc/'
	@echo 'make site            the manual as a searchable site, in site/ (mkdocs)'
	@echo 'make install, uninstall, dist, distcheck, clean'

dist-hook:
	$(FIND_COMMIT) > $(distdir)/build-aux/commit
	find $(distdir) -name __pycache__ -prune -exec rm -rf {} +

.PHONY: help-common look-at-folders
