-- What bundling must not change in the library for Node. Each spec has holt.mjs alone, far from its sources and from any package.
-- Tags: http
local files = require("spec.helper.files")
local holt = require("holt")
local languages = require("spec.helper.languages")
local test = require("holt.test")

local TIMEOUT = 3 * require("holt.test.waiting").timeout

teardown(languages.remove)

describe("holt.mjs, copied alone,", function()
  local function output_of(source, ...)
    test.write("holt.mjs", files.read("examples/languages/node/holt.mjs"))
    local program = languages.program { "node", test.write("main.mjs", source), ... }
    assert.equal(0, (program:wait(TIMEOUT)), program:output())
    return program:output("stdout")
  end

  -- esbuild renames a class that refers to itself, or whose name another file has too.
  it("has the exports of its sources, and each keeps its name", function()
    local names = holt.json.decode(output_of([[
      import { pathToFileURL } from "node:url";
      import * as bundled from "./holt.mjs";
      const sources = await import(pathToFileURL(process.argv[2]));
      const namesIn = (library) => Object.fromEntries(Object.entries(library).map(([key, value]) => [key, value.name]));
      console.log(JSON.stringify({ bundled: namesIn(bundled), sources: namesIn(sources) }));]], "examples/languages/node/src/index.mjs"))
    assert.equal("HoltError", names.bundled.HoltError)
    assert.same(names.sources, names.bundled)
  end)

  -- The keeper's thread has no file of its own, no import.meta, and none of the functions that esbuild adds to the text around it.
  it("runs a job", function()
    local output = output_of([[
      import { startNode } from "./holt.mjs";
      const node = await startNode(null, { program: process.argv[2], script: process.argv[3] });
      const queue = node.client.queue("numbers");
      const worker = queue.work((job) => 2 * job.body);
      console.log(await queue.result(await queue.put(21), { wait: 600 }));
      await worker.close();
      await node.close();]], test.executable,
      test.write("member.lua", [[require("holt").node { cluster = { members = 1 } }:queue("numbers", { keep = 600 })]]))
    assert.equal("42", output)
  end)
end)
