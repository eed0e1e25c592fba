/** Renewal of an installed node by a live system (docs/renew.md): for the rescue menu, and for `corium.renew=`. */
import type { AppError } from "../../lib/core/app-error.ts";
import { appError, fail, formatError } from "../../lib/core/app-error.ts";
import type { Inventory } from "../../lib/core/disk.ts";
import type { Result } from "../../lib/core/result.ts";
import { err, ok } from "../../lib/core/result.ts";
import type { Executors } from "../../lib/core/step.ts";
import { execute } from "../../provision/machine/execute.ts";
import { releaseMounts } from "../../provision/install/clear-remains.ts";
import { lookAt } from "../../provision/renew/look.ts";
import type { Installation, Medium, RenewalPlan, RenewStep } from "../../provision/renew/model.ts";
import { planRenewal } from "../../provision/renew/plan.ts";
import { stopArrays } from "../../provision/renew/run-steps.ts";
import { checkDisks, describeDisks, findInstallations, selectInstallation } from "../../provision/renew/select.ts";
import { inTheWay } from "../../state/model.ts";
import type { Requester } from "../../state/model.ts";
import type { State } from "../../state/open.ts";
import { beginRun, cutOff, type Run, takeOver } from "../../state/runner.ts";
import { type NodeReading, readNode } from "./read-node.ts";

export interface RenewalPorts extends NodeReading {
  /** The live system's state: a renewal is an operation there, and leaves no trace in the node's. */
  readonly state: State;
  readonly requester: Requester;
  readonly medium: Medium;
  readonly readInventory: () => Promise<Result<Inventory, AppError>>;
  readonly executors: Executors<RenewStep>;
  readonly report: (message: string) => void;
}

/** One installation, and what its renewal would do or why there is none. */
export interface Offer {
  readonly disks: string;
  readonly plan: Result<Omit<RenewalPlan, "steps">, AppError>;
}

export interface Renewed {
  readonly node: string;
  /** False: all was as the renewal would have left it. */
  readonly isChanged: boolean;
}

/** Writes nothing. */
export const listOffers = (ports: RenewalPorts): Promise<Result<readonly Offer[], AppError>> =>
  alone(ports, async () => {
    const inventory = await ports.readInventory();
    if (!inventory.ok) return inventory;
    const offers: Offer[] = [];
    for (const each of findInstallations(inventory.value))
      offers.push({ disks: describeDisks(each.disks), plan: await planFor(ports, each, inventory.value) });
    return ok(offers);
  });

/** `name`: as `selectInstallation` takes it. `agreed`: the summary that somebody was shown. */
export const renew = (
  ports: RenewalPorts,
  name: string,
  agreed?: readonly string[],
): Promise<Result<Renewed, AppError>> => alone(ports, (run) => carryOut(ports, run, name, agreed));

/** Looking too: each terminal has a menu, and an ESP that another one has mounted would pass for one that is lost. */
async function alone<T>(
  { host, state, medium, requester }: RenewalPorts,
  work: (run: Run) => Promise<Result<T, AppError>>,
): Promise<Result<T, AppError>> {
  const cut = cutOff(state).find(({ kind }) => kind === "renew");
  const runner = { host, state, version: medium.version };
  const run = cut === undefined ? beginRun(runner, "renew", requester) : ok(takeOver(runner, cut.id));
  if (!run.ok) return fail("busy", inTheWay(run.error));
  await releaseMounts(host);
  const done = await work(run.value);
  if (done.ok) run.value.succeed();
  else run.value.fail(formatError(done.error));
  return done;
}

async function carryOut(
  ports: RenewalPorts,
  run: Run,
  name: string,
  agreed?: readonly string[],
): Promise<Result<Renewed, AppError>> {
  const { host, state, report } = ports;
  const planned = await prepare(ports, name, agreed);
  if (!planned.ok)
    return err(
      appError(planned.error.code, "the renewal is refused, and nothing was written", { cause: planned.error }),
    );
  const { steps, node, summary } = planned.value;
  if (agreed === undefined) for (const line of summary) report(line);
  run.plan(steps);
  let isChanged = false;
  const done = await execute(steps, ports.executors, {
    host,
    secrets: new Map(),
    journal: state.journal,
    inventory: ports.readInventory,
    onStep: (step, stepState) => {
      isChanged ||= stepState === "done";
      run.onStep(step, stepState);
    },
    onMessage: (message) => {
      run.report(message);
      if (message !== undefined) report(message);
    },
  });
  return done.ok ? ok({ node, isChanged }) : done;
}

async function prepare(
  ports: RenewalPorts,
  name: string,
  agreed?: readonly string[],
): Promise<Result<RenewalPlan, AppError>> {
  const { host } = ports;
  const inventory = await ports.readInventory();
  if (!inventory.ok) return inventory;
  const chosen = selectInstallation(findInstallations(inventory.value), name);
  if (!chosen.ok) return chosen;
  // What a try whose process died has left running.
  const arrays = chosen.value.disks.flatMap(({ users }) =>
    users.filter(({ kind, isBusy }) => kind === "md" && !isBusy),
  );
  const stopped = await stopArrays(host, [...new Set(arrays.map((array) => `/dev/${array.name}`))]);
  if (!stopped.ok) return stopped;
  const plan = await planFor(ports, chosen.value, inventory.value);
  if (!plan.ok || agreed === undefined || plan.value.summary.join("\n") === agreed.join("\n")) return plan;
  return fail("changed", "the disks are no longer as they were shown", { details: plan.value.summary });
}

async function planFor(
  ports: RenewalPorts,
  installation: Installation,
  inventory: Inventory,
): Promise<Result<RenewalPlan, AppError>> {
  const { host, medium } = ports;
  const usable = checkDisks(installation, inventory);
  if (!usable.ok) return usable;
  const seen = await lookAt({ host, image: medium.image, readNode: (device) => readNode(ports, device) }, installation);
  return seen.ok ? planRenewal(seen.value, medium, host.clock.nowMs()) : seen;
}
