/** Tests that `-o yaml` prints the same data as `-o json`. */
import { afterEach, expect, setDefaultTimeout, test } from "bun:test";
import { parseAllDocuments } from "yaml";
import { fakeHost } from "../test/support/fake-host.ts";
import { type CctlResult, runCctl } from "../test/support/run-cctl.ts";
import {
  encryptSampleBackup,
  generateBackupKeyPair,
  SAMPLE_BACKUP_CONTENT,
  SAMPLE_BACKUP_FACTS,
} from "../test/support/sample-backup.ts";
import { type ScriptedNode, type ScriptedResponse, startScriptedNode } from "../test/support/scripted-node.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

let node: ScriptedNode | undefined;
afterEach(() => node?.close());

const operation = { id: "op1", kind: "drain", phase: "succeeded", steps: [] };
const refusal: ScriptedResponse = { status: 409, body: { error: "another operation is running", reason: "busy" } };

function accept(path: string): ScriptedResponse {
  if (path === "/v1/operations") return { body: { operations: [] } };
  if (path === "/v1/kubeconfigs") return { body: { grants: [] } };
  if (path.startsWith("/v1/operations/op1")) return { body: `${JSON.stringify(operation)}\n` };
  const lists = { steps: [], warnings: [], former: [], lost: [], kept: [], erased: [], left: [], skipped: [] };
  return { body: { ...lists, hostname: "n1", backup: {}, operation: "op1" } };
}

async function runInFormat(peer: ScriptedNode, line: string, format: string): Promise<CctlResult> {
  const host = fakeHost({ nowMs: Date.now() });
  await runCctl(host, ["pki", "init"]);
  const known = `nodes:\n  ${peer.address}:\n    fingerprint: ${peer.fingerprint}\n    name: n1\n`;
  host.put("/home/ann/.corium/config.yaml", known);
  const { key, recipient } = await generateBackupKeyPair();
  const backup = await encryptSampleBackup(SAMPLE_BACKUP_FACTS, SAMPLE_BACKUP_CONTENT, [recipient]);
  if (!backup.ok) throw new Error(backup.error.message);
  host.put("/home/ann/.corium/backups.key", key.reveal(), { mode: 0o600 });
  host.put("/b.age", backup.value.bytes);
  return runCctl(host, [...line.replace("FINGERPRINT", peer.fingerprint).split(" "), "--yes", "-o", format]);
}

async function expectSameData(line: string, respond: (path: string) => ScriptedResponse, status: number) {
  node = await startScriptedNode(({ path }) => (path === "/v1/health" ? { body: { status: "ok" } } : respond(path)));
  const json = await runInFormat(node, line, "json");
  const yaml = await runInFormat(node, line, "yaml");
  expect([json.status, yaml.status]).toEqual([status, status]);
  // JSON is valid YAML, so parsing alone would accept it.
  expect(yaml.out).not.toMatch(/^[{[]"/m);
  const documents = [...parseAllDocuments(yaml.out)];
  expect(documents.flatMap(({ errors }) => errors)).toEqual([]);
  const jsonLines = json.out.trimEnd().split("\n");
  expect(documents.map((document) => document.toJS())).toEqual(jsonLines.map((text) => JSON.parse(text)));
}

const COMMAND_LINES = [
  "reboot n1",
  "shutdown n1",
  "restart n1 k0sworker",
  "retry n1 op0",
  "drain n1",
  "disk replace n1 data --old A --new B",
  "disk replace n1 data --old A --new B --dry-run",
  "reset n1 --confirm n1",
  "reset n1 --dry-run",
  "restore n1 /b.age",
  "restore n1 /b.age --dry-run",
];

test.each(COMMAND_LINES)("%s prints its result as YAML", (line) => expectSameData(line, accept, 0));

test.each(["reboot n1", "status n1", "enroll n1 --fingerprint FINGERPRINT --code ABCD-EFGH"])(
  "%s prints a refusal as YAML",
  (line) => expectSameData(line, () => refusal, 1),
);

test("a refusal after a result is a separate YAML document", () =>
  expectSameData("drain n1", (path) => (path.startsWith("/v1/operations/") ? refusal : accept(path)), 1));

test("no command tells JSON from YAML itself, so both formats get the same data", async () => {
  const files: string[] = [];
  for await (const file of new Bun.Glob("**/*.ts").scan(import.meta.dir)) {
    if (file.endsWith(".test.ts")) continue;
    const source = await Bun.file(`${import.meta.dir}/${file}`).text();
    if (/[!=]== "(json|yaml)"|escapeControlCharsInJson\(/.test(source)) files.push(file);
  }
  expect(files.toSorted()).toEqual(["cli/command-line.ts", "output/printable.ts", "shell/print-response.ts"]);
});
