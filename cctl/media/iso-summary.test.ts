import { expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { describeDiskEffect } from "./iso-summary.ts";

const CONSENT = "corium.luks-pcr7=acknowledged";
const VOLUME = "luks: [{ name: vault, device: { serial: B }, unlock: tpm2, mountPoint: /srv/vault }]";

test.each([
  ["install: { disk: { serial: A }, encrypt: tpm2 }", "quiet", true],
  ["install: { disk: { serial: A }, encrypt: tpm2 }", CONSENT, false],
  [`install: { disk: { serial: A } }\n${VOLUME}`, "quiet", true],
  ["install: { disk: { serial: A } }", "quiet", false],
])("names the consent only if the TPM needs it: %j with %s", (block, argument, isNamed) => {
  const [file, text] = ["node.yaml", `role: single\n${block}\n`];
  const { document: parsed } = parseDocument(text, { file, nowMs: 0 });
  if (parsed === undefined) throw new Error("the document is invalid");
  const document = { file, text, parsed, secrets: {} };
  const effect = describeDiskEffect({
    document,
    kernelArgs: [argument],
    authority: undefined,
    documentSource: undefined,
  });
  expect(effect.includes(`--kernel-arg ${CONSENT}`)).toBe(isNamed);
});
