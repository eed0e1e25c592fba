/** Reads the node's slot state when it is asked to stage or start a release, and checks whether it may do so now. */
import { otherSlot, type Slot } from "../../boot/bootenv.ts";
import { type Installed, k0sStep } from "../../lib/bundle/model.ts";
import type { Document } from "../../config/document.ts";
import { ANY_TIME } from "../../config/load.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { type Baseline, inTheWay, type Operation } from "../../state/model.ts";
import type { NodePorts, Refusal, UpgradePorts } from "./model.ts";
import { readReleases, readTrial, type Releases, type Side, writeReleases } from "./records.ts";
import { readBooted, readBootEnv } from "./slots.ts";

export interface InService {
  readonly baseline: Baseline;
  readonly document: Document;
}

export interface NodeSlots extends InService {
  readonly booted: Side;
  readonly releases: Releases;
  /** The slot that is not marked good, and the release it holds. */
  readonly other: { readonly slot: Slot; readonly release: Installed | undefined };
}

export const busy = (running: Operation): Result<never, Refusal> =>
  err({ code: "busy", message: inTheWay(running), operation: running.id });

export function refuseWhileBusy({ state }: Pick<UpgradePorts, "state">): Result<void, Refusal> {
  const running = state.operations.running();
  return running === undefined ? ok(undefined) : busy(running);
}

export function readInService({ state, parse }: NodePorts): Result<InService, AppError> {
  const baseline = state.baseline.get();
  if (baseline === undefined) {
    return fail("not-in-service", "this node is not in service", {
      hint: "give it its document first, or install it from the newer ISO",
    });
  }
  const { document, findings } = parse(baseline.document.text, ANY_TIME);
  if (document !== undefined) return ok({ baseline, document });
  const details = findings
    .filter(({ severity }) => severity === "error")
    .map(({ path, message }) => `${path}: ${message}`);
  return fail("document", "this release can't read the document that the node runs", { details });
}

export async function readNodeSlots(ports: UpgradePorts): Promise<Result<NodeSlots, Refusal>> {
  const booted = await readBooted(ports);
  if (!booted.ok) return booted;
  const idleCheck = refuseWhileBusy(ports);
  const node = idleCheck.ok ? readInService(ports) : idleCheck;
  if (!node.ok) return node;
  const env = await readBootEnv(ports);
  if (!env.ok) return env;
  const releases = { ...readReleases(ports.state, booted.value), good: env.value.good };
  const slot = otherSlot(releases.good);
  const release = env.value.state[slot] === "good" || releases.isStaged ? releases.slots[slot] : undefined;
  return ok({ ...node.value, booted: booted.value, releases, other: { slot, release } });
}

/**
 * Returns the k0s version that last wrote a controller's datastore: that of the good slot, or else the one in the
 * baseline. Returns undefined for a worker.
 */
export const datastoreK0sOf = ({ document, baseline, releases }: NodeSlots): string | undefined =>
  document.role === "worker" ? undefined : (releases.slots[releases.good]?.k0sVersion ?? baseline.k0sVersion);

/**
 * Fails if the booted k0s is of an older minor version than the one that wrote the datastore. The boot menu and a
 * renewal from live media bypass the usual upgrade checks.
 */
export async function refuseOlderK0s(ports: NodePorts): Promise<Result<void, AppError>> {
  const [baseline, booted] = [ports.state.baseline.get(), await readBooted(ports)];
  if (baseline === undefined || !booted.ok || k0sStep(baseline, booted.value.release) >= 0) return ok(undefined);
  const node = readInService(ports);
  if (node.ok && node.value.document.role === "worker") return ok(undefined);
  const message = `k0s ${booted.value.release.k0sVersion} is not started on a datastore that ${baseline.k0sVersion} has written`;
  return fail("k0s-older", message, { hint: "start the newer release: restart the machine, or upgrade it" });
}

/**
 * Runs at daemon startup and updates the releases record after a renewal. The previous release may be running because
 * it was chosen in the boot menu, or because a renewal wrote that same release and marked it good. Only the boot
 * environment shows which.
 */
export async function noteRenewal(ports: NodePorts): Promise<void> {
  const { state } = ports;
  if (state.meta.get("releases") === undefined || readTrial(state) !== undefined) return;
  const booted = await readBooted(ports);
  if (!booted.ok) return;
  const { slot, release } = booted.value;
  const releases = readReleases(state, booted.value);
  if (releases.good === slot) return;
  const env = await readBootEnv(ports);
  if (env.ok && env.value.good === slot) writeReleases(state, { ...releases, good: slot, slots: { [slot]: release } });
}
