-- scripts/bench, and the figures that it writes into the manual. Nothing is measured here.
local lists = require("holt.util.lists")
local nodes = require("holt.test")
local program = require("holt.test.program")

local PAGE, DETAILS = "docs/run/performance.md", "docs/internals/benchmarks.md"

local function read(path)
  local file <close> = assert(io.open(path))
  return file:read("a")
end

local function write(path, text)
  local file <close> = assert(io.open(path, "w"))
  assert(file:write(text))
end

-- The ratios that the page gives beside one of holt's figures, also those in the rows that continue its row.
local function ratios_beside(page, figure)
  local ratios, is_its_row = {}, false
  for row in page:gmatch("\n(|[^\n]+)") do
    is_its_row = row:find("| " .. figure .. " |", 1, true) or is_its_row and row:find("^| | |")
    ratios[#ratios + 1] = is_its_row and tonumber(row:match("| (%S+) |$")) or nil
  end
  return ratios
end

local function assert_readme_quotes_page(top)
  local page, count = read(top .. "/" .. PAGE) .. read(top .. "/" .. DETAILS), 0
  local machine, rows = read(top .. "/README.md"):match("<!%-%- figures: readme %-%->\n| on (.-) | holt .-\n[|-]+\n(.-\n)<!")
  assert.is_truthy(page:find(machine, 1, true), machine)
  for row in rows:gmatch("[^\n]+") do
    local figure, other, quoted = row:match("^| [^|]+ | (%d[^|]+) | ([^|]+) | ([%d.]+) |$")
    assert(figure, row)
    assert(lists.any(ratios_beside(page, figure), function(ratio) return ratio == tonumber(quoted) end), row)
    assert.is_truthy(page:find(other:match("%a+ %d[%d.]+") or "", 1, true), other)
    count = count + 1
  end
  assert.matches("| jobs from Node%.js with the library[^\n]+| [Bb]ull[Mm][Qq] ", rows)
  assert.matches("| `map:set` of 100 kB", rows, 1, true) -- holt loses this like-for-like row.
  assert.is_true(count >= 4)
  assert.is_true(count <= 8)
end

local SCALES = { million = 1e6, ms = 1e3, s = 1e6, kB = 1e3, MB = 1e6, GB = 1e9 }

-- The number that a cell such as "1.32 million events/s" or "11.1 ms" stands for.
local function value_of(cell)
  local digits, word = cell:match("^([%d,.]+) (%S+)")
  return tonumber((digits:gsub(",", ""))) * (SCALES[word] or 1)
end

describe("a ratio in the manual", function()
  it("is above 1 if holt has the higher rate or the lower cost", function()
    local own
    local count = 0
    for row in (read(PAGE) .. read(DETAILS)):gmatch("\n(|[^\n]+)") do
      own = row:match("^| [^|]+ | (%d[^|]+) |") or own
      local other, ratio = row:match("^|[^|]+|[^|]+|[^|]+|[^|]+| (%d[^|]+) | ([%d.]+) |$")
      if ratio then
        local expected = value_of(other) / value_of(own)
        if own:find("/s$") then
          expected = 1 / expected
        end
        local rounding = 0.02 + 0.005 / value_of(own) -- A cell has two decimals at most, so 0.13 can be 4 % off.
        assert.near(expected, tonumber(ratio), 0.005 + rounding * expected, row)
        count = count + 1
      end
    end
    assert.is_true(count > 50)
  end)
end)

describe("README.md", function()
  it("quotes the machine, medians, versions and ratios of the manual, in at most eight rows", function()
    assert_readme_quotes_page(".")
  end)

  it("names only calls and terms in its figures that the text above them has introduced", function()
    local above, rows = read("README.md"):match("^(.-)<!%-%- figures: readme %-%->(.-)<!%-%- end")
    for label in rows:gmatch("\n| ([^|]+)") do
      for call in label:gmatch("`.-`") do
        assert.is_truthy(above:find(call, 1, true), call)
      end
    end
    for _, term in ipairs { "*relay*", "*client*", "*server*", "*Synced*" } do
      assert.is_truthy(above:find(term, 1, true), term)
    end
  end)
end)

describe("scripts/bench", function()
  local copy

  local function shell(command)
    local started = program.start { "bash", "-c", 'cd "$1" && { ' .. command .. "; } 2>&1", "bash", copy }
    return started:wait(), started:output()
  end

  local function run(command)
    local code, output = shell(command)
    assert.equal(0, code, output)
    return output
  end

  local function add_program(path, text)
    write(copy .. "/" .. path, "#!/usr/bin/env bash\n" .. text)
    run("chmod +x " .. path)
  end

  before_each(function()
    copy = nodes.folder()
    assert(os.execute(("cp -r --parents scripts/bench scripts/measures README.md %s %s '%s'"):format(PAGE, DETAILS, copy)))
    run("mkdir build")
    add_program("other", "echo holt 9.9.9")
    add_program("scripts/measures/fresh", [[
# Counts apples.
#
#   scripts/bench fresh [KIND]
. scripts/measures/lib/measure.sh
echo >>"$work/runs"
values=(0 70 10 20)
tell "${1:-apples}" "${HOLT##*/}_$BENCH_SECONDS" "${values[$(wc -l <"$work/runs")]}" kg
]])
  end)

  it("finds a measure that is dropped into the folder #slow", function()
    assert.matches("\n  fresh +Counts apples%.\n", run("scripts/bench --help"))
    assert.matches("scripts/bench fresh [KIND]", run("scripts/bench fresh --help"), 1, true)
    assert.matches("holt 9%.9%.9.*\npears +other_3 kg +70%.00", run("HOLT=./other scripts/bench fresh pears"))
    assert.matches("apples +other_0.5 kg +median +20.00 +lowest +10.00 +highest +70.00", run("HOLT=./other scripts/bench 3 0.5 fresh"))
  end)

  it("says what is wrong with its arguments, before it builds", function()
    for command, words in pairs {
      ["scripts/bench lib"] = "no measure 'lib'%. There are: .*bus .*fresh .*long%-journal",
      ["scripts/bench 1 1 bus nothing"] = "no measure 'nothing'",
      ["scripts/bench 0"] = "RUNS is",
      ["scripts/bench manual 1 soon"] = "SECONDS is",
      ["HOLT=./none scripts/bench bus"] = "not a program",
    } do
      local code, output = shell(command)
      assert.equal(2, code, command)
      assert.matches(words, output)
    end
  end)

  it("fails when a measure fails", function()
    add_program("scripts/measures/broken", "exit 3")
    local code, output = shell("HOLT=./other scripts/bench 2 1 broken fresh")
    assert.equal(1, code)
    assert.matches("The measure broken failed", output)
  end)

  it("shows its progress on the standard error", function()
    local progress = run("HOLT=./other scripts/bench 2 1 fresh >results")
    assert.matches("fresh %(run 1 of 2%)\n.* measured apples\n.*fresh %(run 2 of 2%)\n", progress)
    assert.not_matches("measured", read(copy .. "/results"))
  end)

  for signal, status in pairs { INT = 130, TERM = 143 } do
    it("prints the figures that it has after SIG" .. signal .. ", and measures no more", function()
      add_program("scripts/measures/stopped", ([[
. scripts/measures/lib/measure.sh
tell plums weight 5 kg
until grep -q plums "$BENCH_WORK/figures"; do sleep 0.01; done # Only then has the reader of the figures surely started.
bash -c 'trap "exit 0" INT TERM; kill -%s -- "-$GROUP"'
tell cherries weight 6 kg
]]):format(signal))
      -- With job control the run has a process group of its own, as in a terminal.
      add_program("grouped", "GROUP=$$ HOLT=./other TMPDIR=$PWD/build exec env --default-signal scripts/bench 2 1 fresh stopped")
      local code, output = shell("set -m; ./grouped & set +m; wait $!")
      assert.equal(status, code, output)
      assert.matches("incomplete.*\napples [^\n]* 70%.00\nplums [^\n]* 5%.00", output)
      assert.not_matches("cherries", output)
      assert.equal("", run("ls build"))
    end)
  end

  it("has a place in the pages for each of its tables", function()
    for verb, files in pairs {
      manual = { "tables.md", "figures.txt" },
      details = { "details.md", "details.txt" },
      counts = { "counts.md", "counts.txt" },
    } do
      local tables = copy .. "/scripts/measures/manual/" .. files[1]
      write(tables, (read(tables):gsub("%b{}", "{build}")))
      write(copy .. "/build/" .. files[2], "build: holt 9\n")
      run("scripts/bench " .. verb .. " --write")
    end
  end)

  it("writes a README that quotes the manual", function()
    local lines = { "build: holt 9", "machine: 9 cores", "command: c", "system: s" }
    for name in ("nats zeromq etcd redis bullmq node"):gmatch("%S+") do
      table.insert(lines, ("%s: %s 1.2"):format(name, name))
    end
    for field in read("scripts/measures/manual/tables.md"):gmatch("{(.-)}") do
      local workload, metric = field:match("^(%S+) (.+)$")
      if workload and workload ~= "range" and not field:find(" against ") then
        table.insert(lines, ('{"workload":%q,"metric":%q,"value":%d,"unit":"us"}'):format(workload, metric, #lines))
      end
    end
    write(copy .. "/build/figures.txt", table.concat(lines, "\n"))
    run("scripts/bench manual --write")
    assert_readme_quotes_page(copy)
  end)

  it("tells the ratio of two figures of the same run, above 1 for a higher rate or a lower cost", function()
    add_program("scripts/measures/ratio", [[
. scripts/measures/lib/measure.sh
{ tell ours jobs 90 jobs/s; tell theirs jobs 30 jobs/s; tell theirs cpu 1 us; tell theirs_too jobs 2 jobs/s; } | keep
tell ours cpu 4 us | keep
compare ours theirs jobs
compare ours theirs cpu
compare ours absent jobs
]])
    local output = run("HOLT=./other scripts/bench ratio")
    assert.matches("ours +jobs vs theirs +times +3%.00", output)
    assert.matches("ours +cpu vs theirs +times +0%.25", output)
    assert.not_matches("absent", output)
  end)

  describe("manual with the names of measures #slow", function()
    local MANUAL = "PATH=$PWD/fakes:$PATH PYTHONPATH=$PWD/fakes HOLT=./other scripts/bench manual 1 1"

    before_each(function()
      run("mkdir fakes && touch fakes/rq.py")
      add_program("fake", "echo 1.2.3")
      run("for name in nats-server redis-server redis-benchmark etcd node npm go gcc pkg-config; do cp fake fakes/$name; done")
      add_program("measure", '. scripts/measures/lib/measure.sh\ntell "${0##*/}" m "$VALUE" ""')
      run("cp fake scripts/setup && find scripts/measures -maxdepth 1 -type f -exec cp measure {} ';'")
      write(copy .. "/scripts/measures/manual/tables.md", "## one\n\n{build}: {bus m} {tls m} {workflows m}{again}\n")
      write(copy .. "/README.md", "<!-- figures: one -->\n<!-- end -->\n")
      run(("tee %s %s </dev/null"):format(PAGE, DETAILS))
      run("VALUE=10 " .. MANUAL)
    end)

    it("replaces only their figures, and names each later run and its build", function()
      add_program("other", "echo holt 10.0.0")
      run("VALUE=20 " .. MANUAL .. " workflows")
      run("VALUE=30 " .. MANUAL .. " bus")
      local readme = read(copy .. "/README.md")
      assert.matches("holt 9.9.9: 30 10 20\n", readme, 1, true)
      assert.matches("manual 1 1 workflows`, with holt 10.0.0.\n.*manual 1 1 bus`, with holt 10.0.0.\n", readme)
    end)

    it("prints the figures of a run that breaks off, and changes no page", function()
      local before = read(copy .. "/README.md")
      add_program("scripts/measures/tls", "exit 3")
      local _, output = shell("VALUE=20 " .. MANUAL .. " bus tls")
      assert.matches("incomplete.*\nbus +m +20%.00", output)
      assert.equal(before, read(copy .. "/README.md"))
    end)

    it("completes a whole run in which a measure has failed", function()
      local before = read(copy .. "/README.md")
      add_program("scripts/measures/bus", "exit 3")
      local code, output = shell("VALUE=20 " .. MANUAL)
      assert.equal(1, code)
      assert.matches("scripts/bench manual 1 1 bus\n", output, 1, true)
      assert.equal(before, read(copy .. "/README.md"))
      run("cp measure scripts/measures/bus")
      run("VALUE=30 " .. MANUAL .. " bus")
      assert.matches("holt 9.9.9: 30 20 20\n", read(copy .. "/README.md"), 1, true)
    end)

    it("keeps the last run if a measure fails, was not in that run, or has another peer", function()
      local before = read(copy .. "/build/figures.txt")
      add_program("scripts/measures/bus", "exit 3")
      assert.equal(1, (shell(MANUAL .. " bus")))
      assert.equal(2, (shell("VALUE=20 " .. MANUAL .. " journal")))
      add_program("fakes/etcd", "echo 4.5.6")
      assert.equal(2, (shell("VALUE=20 " .. MANUAL .. " tls")))
      assert.equal(before, read(copy .. "/build/figures.txt"))
    end)
  end)

  describe("manual --write", function()
    local function line(workload, value, unit)
      return ('{"workload":"%s","metric":"m","value":%s,"unit":"%s"}\n'):format(workload, value, unit)
    end

    local FIGURES = line("a", 9000000, "ops/s") .. line("a", 1234567, "ops/s") .. line("a", 999.6, "ops/s") .. line("b", 500000, "us")
    local OLD = "Before.\n<!-- figures: %s -->\nstale\n<!-- end -->\nAfter.\n"

    before_each(function()
      write(copy .. "/scripts/measures/manual/tables.md", "## one\n\n{build}: {a m}, {range a m}\n\n## two\n\n{b m}, {a m against b m}\n")
      write(copy .. "/" .. PAGE, OLD:format("one"))
      write(copy .. "/" .. DETAILS, OLD:format("one"))
      write(copy .. "/README.md", OLD:format("two"))
    end)

    it("puts medians, ranges and ratios between the marks", function()
      write(copy .. "/build/figures.txt", FIGURES .. "build: holt 9\n")
      run("scripts/bench manual --write")
      assert.equal((OLD:format("one"):gsub("stale", "holt 9: 1.23 million ops/s, 1,000 to 9.00 million")), read(copy .. "/" .. PAGE))
      assert.equal(read(copy .. "/" .. PAGE), read(copy .. "/" .. DETAILS))
      assert.equal((OLD:format("two"):gsub("stale", "500 ms, 2.47")), read(copy .. "/README.md"))
    end)

    it("writes a ratio above 1 for the lower cost", function()
      write(copy .. "/scripts/measures/manual/tables.md", "## one\n\n{a m against b m}\n\n## two\n\n{b m against a m}\n")
      write(copy .. "/build/figures.txt", line("a", 10, "us") .. line("b", 40, "us") .. "build: holt 9\n")
      run("scripts/bench manual --write")
      assert.matches("\n4.00\n", read(copy .. "/" .. PAGE), 1, true)
      assert.matches("\n0.25\n", read(copy .. "/README.md"), 1, true)
    end)

    it("writes sizes and times in units that people read", function()
      write(copy .. "/scripts/measures/manual/tables.md", "## one\n\n{a m}; {b m}; {c m}, {range c m}; {d m}\n\n## two\n\n{nats}\n")
      write(copy .. "/build/figures.txt", line("a", 9980000, "bytes") .. line("b", 999.7, "bytes") .. line("c", 900, "us")
        .. line("c", 1300, "us") .. line("d", 1000000, "") .. "build: holt 9\nnats: NATS 2.9.10\n")
      run("scripts/bench manual --write")
      assert.matches("\n9.98 MB; 1.00 kB; 1.10 ms, 900 µs to 1.30 ms; 1,000,000\n", read(copy .. "/" .. PAGE), 1, true)
      assert.matches("\nNATS 2.9.10\n", read(copy .. "/README.md"), 1, true)
    end)

    it("writes a number without its unit", function()
      write(copy .. "/scripts/measures/manual/tables.md", "## one\n\n{number a m}\n\n## two\n\n{build}\n")
      write(copy .. "/build/figures.txt", line("a", 11234, "instructions") .. "build: holt 9\n")
      run("scripts/bench manual --write")
      assert.matches("\n11,200\n", read(copy .. "/" .. PAGE), 1, true)
    end)

    it("leaves the details to details --write, which leaves the rest", function()
      local detail = "<!-- details: one -->\n%s\n<!-- end -->\n"
      write(copy .. "/" .. DETAILS, OLD:format("one") .. detail:format("old"))
      write(copy .. "/scripts/measures/manual/details.md", "## one\n\n| {b m} |\n")
      write(copy .. "/build/details.txt", line("b", 42, "jobs/s") .. "build: holt 9\n")
      run("scripts/bench details --write")
      assert.equal(OLD:format("one") .. detail:format("| 42.0 jobs/s |"), read(copy .. "/" .. DETAILS))
      write(copy .. "/build/figures.txt", FIGURES .. "build: holt 9\n")
      run("scripts/bench manual --write")
      assert.matches(detail:format("| 42.0 jobs/s |"), read(copy .. "/" .. DETAILS), 1, true)
    end)

    for what, case in pairs {
      ["a figure is missing"] = { line("a", 1, "ops/s") .. "build: holt 9\n", "no figure 'b m'" },
      ["the run broke off"] = { FIGURES, "not of a whole run" },
      ["a table has no place"] = { FIGURES .. "build: holt 9\n", "No page has the marks <!-- figures: two -->", readme = "None.\n" },
    } do
      it("changes no page when " .. what, function()
        write(copy .. "/build/figures.txt", case[1])
        write(copy .. "/README.md", case.readme or OLD:format("two"))
        local code, output = shell("scripts/bench manual --write")
        assert.equal(1, code)
        assert.matches(case[2], output, 1, true)
        assert.equal(OLD:format("one"), read(copy .. "/" .. PAGE))
      end)
    end
  end)
end)
