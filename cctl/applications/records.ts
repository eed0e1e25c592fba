/** Reads and writes the cluster's record of each application's changes during a run. */
import { type ApplicationChange, type ApplicationRecord, MAX_RECORDED_CHANGES } from "../../api/application-changes.ts";
import { ok } from "../../lib/core/result.ts";
import type { Known } from "../engine/model.ts";
import { callAnyController } from "../engine/quorum.ts";
import type { Run } from "../engine/run.ts";

/** An earlier phase may have restarted the API servers. */
export const KUBERNETES_RETRY = { retryForMs: 120_000, waitsFor: ["kubernetes"] } as const;

async function readRecords(run: Run): Promise<Known<readonly ApplicationRecord[]>> {
  const listed = await callAnyController(run, (client) => client.get("/v1/application-changes"), KUBERNETES_RETRY);
  return listed.ok ? ok(listed.value.json.applications) : listed;
}

/** Lists the snapshots that a recorded change of any application needs. */
export async function listHeldSnapshots(run: Run): Promise<Known<readonly string[]>> {
  const records = await readRecords(run);
  if (!records.ok) return records;
  const changes = records.value.flatMap((record) => record.changes);
  const copies = changes.flatMap((change) => [...change.copies, ...(change.rollback?.copies ?? [])]);
  return ok([...new Set(copies.flatMap(({ snapshot }) => snapshot ?? []))]);
}

export async function updateRecord(
  run: Run,
  name: string,
  update: (changes: readonly ApplicationChange[]) => readonly ApplicationChange[],
): Promise<Known<unknown>> {
  const records = await readRecords(run);
  if (!records.ok) return records;
  const earlier = records.value.find((record) => record.name === name)?.changes ?? [];
  const body = { changes: update(earlier).slice(0, MAX_RECORDED_CHANGES) };
  const path = `/v1/application-changes/${encodeURIComponent(name)}` as const;
  return callAnyController(run, (client) => client.putJson(path, body), KUBERNETES_RETRY);
}
