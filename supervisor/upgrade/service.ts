/** Provides all upgrade operations of a node through one service. */
import { fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { beginTrial } from "./begin-trial.ts";
import { appendToInbox, INBOX, prepareInbox, rememberingVerdict, sizeOfInbox } from "./inbox.ts";
import type { Refusal, UpgradePorts, UpgradeService } from "./model.ts";
import { reportUpgrade } from "./report.ts";
import { readBooted } from "./slots.ts";
import { stage } from "./stage.ts";
import { refuseWhileBusy } from "./standing.ts";

export function createUpgradeService(basePorts: UpgradePorts): UpgradeService {
  const ports = rememberingVerdict(basePorts);
  let isInUse = false;
  /**
   * Runs one request at a time, so that the inbox cannot change between a bundle's verification and the operation that
   * writes it.
   */
  async function runExclusively<T>(work: () => Promise<Result<T, Refusal>>): Promise<Result<T, Refusal>> {
    if (isInUse) return fail("busy", "a bundle is being sent or checked right now", { hint: "try again in a moment" });
    isInUse = true;
    try {
      const booted = await readBooted(ports);
      const idleCheck = booted.ok ? refuseWhileBusy(ports) : booted;
      return idleCheck.ok ? await work() : idleCheck;
    } finally {
      isInUse = false;
    }
  }
  return {
    async status() {
      const booted = await readBooted(ports);
      if (!booted.ok) return booted;
      const { backup, ...status } = reportUpgrade(ports.state, booted.value);
      if (backup === undefined) return ok(status);
      // Later backups may have displaced this one, so check that the file still exists.
      const file = await ports.host.files.stat(backup.path);
      return ok(file.ok && file.value === null ? status : { ...status, backup });
    },
    offer: (pieces) =>
      runExclusively(async () => {
        const missing = await prepareInbox(ports, pieces);
        return missing.ok ? ok(missing.value.map(({ offset, length }) => [offset, length] as const)) : missing;
      }),
    receive: (offset, bytes, isStream = false) =>
      runExclusively(async () => {
        if (isStream) return appendToInbox(ports, offset, bytes);
        if (offset + bytes.length <= (await sizeOfInbox(ports))) return ports.host.large.writeAt(INBOX, offset, bytes);
        return fail("not-offered", "these bytes lie beyond the bundle that was offered", { hint: "offer it again" });
      }),
    stage: (request) => runExclusively(() => stage(ports, request)),
    apply: (request) => runExclusively(() => beginTrial(ports, request, false)),
    rollback: (request) => runExclusively(() => beginTrial(ports, request, true)),
  };
}
