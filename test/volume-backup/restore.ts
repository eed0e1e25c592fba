/** Restores onto the nodes of node.ts as cctl would, with the default choice of copy. */
import { mkdtempSync } from "node:fs";
import { decryptAgeStream } from "../../lib/archive/age.ts";
import { collectStream, streamFromChunks } from "../../lib/archive/stream.ts";
import type { VolumeRestorePlan } from "../../api/volume-restore.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { createDownload } from "../../supervisor/volume-restore/download.ts";
import { planOneVolume } from "../../supervisor/volume-restore/one-volume.ts";
import { executeMachineRestore, planMachineRestore } from "../../supervisor/volume-restore/whole-machine.ts";
import { unwrap } from "../support/unwrap.ts";
import { operator, type VolumeNode } from "./node.ts";

const CLUSTER = "corium";

/** Plans twice: the first plan says which passwords the node needs. */
async function planWithPasswords<Plan extends VolumeRestorePlan>(
  plan: (passwords: Record<string, string>) => Promise<Result<Plan, AppError>>,
) {
  const passwords: Record<string, string> = {};
  for (const { id, encryptedPassword } of unwrap(await plan({})).locked) {
    const chunks = streamFromChunks(Buffer.from(encryptedPassword, "base64"));
    passwords[id] = String(await collectStream(decryptAgeStream(chunks, operator.key)));
  }
  return { passwords, plan: unwrap(await plan(passwords)) };
}

/** Restores the volumes of a predecessor onto a new machine. */
export async function restoreMachine(node: VolumeNode, clusterId: string, volumes: readonly string[]) {
  const scope = { cluster: CLUSTER, clusterId, nodes: ["n1"], otherNodes: [], volumes };
  const request = { document: node.document(), scope, mode: "all", stage: "first-boot" } as const;
  const { plan, passwords } = await planWithPasswords((known) =>
    planMachineRestore(node.ports, { ...request, passwords: known }),
  );
  const { items } = unwrap(await executeMachineRestore(node.ports, { ...request, passwords }, plan, () => undefined));
  return { items, opened: Object.keys(passwords) };
}

/** Downloads the copy that `cctl volume restore` would put in place, and returns its path. */
export async function downloadDefaultCopy(node: VolumeNode, clusterId: string, target: string) {
  const document = node.document();
  const { plan, passwords } = await planWithPasswords((known) =>
    planOneVolume(node.ports, document, { target, clusterId, passwords: known }),
  );
  const snapshot = plan.items[0]?.snapshot;
  if (snapshot === undefined) throw new Error(`the plan has no copy of ${target}`);
  const download = createDownload(node.ports, { document, cluster: CLUSTER, passwords }, snapshot);
  return { path: unwrap(await download(mkdtempSync(`${node.root}/copy-`))), opened: Object.keys(passwords) };
}
