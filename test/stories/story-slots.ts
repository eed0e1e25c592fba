/**
 * Puts a simulated machine with two slots behind a story node's API. Staging, the upgrade rules, backups, the trial
 * boot and crash recovery are then the node's real code; GRUB, RAUC, the disks and k0s are simulated.
 */
import { ok } from "../../lib/core/result.ts";
import type { UpgradeService, UpgradeStartResult } from "../../supervisor/upgrade/model.ts";
import { type FakeBackups, PLAINTEXT_MARKER, installFakeBackups } from "../support/fake-backups.ts";
import { MachineDied } from "../support/fake-host.ts";
import { TwoSlotMachine } from "../support/two-slots.ts";
import type { StoryNode } from "./story-node.ts";

export interface SlotNode {
  readonly machine: TwoSlotMachine;
  readonly backups: FakeBackups;
  /** Resolves when the machine has finished its operation and any reboots. */
  readonly settled: () => Promise<void>;
}

export function installTwoSlots({ services, state }: StoryNode, kind: "sqlite" | "etcd" | "worker"): SlotNode {
  const machine = new TwoSlotMachine({ kind, leastSleepMs: 60_000 });
  const backups = installFakeBackups(machine.host, machine.state);
  backups.free.set("/var/lib/k0s", 0);
  if (kind === "etcd") {
    backups.members.delete("kine-state-backup.db");
    backups.members.set("etcd-snapshot.db", PLAINTEXT_MARKER);
  }
  machine.backups = backups.ports;
  let settled = Promise.resolve();
  const current = async (): Promise<UpgradeService> => (await settled, machine.service());
  const follow = (started: UpgradeStartResult): UpgradeStartResult => {
    if (!started.ok) return started;
    settled = started.value.ended.then(
      () => (machine.env().try === undefined ? undefined : machine.boot()),
      (thrown: unknown) => {
        if (!(thrown instanceof MachineDied)) throw thrown;
        machine.host.respawn();
        return machine.boot();
      },
    );
    return ok({ ...started.value, ended: settled });
  };
  const upgrades: UpgradeService = {
    status: () => machine.service().status(),
    offer: async (pieces) => (await current()).offer(pieces),
    receive: async (...chunk) => (await current()).receive(...chunk),
    stage: async (request) => follow(await (await current()).stage(request)),
    apply: async (request) => follow(await (await current()).apply(request)),
    rollback: async (request) => follow(await (await current()).rollback(request)),
    kernelArgs: async (request) => follow(await (await current()).kernelArgs(request)),
  };
  Object.assign(services, { upgrades, state: { ...state, operations: machine.state.operations } });
  Object.defineProperty(services, "backups", { get: () => machine.ports().backups });
  return { machine, backups, settled: () => settled };
}
