// node check_types.cjs NODE_MODULES FILE does what `tsc --strict --noEmit` does, but checks no file of NODE_MODULES.
// The flag --skipLibCheck would also skip the declarations of holt.
const { realpathSync } = require("node:fs");

const tools = realpathSync(process.argv[2]);
const ts = require(`${tools}/typescript`);

const flags = ["--strict", "--noEmit", "--module", "nodenext", "--target", "es2022", "--lib", "es2022", "--types", "node"];
const { options } = ts.parseCommandLine([...flags, "--typeRoots", `${tools}/@types`]);
const host = ts.createCompilerHost(options);
host.jsDocParsingMode = ts.JSDocParsingMode.ParseForTypeErrors;
const program = ts.createProgram([process.argv[3]], options, host);

const own = program.getSourceFiles().filter((file) => !file.fileName.startsWith(tools));
const problems = own.flatMap((file) => ts.getPreEmitDiagnostics(program, file));
console.log(ts.formatDiagnostics(problems, host));
process.exit(problems.length === 0 ? 0 : 1);
