# Prints build-aux/sources.am.  Reads one path per line, or PATH:HINT; see list-sources.
#
# For each folder X of src/, it defines the archive libX.a and LINK_X.  LINK_X names that archive,
# those that src/LAYERS lets X use, and their system libraries (LIBS_X in Makefile.am).

function fail(text) {
    print "list-sources: " text > "/dev/stderr"
    failed = 1
}

# Returns the files that match a regular expression, separated by spaces.
function matching(pattern,    i, list) {
    for (i = 1; i <= file_count; i++) {
        if (files[i] ~ pattern) {
            list = list " " files[i]
        }
    }
    return list
}

# Returns the list without the files that t/tests.am names: those have a list of their own there.
function unnamed(list,    word, n, i, rest) {
    n = split(list, word, " ")
    for (i = 1; i <= n; i++) {
        if (!(word[i] in named)) {
            rest = rest " " word[i]
        }
    }
    return rest
}

function define(name, list) {
    gsub(/ /, " \\\n\t", list)
    print name " =" list
}

# Defines the sources of an archive or a program.  Its list may have lost a file, so it is linked
# again when the lists change.
function target(path, sources,    name, word, i) {
    name = path
    gsub(/[^A-Za-z0-9_]/, "_", name)
    define("\n" name "_SOURCES", sources)
    print "EXTRA_" name "_DEPENDENCIES = $(SOURCES_AM)"
    for (i = split(sources, word, " "); i > 0; i--) {
        built[word[i]] = 1
    }
    return name
}

function program(path, sources, libraries,    name, word, n, i, flags) {
    name = target(path, sources)
    programs[path] = 1
    print name "_LDADD = $(GROUP) " libraries " $(END_GROUP)"
    n = split(sources, word, " ")
    for (i = 1; i <= n; i++) {
        flags = flags wraps[word[i]]
    }
    if (flags != "") {
        define(name "_LDFLAGS", " $(AM_LDFLAGS)" flags)
    }
}

function read_layers(    line, word, n, i, folder) {
    while ((getline line < "src/LAYERS") > 0) {
        if (line !~ /^ +[a-z_\/]+ +uses /) {
            continue
        }
        gsub(/\/[a-z_\/]*/, "", line)
        n = split(line, word, " ")
        folder = word[1]
        if (!(folder in uses)) {
            folders[++folder_count] = folder
        }
        for (i = 3; i <= n; i++) {
            uses[folder] = uses[folder] " " word[i]
        }
    }
}

# Records in reaches[] all folders that root uses through folder.
function visit(root, folder,    word, n) {
    if (!((root, folder) in reaches)) {
        reaches[root, folder] = 1
        for (n = split(uses[folder], word, " "); n > 0; n--) {
            visit(root, word[n])
        }
    }
}

function archive(folder,    sources, i, archives, libraries) {
    sources = matching("^src/" folder "/.*\\.(c|h|def)$")
    # Make generates page.c, and a build inside the tree leaves it here.
    sub(/ src\/admin\/page\.c/, "", sources)
    sub(" src/" folder "/main\\.c", "", sources)
    target("lib" folder ".a", sources)
    print "lib" folder "_a_CFLAGS = $(SRC_CFLAGS) $(CFLAGS_" folder ") $(PGO_CFLAGS)"
    print "noinst_LIBRARIES += lib" folder ".a"
    print "ARCHIVE_FILES += $(lib" folder "_a_SOURCES)"
    print "ARCHIVE_OBJECTS += $(lib" folder "_a_OBJECTS)"
    visit(folder, folder)
    for (i = folder_count; i > 0; i--) {
        if ((folder, folders[i]) in reaches) {
            archives = archives " lib" folders[i] ".a"
            libraries = libraries " $(LIBS_" folders[i] ")"
        }
    }
    print "LINK_" folder " =" archives libraries
    built["src/" folder "/main.c"] = 1
}

# A unit test links its own folder whole, which shows that the folder needs nothing above it.
# Those of the daemon cannot: they replace some of its modules.
function unit_libraries(sources,    word, n, part, whole, i, k, more) {
    n = split(sources, word, " ")
    split(word[1], part, "/")
    if (part[3] != "daemon") {
        whole = "$(WHOLE) lib" part[3] ".a $(NO_WHOLE) "
    }
    for (i = 1; i <= folder_count; i++) {
        for (k = 1; k <= n && !((part[3], folders[i]) in reaches); k++) {
            if ((word[k], folders[i] "/") in includes) {
                more = more " $(LINK_" folders[i] ")"
                break
            }
        }
    }
    return whole "$(CRITERION_START) libtest.a $(LINK_" part[3] ")" more " $(CRITERION_LIBS)"
}

# The unit tests of a folder share the program folder.test.  NAME.c gets its own, NAME.test, if it
# wraps functions or may replace modules.
function units(    tests, word, n, i, path, paths, sources) {
    n = split(tests = matching("^t/unit/.*\\.c$"), word, " ")
    for (i = 1; i <= n; i++) {
        path = word[i]
        if (path in wraps || path ~ /^t\/unit\/daemon\//) {
            sub(/\.c$/, ".test", path)
        } else {
            sub(/[^\/]*$/, "folder.test", path)
        }
        if (!(path in sources)) {
            paths = paths " " path
        }
        sources[path] = sources[path] " " word[i]
    }
    n = split(paths, word, " ")
    for (i = 1; i <= n; i++) {
        program(word[i], sources[word[i]], unit_libraries(sources[word[i]]))
    }
    define("\nUNIT_RUNNERS", paths)
    define("UNIT_TESTS", tests)
}

# Makes a program of each C file that matches, and defines the list of these programs.
function each_program(list, pattern, shared, libraries,    word, n, i, path, paths) {
    n = split(matching(pattern), word, " ")
    for (i = 1; i <= n; i++) {
        if (word[i] == shared) {
            continue
        }
        path = substr(word[i], 1, length(word[i]) - 2)
        paths = paths " " path
        program(path, " " word[i] (shared == "" ? "" : " " shared) \
                (path in parts ? matching("^t/sim/(" parts[path] ").*\\.[ch]$") : ""), libraries)
    }
    define("\n" list, paths)
}

function models(    leases, places, word, n, i) {
    n = split(matching("^t/model/.*\\.[ch]$"), word, " ")
    for (i = 1; i <= n; i++) {
        if (word[i] ~ /\/leases/) {
            leases = leases " " word[i]
        } else {
            places = places " " word[i]
        }
    }
    if (n > 0) {
        program("t/model/leases", leases, "$(LINK_node)")
        program("t/model/places", places, "$(LINK_node)")
    }
    define("\nMODELS", n > 0 ? " t/model/leases t/model/places" : "")
}

function tests() {
    # The folders of t/sim/ that make up each simulator.
    parts["t/sim/disk"] = "persist/"
    parts["t/sim/members"] = "engine/|swim/"
    parts["t/sim/nodes"] = "engine/|cluster/"
    parts["t/sim/promises"] = "engine/|judged/|cluster/(coroutine|host_|sim_(conn|device|gateway|host|relay))"
    parts["t/sim/links"] = "engine/|cluster/(coroutine|host_|sim_(conn|device|gateway|host|relay))"
    parts["t/sim/overload"] = "engine/|cluster/(coroutine|host_|sim_(conn|device|gateway|host|relay))"
    parts["t/sim/sites"] = "engine/|judged/(caller|ledger)|cluster/(coroutine|host_|sim_(conn|device|gateway|host|relay))"
    parts["t/sim/regions"] = "engine/|distant/|judged/small_compressor|cluster/(coroutine|host_|sim_(conn|device|gateway|host|relay))"
    parts["t/sim/repairs"] = "engine/|staged/|cluster/(coroutine|host_|sim_(conn|device|gateway|host|relay))"
    parts["t/sim/starts"] = "engine/|enumerated/|cluster/(coroutine|host_|sim_(conn|device|gateway|host|relay))"
    parts["t/sim/joins"] = parts["t/sim/zones"] = "engine/|large/|swim/member_cache"
    parts["t/sim/scale"] = "engine/|large/|swim/member_cache"
    parts["t/sim/sessions"] = "session/"

    target("libtest.a", unnamed(matching("^t/lib/.*\\.[ch]$")))
    units()
    each_program("SIMULATORS", "^t/sim/[^/]*\\.c$", "", "libtest.a $(LINK_daemon)")
    each_program("STRESS_TESTS", "^t/stress/.*\\.c$", "", "$(LINK_node) $(LINK_net)")
    each_program("FUZZ_TESTS", "^t/fuzz/.*\\.c$", "t/fuzz/replay.c", "libtest.a $(LINK_ALL)")
    if ("t/fuzz/serve" in programs) {
        print "t_fuzz_serve_CPPFLAGS = $(AM_CPPFLAGS) -DREPLAY_SLOW=1"
    }
    each_program("BENCH_TOOLS", "^t/(bench|cost)/.*\\.c$", "", "libtest.a $(LINK_ALL)")
    models()
    define("SYSTEM_TESTS", matching("^t/system/[^/]*\\.py$"))
    define("CLUSTER_TESTS", matching("^t/cluster/[^/]*\\.py$"))
    define("LINT_TESTS", unnamed(matching("^t/lint/[^./]*$")))
    define("EXTERNAL_LINT_TESTS", matching("^t/lint/external/.*\\.sh$"))
}

# Distributes scripts, pages and tables, but nothing that a build inside the tree leaves.
function others(    i, path, list, generated) {
    generated["src/admin/page.c"] = generated["doc/gen/tables"] = 1
    for (i = 1; i <= file_count; i++) {
        path = files[i]
        if (path in built || path in programs || path in generated) {
            continue
        }
        if (path ~ /\.c$/ && path !~ /^doc\// && !(path in named)) {
            fail(path " is in no archive or program; see src/LAYERS and build-aux/list-sources.awk")
        }
        if (path ~ /(\/[^.\/]*|\.(awk|c|css|def|h|in|json|known|md|png|py|sh|svg|tsv|txt))$/) {
            list = list " " path
        }
    }
    define("OTHER_FILES", list)
}

split($0, field, ":__wrap_") == 2 {
    wraps[field[1]] = wraps[field[1]] " -Wl,--wrap=" field[2]
}

split($0, field, ":#include \"") == 2 {
    includes[field[1], field[2]] = 1
}

/^[A-Za-z0-9_.\/-]+$/ {
    files[++file_count] = $0
}

END {
    while ((getline line < "t/tests.am") > 0) {
        for (i = line ~ /^#/ ? 0 : split(line, field, " "); i > 0; i--) {
            named[field[i]] = 1
        }
    }
    print "## Written by build-aux/list-sources from the folders.  Do not edit."
    print "noinst_LIBRARIES ="
    print "ARCHIVE_FILES ="
    print "ARCHIVE_OBJECTS ="
    read_layers()
    for (i = 1; i <= folder_count; i++) {
        archive(folders[i])
    }
    define("\nPAGE_FILES", matching("^src/admin/page/.*\\.(css|html|js|svg|txt)$"))
    define("DOC_GEN_FILES", matching("^doc/gen/.*\\.(c|h|def)$"))
    tests()
    others()
    exit failed
}
