# Reads tests/defaults and then each test, and prints "RANK NAME QUEUE PART SOURCE NEED..." for those in the groups ONLY
# that fit PATTERNS. Tests start in the order of RANK and NAME. PART is which cases of a Python file run (all, short or
# long), or how many inputs a fuzz target gets, or else the group.
BEGIN {
  TIER = "quick|rest|sanitized|long|clients|pages"
  GROUP = TIER "|soak|soak-seeds|asan-quick|asan-test|tsan-test"
  split(ENVIRON["ONLY"], groups, ",")
  is_chosen = split(ENVIRON["PATTERNS"], patterns, " ") > 0
  for (g in groups) if (groups[g] !~ "^(usual|" GROUP ")$") fail(groups[g], "there is no such group; see --help")
  for (p in patterns) sub(/^\.\//, "", patterns[p])
  for (p in patterns) if (patterns[p] ~ /\.md$/) pages[patterns[p]] = reads_page["scripts/check-docs"] = 1
  for (page in pages) if ((getline line <page) < 0) fail(page, "there is no such page")
}
FILENAME == ARGV[1] && /^[a-z]/ { folder[++folder_count] = $1; $1 = ""; defaults[folder_count] = $0 }
sub(/^[ #*\/]*run-tests: /, "") {
  if (FILENAME in exceptions) fail(FILENAME, "it has a second run-tests line")
  exceptions[FILENAME] = $0
}
/pytest\.mark\.long/ { has_long_cases[FILENAME] = 1 }
/\.md"/ { for (page in pages) if (index($0, "\"" page "\"")) reads_page[FILENAME] = 1 }
END {
  for (a = 2; a < ARGC; a++) {
    describe(source = ARGV[a])
    for (g in groups) if (is_wanted() && is_in(groups[g])) print rank, name, queue, part(groups[g]), source, needs
    # One of several named groups may well lack a word's tests, so there it is enough that they exist.
    for (p in patterns) if (fits(patterns[p]) && (groups[1] != "usual" || is_in("usual"))) is_used[p] = 1
  }
  for (p in patterns) {
    if (!is_used[p] && !(patterns[p] in pages)) fail(patterns[p], "this word chooses no test; tests/README.md has each folder's command")
  }
  exit failed
}

function fail(subject, text) { print "run-tests: " subject ": " text >"/dev/stderr"; failed = 1 }

# Sets the variables that describe one test: first from its folders, and then from its own line.
function describe(source,    f) {
  tier = needs = rank = inputs = ""; queue = "waits"
  name = source; sub(/.*\//, "", name)
  for (f = 1; f <= folder_count; f++) if (source ~ "^" folder[f]) { apply(defaults[f], ARGV[1]); if (!rank) rank = f }
  if (tier == "") fail(source, "this test belongs to no tier; move it to a folder that tests/README.md lists")
  apply(exceptions[source], source)
  if (source ~ /^tests.*\.c$/) needs = needs " " source
}

function apply(line, file,    phrases, count, i) {
  gsub(/^ +|[ *\/]+$/, "", line)
  count = split(line, phrases, / *, */)
  for (i = 1; i <= count; i++) {
    if (i == 1 && phrases[i] ~ "^(" TIER ")$") { tier = phrases[i]; also = "" }
    else if (phrases[i] ~ "^also in (" GROUP ")( and (" GROUP "))*$") also = also phrases[i] " "
    else if (sub(/^needs /, "", phrases[i])) needs = phrases[i]
    else if (phrases[i] ~ /^[0-9]+ inputs$/) inputs = phrases[i] + 0
    else if (phrases[i] == "computes") queue = "computes"
    else if (phrases[i] == "runs alone") queue = "alone"
    else if (phrases[i] == "starts first") rank -= folder_count
    else fail(file, "cannot read '" phrases[i] "'; docs/internals/testing.md lists the phrases")
  }
}

# A pattern may leave out the subject's folder, as in process/test_heal.py.
function fits(pattern,    short) {
  short = match(source, /^tests\/(unit|process)\//) ? substr(source, 1, RLENGTH) name : source
  return index(source, pattern) || index(short, pattern)
}

function is_wanted(    p) {
  for (p in patterns) if (fits(patterns[p])) return 1
  return !is_chosen || source in reads_page
}

function is_in(group) {
  if (group == "usual") return tier ~ /quick|rest|sanitized/ || is_chosen && tier == "long" || source in reads_page
  if (group == "asan-test" && tier ~ /quick|rest|sanitized/) return source !~ /^scripts/
  return group == tier || index(also, " " group " ") || group == "long" && source in has_long_cases
}

function part(group) {
  if (source !~ /\.py$/) return inputs ? inputs : group
  if (group == "long" && tier != "long") return "long"
  return is_chosen || group ~ /long|clients|pages|tsan-test/ ? "all" : "short"
}
