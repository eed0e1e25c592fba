/** A backup that no node made, for tests of what opens and restores one. */
import { makeIdentity, recipientsOf } from "../../backup/age.ts";
import type { BackupContent, BackupFacts } from "../../backup/model.ts";
import type { Secret } from "../../kit/secret.ts";

export const SAMPLE_FACTS: BackupFacts = {
  release: "0.1.0-dev",
  k0sVersion: "v1.36.3+k0s.2",
  stateSchema: 4,
  at: "2026-03-01T01:30:00.000Z",
  hostname: "n1",
  machineId: "0123456789abcdef0123456789abcdef",
  role: "single",
  cluster: { name: "shop", id: "c".repeat(64) },
  datastore: "sqlite",
  addresses: { apiAddress: "192.0.2.11" },
  controllers: [{ name: "n1", address: "192.0.2.11", isSelf: true }],
  nodes: ["n1"],
};

export const SAMPLE_CONTENT: BackupContent = {
  k0s: Buffer.from("not k0s's archive"),
  database: Buffer.from("not a database"),
  document: "role: single\n",
  files: [{ path: "/etc/corium/secrets/registry", mode: 0o600, content: Buffer.from("hunter2") }],
};

export async function operatorKey(): Promise<{ readonly key: Secret; readonly recipient: string }> {
  const key = await makeIdentity();
  const recipients = await recipientsOf(key);
  if (!recipients.ok || recipients.value[0] === undefined) throw new Error("a new key has no recipient");
  return { key, recipient: recipients.value[0] };
}
