// The program of the keeper's thread. In holt.mjs this text holds keeper.mjs itself, with its imports: a bundler neither moves nor
// rewrites a text, and the thread loads nothing of the program around it.
export const KEEPER_SOURCE = `import(${JSON.stringify(new URL("./keeper.mjs", import.meta.url))})`;
