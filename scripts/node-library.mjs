#!/usr/bin/env node
// Writes holt.mjs and holt.d.mts of the library for Node from its folder src. It needs TypeScript: scripts/setup --check.
//
//   scripts/node-library.mjs            write both files
//   scripts/node-library.mjs --check    fail if one is not current
import assert from "node:assert";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";

const LIBRARY = fileURLToPath(new URL("../examples/languages/node/", import.meta.url));
const LINTERS = fileURLToPath(new URL("../build/tools/linters/", import.meta.url));
const HEADER = "// The library of holt for Node. Do not edit: scripts/node-library.mjs generates this file from the folder src.\n";
const IMPORT = /^(?:import|export) (.+) from "(.+)";\n/gm;

const mode = process.argv[2];
if (mode !== undefined && mode !== "--check") {
  console.log(readFileSync(process.argv[1], "utf8").match(/^\/\/.*/gm).map((line) => line.slice(3)).join("\n"));
  process.exit(["-h", "--help"].includes(mode) ? 0 : 2);
}
const ts = createRequire(LINTERS)("typescript");

const readSource = (file) => readFileSync(`${LIBRARY}src/${file}`, "utf8");
const namesIn = (clause) => clause.slice(2, -2).split(", ");
const exported = [...readSource("index.mjs").matchAll(IMPORT)].flatMap(([, clause]) => namesIn(clause));

/** A file after all that it imports, in one scope, and the imports of Node's own modules as [clause, module]. */
function join(entry, replaced = {}) {
  const [parts, imports] = [new Map(), new Map()];
  (function visit(file) {
    if (parts.has(file)) return;
    const text = replaced[file] ?? readSource(file);
    for (const [, clause, from] of text.matchAll(IMPORT)) {
      if (from.startsWith("./")) visit(from.slice(2));
      else if (clause.startsWith("{")) namesIn(clause).forEach((name) => imports.set(`{ ${name} }`, from));
      else imports.set(clause, from);
    }
    const code = text.replace(IMPORT, "").replace(/^\/\*\* @import .*\n/gm, "");
    parts.set(file, code.replace(/^export ((?:async )?\w+ (\w+))/gm, (whole, rest, name) => (exported.includes(name) ? whole : rest)));
  })(entry);
  return { imports: [...imports], code: [...parts].map(([file, code]) => `\n// --- src/${file}\n${code}`).join("") };
}

function keeperSource() {
  const { imports, code } = join("keeper.mjs");
  const requires = imports.map(([clause, from]) => `const ${clause.replace(" as ", ": ")} = require("${from}");\n`);
  const bare = code.replace(/^export /gm, "").replace(/^ *(\/\/.*|\/\*\*.*|\*[ /].*)?\n/gm, "");
  const text = `"use strict";\n${requires.join("")}${bare}`;
  return `const KEEPER_SOURCE = \`${text.replace(/\\|`|\$\{/g, "\\$&")}\`;\n`;
}

function library() {
  const { imports, code } = join("index.mjs", { "keeper-source.mjs": keeperSource() });
  return imports.map(([clause, from]) => `import ${clause} from "${from}";\n`).join("") + code;
}

/** Keeps what the exports lead to, without private members, so that a program needs no types of Node's modules. */
function publicPart(text) {
  const parse = (source) => ts.createSourceFile("holt.d.mts", source, ts.ScriptTarget.Latest, true).statements;
  for (const member of parse(text).flatMap((statement) => statement.members ?? []).reverse()) {
    if (/^[_#]/.test(member.name?.text)) text = text.slice(0, member.pos) + text.slice(member.end);
  }
  const statements = parse(text);
  const names = new Set(exported);
  function follow(node) {
    if (ts.isTypeReferenceNode(node)) names.add(node.typeName.getText());
    ts.forEachChild(node, follow);
  }
  for (const name of names) statements.filter((statement) => statement.name?.text === name).forEach(follow);
  const kept = statements.filter((statement) => names.has(statement.name?.text));
  const declared = kept.map((statement) => statement.getFullText()).join("");
  return `${declared.replace(/\/\*\*[^]*?\*\/\s*/g, (comment) => (comment.includes("@typedef") ? "" : comment)).trim()}\n`;
}

function declarations() {
  const program = ts.createProgram([`${LIBRARY}holt.mjs`], {
    allowJs: true, strict: true, declaration: true, emitDeclarationOnly: true, noCheck: true,
    target: ts.ScriptTarget.ES2022, lib: ["lib.es2022.d.ts"], module: ts.ModuleKind.Node16,
    typeRoots: [`${LINTERS}node_modules/@types`], types: ["node"],
  });
  let text;
  const { diagnostics } = program.emit(undefined, (_, emitted) => (text = emitted));
  assert(text, ts.formatDiagnostics(diagnostics, ts.createCompilerHost({})));
  return publicPart(text);
}

for (const [name, generate] of [["holt.mjs", library], ["holt.d.mts", declarations]]) {
  const [path, text] = [LIBRARY + name, HEADER + generate()];
  if (mode !== "--check") {
    writeFileSync(path, text);
  } else if (!existsSync(path) || readFileSync(path, "utf8") !== text) {
    console.error(`${path} is not current; run scripts/node-library.mjs`);
    process.exit(1);
  }
}
