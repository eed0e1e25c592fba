import { expect, test } from "bun:test";
import { Secret } from "../../lib/core/secret.ts";
import { parseClusterFile } from "../cluster/load.ts";
import { parseDocument } from "../load.ts";
import { checkResolvedSecret } from "./secrets.ts";
import { findNewPassphraseProblem, findUnfilledSecret } from "./unfilled-secret.ts";

const SOPS = "ENC[AES256_GCM,data:8e68lrdn,iv:1P/behFK,tag:7SOf9aM6,type:str]";
const SOPS_METADATA = `sops:\n  mac: ${SOPS}\n`;
const options = { nowMs: 0 };
const volume = (passphrase: string): string =>
  `luks: [{ name: v, device: { serial: A }, unlock: passphrase, passphrase: "${passphrase}" }]`;

test.each([
  "${PASS}",
  "${X}",
  "site-${PASS:-x}",
  "${var.pass}",
  "$VAULT_PASS\n",
  "$vault_pass",
  "$(pass show vault)",
  "{{pass}}",
  "a-{{ .Values.pass }}",
  "<secret:luks[v].passphrase>",
  "op://site/vault/password",
])("%j is a variable", (text) => {
  expect(findUnfilledSecret(text)?.reason).toContain("unfilled variable");
});

test.each([
  ["SOPS", `{"data": "${SOPS}"}`],
  ["Ansible Vault", "$ANSIBLE_VAULT;1.1;AES256\n6162"],
  ["age", "-----BEGIN AGE ENCRYPTED FILE-----\nYWdl"],
  ["PGP", "-----BEGIN PGP MESSAGE-----\n\nhQEM"],
])("recognizes %s", (tool, text) => {
  expect(findUnfilledSecret(text)?.reason).toBe(`is still encrypted with ${tool}`);
});

test.each(["correct horse", "pa$$WORD", "$ecret!9", "100%sure%", "$2y$10$abc", "x${7;}{{k}}q", "ENC0DED"])(
  "%j is a password",
  (text) => {
    expect(findUnfilledSecret(text)).toBeUndefined();
  },
);

test.each(["$pass", "$myPass1", "%PASS%", "%db_pass%\n"])(
  "%j gets a warning, and is a new passphrase only if it comes from a file or a URL",
  (text) => {
    expect(findUnfilledSecret(text)?.reason).toBe("may be an unfilled variable");
    expect(findNewPassphraseProblem("v", text, "document")?.hint).toContain("passphraseFrom");
    expect(findNewPassphraseProblem("v", text, "source")).toBeUndefined();
  },
);

test("a document is refused, with an error for each secret that does not quote it", () => {
  const registry = 'registries: [{ host: r.example, user: u, password: "${HIDDEN}" }]';
  const { document, findings } = parseDocument(`role: single\n${volume(SOPS)}\n${registry}\n`, options);
  expect(document).toBeUndefined();
  expect(findings).toMatchObject([
    { code: "unfilled-secret", path: "luks[0].passphrase", line: 2 },
    { code: "unfilled-secret", path: "registries[0].password", line: 3 },
  ]);
  expect(JSON.stringify(findings)).not.toMatch(/HIDDEN|8e68/);
});

test("a secret from a file or a URL gets a warning", () => {
  const path = "registries[r.example].passwordFrom";
  expect(checkResolvedSecret(path, new Secret(path, SOPS), options)).toEqual({
    ok: true,
    value: expect.stringContaining("still encrypted"),
  });
});

test("an encrypted file gets one error, unless only a value was pasted into it", () => {
  const codesOf = (text: string) => parseDocument(text, options).findings.map(({ code }) => code);
  expect(codesOf(`role: ${SOPS}\n${SOPS_METADATA}`)).toEqual(["encrypted-file"]);
  expect(codesOf("$ANSIBLE_VAULT;1.1;AES256\n6162\n")).toEqual(["encrypted-file"]);
  expect(codesOf(`role: none\n${volume(SOPS)}\n`)).toEqual(["value", "unfilled-secret"]);
  const seed = `#cloud-config\ncorium:\n  role: single\n  ${volume(SOPS)}\n${SOPS_METADATA}`;
  expect(codesOf(seed)).toEqual(["encrypted-file"]);
  expect(parseClusterFile(`machines:\n  - name: ${SOPS}\n${SOPS_METADATA}`, options).findings).toMatchObject([
    { code: "encrypted-file", hint: expect.stringContaining("sops -d") },
  ]);
});
