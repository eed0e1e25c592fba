/**
 * `node.kubelet` as arguments of the kubelet. A worker profile would be the cluster's, and no worker could give itself one.
 * They are in a drop-in that repeats k0s's command, so that the unit stays as `k0s install` wrote it.
 */
import type { Document } from "../config/document.ts";
import { parseMebibytes } from "../config/size.ts";
import type { RecordedAddresses } from "../lib/core/addresses.ts";
import { type AppError, fail } from "../lib/core/app-error.ts";
import type { RenderedFile } from "../lib/core/rendered.ts";
import { ok, type Result } from "../lib/core/result.ts";
import { installArgv, unitOf } from "./argv.ts";
import { unitFile } from "./paths.ts";
import { execStart, wantedCommand } from "./unit.ts";

export const KUBELET_DROP_IN = "60-corium-kubelet.conf";
const EXTRA = "kubelet-extra-args";
const LEAST_FOR_PODS_MIB = 256;

function kubeletArgs({ role, node: { kubelet = {} } }: Document): readonly string[] {
  if (role === "controller") return [];
  const { maxPods, reserved = {}, eviction = {} } = kubelet;
  const kept = Object.entries(reserved).map(([name, amount]) => `${name}=${amount}`);
  // A threshold that is not named would be 0, and not its default.
  const thresholds = [
    `memory.available<${eviction.memory ?? "100Mi"}`,
    `nodefs.available<${eviction.disk ?? "10%"}`,
    `imagefs.available<${eviction.disk ?? "15%"}`,
    "nodefs.inodesFree<5%",
    "imagefs.inodesFree<5%",
  ];
  return [
    ...(maxPods === undefined ? [] : [`--max-pods=${maxPods}`]),
    ...(kept.length === 0 ? [] : [`--system-reserved=${kept.toSorted().join(",")}`]),
    ...(Object.keys(eviction).length === 0 ? [] : [`--eviction-hard=${thresholds.join(",")}`]),
  ];
}

export function renderKubelet(document: Document, addresses: RecordedAddresses): readonly RenderedFile[] {
  const [argv, args] = [installArgv(document, addresses), kubeletArgs(document)];
  if (argv === null || args.length === 0) return [];
  const command = wantedCommand(argv);
  const extra = [command.flags.get(EXTRA) ?? [], args].flat().join(" ");
  const line = execStart({ ...command, flags: new Map([...command.flags, [EXTRA, extra]]) });
  const content = `# Written by corium from the node's document.\n[Service]\nExecStart=\n${line}\n`;
  return [{ path: `${unitFile(unitOf(document))}.d/${KUBELET_DROP_IN}`, mode: 0o644, content }];
}

export interface Capacity {
  readonly processors: number;
  readonly memoryMiB: number;
}

/** A kubelet that is to keep more than there is ends at its start, again and again, while k0s answers as if all were well. */
export function checkRoomForPods(dropIn: string, { processors, memoryMiB }: Capacity): Result<void, AppError> {
  const sizes = dropIn.match(/(?<=memory=|memory\.available<)\d+[MG]i/g) ?? [];
  const keptMiB = sizes.reduce((sum, size) => sum + (parseMebibytes(size) ?? 0), 0);
  const [, thousandths = "0"] = /cpu=(\d+)m/.exec(dropIn) ?? [];
  const refuse = (what: string): Result<void, AppError> =>
    fail("k0s-config", `node.kubelet leaves too little for pods: ${what}`, { hint: "keep less" });
  if (Number(thousandths) >= processors * 1000)
    return refuse(`it reserves ${thousandths}m of processors, and this machine has ${processors}`);
  if (keptMiB > memoryMiB - LEAST_FOR_PODS_MIB)
    return refuse(`it keeps ${keptMiB}Mi of this machine's ${memoryMiB}Mi, and ${LEAST_FOR_PODS_MIB}Mi must be left`);
  return ok(undefined);
}
