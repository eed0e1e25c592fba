import { expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { getValueAtPath } from "../../config/path.ts";
import { buildClusterConfig } from "../cluster-config.ts";
import { ENCRYPTION_FILES } from "./model.ts";

const ON = "kubernetes: { encryptSecrets: true }";
const patchApi = (api: string): string => `k0s: { patch: { spec: { api: ${api} } } }\n`;

test.each([
  ["no field", "", ENCRYPTION_FILES.encrypted],
  ["the field turned off", "kubernetes: { encryptSecrets: false }", ENCRYPTION_FILES.plain],
  ["the field", ON, ENCRYPTION_FILES.encrypted],
  ["the field and empty arguments in the patch", patchApi("{ extraArgs: null }") + ON, ENCRYPTION_FILES.encrypted],
  ["its own file", patchApi("{ extraArgs: { encryption-provider-config: /own } }"), "/own"],
  ["its own file in rawArgs", patchApi("{ rawArgs: [--encryption-provider-config=/own] }"), undefined],
])("a document with %s gives the API server the right file", (_, text, file) => {
  const { document } = parseDocument(`role: single\n${text}`, { nowMs: 0 });
  if (document === undefined) throw new Error("the document is invalid");
  const path = ["spec", "api", "extraArgs", "encryption-provider-config"];
  expect(getValueAtPath(buildClusterConfig(document, {}), path)).toBe(file);
});
