/** A node's upgrades behind one door. */
import { fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { beginTrial } from "./begin-trial.ts";
import { appendToInbox, INBOX, prepareInbox, rememberingVerdict, sizeOfInbox } from "./inbox.ts";
import type { Refusal, UpgradePorts, UpgradeService } from "./model.ts";
import { reportUpgrade } from "./report.ts";
import { readBooted } from "./slots.ts";
import { stage } from "./stage.ts";
import { refuseWhileBusy } from "./standing.ts";

export function createUpgradeService(given: UpgradePorts): UpgradeService {
  const ports = rememberingVerdict(given);
  let isInUse = false;
  /** Between a bundle's check and the operation that writes it, nobody changes the inbox. */
  async function alone<T>(work: () => Promise<Result<T, Refusal>>): Promise<Result<T, Refusal>> {
    if (isInUse) return fail("busy", "a bundle is being sent or checked right now", { hint: "try again in a moment" });
    isInUse = true;
    try {
      const booted = await readBooted(ports);
      const free = booted.ok ? refuseWhileBusy(ports) : booted;
      return free.ok ? await work() : free;
    } finally {
      isInUse = false;
    }
  }
  return {
    async status() {
      const booted = await readBooted(ports);
      if (!booted.ok) return booted;
      const { backup, ...answer } = reportUpgrade(ports.state, booted.value);
      if (backup === undefined) return ok(answer);
      // Later backups push it out of its folder.
      const file = await ports.host.files.stat(backup.path);
      return ok(file.ok && file.value === null ? answer : { ...answer, backup });
    },
    offer: (pieces) =>
      alone(async () => {
        const missing = await prepareInbox(ports, pieces);
        return missing.ok ? ok(missing.value.map(({ offset, length }) => [offset, length] as const)) : missing;
      }),
    receive: (offset, bytes, isStream = false) =>
      alone(async () => {
        if (isStream) return appendToInbox(ports, offset, bytes);
        if (offset + bytes.length <= (await sizeOfInbox(ports))) return ports.host.large.writeAt(INBOX, offset, bytes);
        return fail("not-offered", "these bytes lie beyond the bundle that was offered", { hint: "offer it again" });
      }),
    stage: (request) => alone(() => stage(ports, request)),
    apply: (request) => alone(() => beginTrial(ports, request, false)),
    rollback: (request) => alone(() => beginTrial(ports, request, true)),
  };
}
