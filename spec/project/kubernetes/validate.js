// node validate.js FILE: checks each object of a manifest against the schema of its kind, and prints the objects as JSON.
import { readFileSync } from "node:fs";
import { parseAllDocuments } from "yaml";

const objects = [];
for (const document of parseAllDocuments(readFileSync(process.argv[2], "utf8"), { version: "1.1" })) {
  if (document.errors.length > 0) throw document.errors[0];
  const object = document.toJS();
  const models = await import(`kubernetes-models/${object.apiVersion}/${object.kind}`);
  new models[object.kind](object).validate();
  objects.push(object);
}
console.log(JSON.stringify(objects));
