/**
 * Puts one disk in the place of another in an array that runs, as one operation. It may take hours, for the array is
 * rebuilt in it; after a power cut or a restart of the daemon the same operation goes on.
 */
import type { Document } from "../../config/document.ts";
import { ANY_TIME } from "../../config/load.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail, formatError } from "../../lib/core/app-error.ts";
import type { Inventory } from "../../lib/core/disk.ts";
import { sameDisk } from "../../lib/core/disk.ts";
import { formatFinding, hasErrors } from "../../lib/core/finding.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import { describeIdentity } from "../../disks/describe.ts";
import { readMirror } from "../../boot/mirror/read.ts";
import { SYSTEM_ARRAY } from "../../boot/mirror/report.ts";
import { execute } from "../../provision/machine/execute.ts";
import { planSystemDisk, systemReplaceId } from "../../provision/storage/mirror/request.ts";
import type { ReplacePlan, ReplaceRequest } from "../../provision/storage/replace-plan.ts";
import { planReplacement } from "../../provision/storage/replace-plan.ts";
import { replaceExecutors } from "../../provision/storage/run-steps.ts";
import { readArrays } from "../../raid/run-steps.ts";
import type { Requester } from "../../state/model.ts";
import type { State } from "../../state/open.ts";
import type { Replacement } from "../../state/replacements.ts";
import { type Begun, beginRun, busyWith, cutOff, type Run, takeOver } from "../../state/runner.ts";
import { isStopped, withAwaitedStart } from "../node/array-stopped.ts";
import { isStarted, wantedArray } from "../node/array-stopped.ts";
import type { ReadIdentities } from "../node/disk-identities.ts";

export interface DiskReplacing {
  readonly host: Host;
  readonly state: State;
  readonly version: string;
  readonly parse: (text: string, nowMs: number) => { readonly document?: Document };
  readonly inventory: () => Promise<Result<Inventory, AppError>>;
  readonly identities: ReadIdentities;
  /** The installation id of a mirrored system, whose disks are replaced like those of an array called "system". */
  readonly mirrored?: string;
  readonly say: (line: string) => void;
}

const START_POLL_MS = 5_000;

/** What would be done, or why not. */
export async function planReplace(
  replacing: DiskReplacing,
  request: ReplaceRequest,
  begun?: Replacement,
): Promise<Result<ReplacePlan, AppError>> {
  const { host, state, mirrored } = replacing;
  const inventory = await replacing.inventory();
  if (!inventory.ok) return inventory;
  const owned = state.owned.list();
  const common = {
    request,
    id: begun?.id ?? state.replacements.nextId(),
    isResumed: begun !== undefined,
    inventory: inventory.value,
    owned,
    intents: state.journal.intents(),
  };
  if (mirrored !== undefined && request.array === SYSTEM_ARRAY) {
    // Also before the node is in service: it is what the node stands on.
    const mirror = await readMirror(host, mirrored);
    return mirror.ok ? ok(planSystemDisk({ ...common, installation: mirrored, mirror: mirror.value })) : mirror;
  }
  const baseline = state.baseline.get();
  if (baseline === undefined) return fail("no-baseline", "this node is not in service, so it has no arrays");
  const { document } = replacing.parse(baseline.document.text, ANY_TIME);
  if (document === undefined) return fail("baseline-unreadable", "the recorded document can't be read any more");
  const arrays = await readArrays(
    host,
    owned.filter(({ kind }) => kind === "raid").map(wantedArray),
    await replacing.identities(),
  );
  return ok(planReplacement({ ...common, document, arrays }));
}

/** The plan is made true in the background; the operation tells how far it is. */
export function beginReplace(
  replacing: DiskReplacing,
  request: ReplaceRequest,
  plan: ReplacePlan,
  requester: Requester,
): Begun {
  const { host, state } = replacing;
  const { replaced } = plan;
  if (replaced === undefined) throw new Error("a refused plan was begun");
  const run = beginRun(replacing, "disk-replace", requester);
  if (!run.ok) return busyWith(run.error);
  const { isWipeAllowed } = request;
  const replacement = state.replacements.begin({ ...replaced, isWipeAllowed, begunAtMs: host.clock.nowMs() });
  return { kind: "begun", operation: run.value.id, ended: carryOut(replacing, run.value, replacement, plan) };
}

/** At the daemon's start: what a power cut left in the middle. */
export async function resumeReplace(replacing: DiskReplacing, signal?: AbortSignal): Promise<void> {
  const { host, state } = replacing;
  const replacement = state.replacements.open();
  const cut = cutOff(state).find(({ kind }) => kind === "disk-replace");
  const run = cut === undefined ? undefined : takeOver(replacing, cut.id);
  // The replacement's end was recorded, and the operation's was not.
  if (replacement === undefined) return run?.succeed();
  if (run === undefined) return state.replacements.end(replacement.id, "failed", host.clock.nowMs());
  if (await isYetToStart(replacing, replacement.array)) {
    run.report(`waiting for array ${replacement.array} to be started`);
    do {
      await host.clock.sleep(START_POLL_MS, signal);
      if (signal?.aborted === true) return;
    } while (await isYetToStart(replacing, replacement.array));
  }
  const planned = await planReplace(replacing, requestOf(replacement), replacement);
  if (!planned.ok) return conclude(replacing, run, replacement, planned);
  const { findings } = planned.value;
  if (hasErrors(findings)) {
    const [first] = findings.filter(({ severity }) => severity === "error");
    const why = fail("refused", first === undefined ? "it is refused now" : formatFinding(first));
    return conclude(replacing, run, replacement, why);
  }
  await carryOut(replacing, run, replacement, planned.value);
}

/** The array does not run, and the boot or a person is still to start it. */
async function isYetToStart(replacing: DiskReplacing, name: string): Promise<boolean> {
  const { host, state } = replacing;
  const array = state.owned.list().find((each) => each.kind === "raid" && each.name === name);
  if (array === undefined) return false;
  const isBootOver = await isStarted(host);
  const [report] = await readArrays(host, [array]);
  if (report === undefined || !isStopped(report)) return false;
  if (!isBootOver) return true;
  return (await withAwaitedStart(replacing, report, array, await replacing.identities())).awaitsStart !== undefined;
}

function requestOf({ array, old, new: next, newLinks, isWipeAllowed }: Replacement): ReplaceRequest {
  const [link] = newLinks;
  return {
    array,
    old: old.serial ?? old.wwn ?? old.byPath ?? "",
    new: next.serial ?? next.byPath ?? link ?? "",
    isWipeAllowed,
  };
}

async function carryOut(
  replacing: DiskReplacing,
  run: Run,
  replacement: Replacement,
  plan: ReplacePlan,
): Promise<void> {
  const { host, state } = replacing;
  run.plan(plan.steps);
  try {
    const result = await execute(plan.steps, replaceExecutors, {
      host,
      secrets: new Map(),
      journal: state.journal,
      inventory: replacing.inventory,
      onStep: run.onStep,
      onMessage: run.report,
    });
    conclude(replacing, run, replacement, result);
  } catch (thrown) {
    // The database is gone, or closed under a daemon that ends: the next one goes on.
    replacing.say(`disk replacement: ${thrown instanceof Error ? thrown.message : String(thrown)}`);
  }
}

function conclude(
  { host, state }: DiskReplacing,
  run: Run,
  replacement: Replacement,
  result: Result<unknown, AppError>,
): void {
  const atMs = host.clock.nowMs();
  const { id, array, old, new: next } = replacement;
  state.transaction(() => {
    // A volume that lies on the array is recorded with the same disks.
    for (const each of result.ok ? state.owned.list() : [])
      if (each.disks.some((disk) => sameDisk(disk, old)))
        state.owned.put({ ...each, disks: each.disks.map((disk) => (sameDisk(disk, old) ? next : disk)) });
    state.replacements.end(id, result.ok ? "done" : "failed", atMs);
    // A step that was done when power went, and that the plan after it had no more need of, was never closed.
    for (const { stepId } of state.journal.intents())
      if ([`raid:${array}:replace:${id}`, systemReplaceId(id)].some((prefix) => stepId.startsWith(`${prefix}:`)))
        state.journal.close(stepId, atMs);
  });
  if (result.ok) {
    const gone = old.sizeBytes === 0 ? (old.serial ?? old.byPath ?? "a disk") : describeIdentity(old);
    const message = `array ${array}: ${describeIdentity(next)} took the place of ${gone}`;
    return run.succeed({ kind: "disk-replaced", severity: "info", message });
  }
  const failureReason = formatError(result.error);
  const [message = ""] = failureReason.split("\n");
  run.fail(failureReason, { kind: "disk-replace-failed", severity: "error", message });
}
