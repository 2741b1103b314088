#!/usr/bin/env node
// Writes the library for Node from its folder src: holt.mjs for import, holt.cjs for require, and their types.
// It needs esbuild and TypeScript: scripts/setup --npm scripts/checks/linters
//
//   scripts/node-library.mjs            write the four files
//   scripts/node-library.mjs --check    fail if one is not current
import assert from "node:assert";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
/** @import { BuildOptions, Plugin } from "../build/tools/linters/node_modules/esbuild/lib/main.js" */
/** @import { Node, Statement } from "../build/tools/linters/node_modules/typescript/lib/typescript.js" */

const LIBRARY = fileURLToPath(new URL("../examples/languages/node/", import.meta.url));
const LINTERS = fileURLToPath(new URL("../build/tools/linters/", import.meta.url));
const HEADER = "// The library of holt for Node. Do not edit: scripts/node-library.mjs generates this file from the folder src.\n";

const mode = process.argv[2];
if (mode !== undefined && mode !== "--check") {
  console.log(readFileSync(process.argv[1], "utf8").match(/^\/\/.*/gm)?.map((line) => line.slice(3)).join("\n"));
  process.exit(["-h", "--help"].includes(mode) ? 0 : 2);
}
const esbuild = await import("../build/tools/linters/node_modules/esbuild/lib/main.js");
const { default: ts } = await import("../build/tools/linters/node_modules/typescript/lib/typescript.js");

/**
 * `keepNames` stays off, because it adds a call to the creation of each named closure. A spec checks the names of the classes.
 * @param {string} entry @param {BuildOptions} options
 */
async function bundle(entry, options) {
  const { outputFiles, metafile, warnings } = await esbuild.build({
    ...options,
    entryPoints: [entry],
    absWorkingDir: LIBRARY, // The output names its sources relative to this folder.
    tsconfigRaw: {}, // A tsconfig.json above the repository must not change the output.
    bundle: true,
    platform: "node",
    target: "node18",
    metafile: true,
    write: false,
  });
  assert(warnings.length === 0, `esbuild warns about ${entry}`); // For example, import.meta would be empty in the keeper.
  const [{ inputs, exports }] = Object.values(metafile.outputs);
  return { text: outputFiles[0].text, sources: Object.keys(inputs), exports };
}

/**
 * Replaces src/keeper-source.mjs. A template literal keeps the lines, so that diffs stay readable.
 * @param {string} text @returns {Plugin}
 */
function keeperAsText(text) {
  const contents = `export const KEEPER_SOURCE = \`${text.replace(/\\|`|\$\{/g, "\\$&")}\`;`;
  return { name: "keeper", setup: (build) => build.onLoad({ filter: /keeper-source\.mjs$/ }, () => ({ contents })) };
}

/** @param {string} text */
const parse = (text) => ts.createSourceFile("holt.d.mts", text, ts.ScriptTarget.Latest, true).statements;

/** @param {Statement} statement */
const nameOf = (statement) => (ts.isDeclarationStatement(statement) && statement.name?.text) || "";

/**
 * Keeps what the exports lead to, without private members, so that a program needs no types of Node's modules.
 * @param {string} text @param {string[]} exports
 */
function publicPart(text, exports) {
  for (const member of parse(text).filter(ts.isClassDeclaration).flatMap((each) => [...each.members]).reverse()) {
    if (/^[_#]/.test(member.name?.getText() ?? "")) text = text.slice(0, member.pos) + text.slice(member.end);
  }
  const statements = parse(text);
  const names = new Set(exports);
  /** @param {Node} node */
  function follow(node) {
    if (ts.isTypeReferenceNode(node)) names.add(node.typeName.getText());
    ts.forEachChild(node, follow);
  }
  for (const name of names) statements.filter((statement) => nameOf(statement) === name).forEach(follow);
  const kept = statements.filter((statement) => names.has(nameOf(statement)));
  const declared = kept.map((statement) => statement.getFullText()).join("");
  return `${declared.replace(/\/\*\*[^]*?\*\/\s*/g, (comment) => (/@typedef|@import/.test(comment) ? "" : comment)).trim()}\n`;
}

/** The types come from the sources, because esbuild drops their comments. @param {string[]} sources @param {string[]} exports */
function declarations(sources, exports) {
  const paths = sources.map((source) => LIBRARY + source);
  const program = ts.createProgram(paths, {
    allowJs: true, strict: true, declaration: true, emitDeclarationOnly: true, noCheck: true,
    target: ts.ScriptTarget.ES2022, lib: ["lib.es2022.d.ts"], module: ts.ModuleKind.Node16,
    typeRoots: [`${LINTERS}node_modules/@types`], types: ["node"],
  });
  let text = "";
  for (const path of paths) {
    const { diagnostics } = program.emit(program.getSourceFile(path), (_, emitted) => (text += emitted));
    assert(diagnostics.length === 0, ts.formatDiagnostics(diagnostics, ts.createCompilerHost({})));
  }
  return publicPart(text, exports);
}

/** A CommonJS script is strict only if it says so. @type {BuildOptions} */
const COMMONJS = { format: "cjs", banner: { js: '"use strict";' } };

const keeper = await bundle("src/keeper.mjs", COMMONJS); // A thread evaluates its text as a CommonJS script.
const plugins = [keeperAsText(keeper.text)];
const esm = await bundle("src/index.mjs", { format: "esm", plugins });
const commonjs = await bundle("src/index.mjs", { ...COMMONJS, plugins });
const types = declarations(esm.sources, esm.exports); // TypeScript takes the kind of module from the name of the file.
const outputs = { "holt.mjs": esm.text, "holt.cjs": commonjs.text, "holt.d.mts": types, "holt.d.cts": types };

for (const [name, body] of Object.entries(outputs)) {
  const [path, text] = [LIBRARY + name, HEADER + body];
  if (mode !== "--check") {
    writeFileSync(path, text);
  } else if (!existsSync(path) || readFileSync(path, "utf8") !== text) {
    console.error(`${path} is not current; run scripts/node-library.mjs`);
    process.exit(1);
  }
}
