/** Opens the stores of earlier releases, and the claim, backup and boot media that belong to them (README.md). */
import { describe, expect, onTestFinished, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { listMediaKeys } from "../../cctl/media/keys.ts";
import { renderMediaOverlay } from "../../cctl/media/overlay.ts";
import { readCertificateLedger } from "../../cctl/store/revocation-ledger.ts";
import { listRevokedCertificates } from "../../cctl/store/revocation-model.ts";
import { parseOperatorCa } from "../../lib/pki/authority.ts";
import { type MediaChallenge, isMediaProofValid, parseMediaClaim } from "../../lib/pki/media-proof.ts";
import { verifyClientCertificate } from "../../lib/pki/verify.ts";
import { openState } from "../../state/open.ts";
import { runCctl } from "../support/run-cctl.ts";
import { decryptSampleBackup } from "../support/sample-backup.ts";
import { openReleasedStore, readFixture, readJsonFixture } from "./fixtures.ts";
import { readReleasedNodeDatabase } from "./node.ts";
import { unwrap } from "../support/unwrap.ts";

test.each([
  ["c14db39", ["n1"]],
  ["8d5b85a8", ["n1"]],
  ["f788c7af", ["c1", "w1"]],
  ["bd874e8a", ["c1", undefined]],
  ["cb540977", ["c1", "w1", "s1"]],
])("the store of %s knows its nodes and issues a certificate", async (commit, names) => {
  const operator = openReleasedStore(commit);
  expect(unwrap(await operator.store.nodes()).map(({ name }) => name)).toEqual(names);
  const argv = ["pki", "issue", "--to", "/eve", "--name", "eve", "--role", "readonly"];
  expect(await runCctl(operator, argv)).toMatchObject({ status: 0 });
});

test("a node that c14db39 claimed accepts the certificate in that release's store", async () => {
  const directory = mkdtempSync(join(tmpdir(), "corium-released-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const paths = { database: join(directory, "corium.db"), marker: join(directory, "bootstrapped") };
  writeFileSync(paths.database, readReleasedNodeDatabase("c14db39/claimed"));
  const state = unwrap(openState(paths));
  const claim = state.claim.get();
  state.close();

  const authority = unwrap(parseOperatorCa(claim?.operatorCA ?? ""));
  expect(claim?.fingerprint).toBe(authority.fingerprint);
  const pem = unwrap(await openReleasedStore("c14db39").store.readText("certificate")) ?? "";
  const identity = unwrap(verifyClientCertificate(new X509Certificate(pem).raw, authority));
  expect(identity).toMatchObject({ name: "ann", role: "admin" });
});

describe("the store of 8d5b85a8", () => {
  const operator = openReleasedStore("8d5b85a8");
  const { store } = operator;

  test("remembers a revocation, and the node that has received it", async () => {
    const heardBy = unwrap(await store.nodes()).map(({ fingerprint }) => fingerprint);
    const ledger = unwrap(await readCertificateLedger(store));
    expect(listRevokedCertificates(ledger)).toMatchObject([{ name: "bob", heardBy }]);
  });

  test("opens a backup of that release", async () => {
    const file = { name: "backup.tar.age", bytes: readFixture("8d5b85a8/backup.tar.age") };
    expect(unwrap(await decryptSampleBackup(file, unwrap(await store.readKey("backupKey"))!))).toMatchObject({
      manifest: { release: "0.2.0-dev", hostname: "n1" },
      document: "role: single\n",
      files: [{ path: "/etc/corium/secrets/registry", content: Buffer.from("hunter2") }],
    });
  });

  test("trusts a node that has booted from that release's customized ISO", async () => {
    const node = readJsonFixture<{ proof: string; challenge: MediaChallenge }>("8d5b85a8/media-proof.json");
    const keys = unwrap(await listMediaKeys(operator, "52:54:00:00:00:11"));
    expect(keys.map(({ origin, key }) => [origin.kind, isMediaProofValid(node.proof, key, node.challenge)])).toEqual([
      ["netboot", false],
      ["iso", true],
    ]);
  });
});

test("the claim on boot media of 8d5b85a8 is read, and written back byte for byte", () => {
  const archive = readFixture("8d5b85a8/media.cpio");
  const claim = parseMediaClaim(/\{.*\}/.exec(archive.toString())?.[0] ?? "");
  if (claim === undefined) throw new Error("the media have no valid claim");
  expect(archive.equals(renderMediaOverlay(claim, { awaitsDocument: true }))).toBe(true);
});
