/** The hold of a controller whose cluster was restored elsewhere: one file, which /usr/lib/corium/may-start looks for. */
import { z } from "zod";
import { type AppError, fail, formatError } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Result } from "../../lib/core/result.ts";
import { inTurn } from "./datastore/in-turn.ts";
import { move, start, type Swap } from "./datastore/swap.ts";
import type { State } from "../../state/open.ts";
import { recordOverruling } from "../../state/restored.ts";
import { tell } from "../node/watch-loop.ts";

export interface Controller extends Swap {
  readonly state: Pick<State, "meta" | "baseline" | "operations" | "events">;
}

const orderSchema = z.object({ by: z.string(), restoredAtMs: z.number() });
type Order = z.infer<typeof orderSchema>;
type Done = Promise<Result<void, AppError>>;

export const stoodDownPath = ({ stateDir }: Swap["paths"]): string => `${stateDir}/state/stood-down`;
/** Whom it greets before k0s starts, one address a line. Without any nobody is asked. */
export const peersPath = ({ stateDir }: Swap["paths"]): string => `${stateDir}/state/controllers`;
const asidePath = (paths: Swap["paths"]): string => `${stoodDownPath(paths)}-aside`;

/** As for k0s's unit the file's presence decides, whatever it holds. */
export async function readStoodDown({ host, paths }: Swap): Promise<Order | undefined> {
  const text = await host.files.readText(stoodDownPath(paths));
  if (!text.ok) return undefined;
  return orderSchema.safeParse(parseJson(text.value)).data ?? { by: "another node", restoredAtMs: 0 };
}

export const describeOrder = ({ by, restoredAtMs }: Order): string =>
  `the cluster was restored on ${by} at ${new Date(restoredAtMs).toISOString()}, so k0s is held back here, with its data untouched`;

/** A k0s that runs is stopped by the watch. Where the hold can't be written the restored node orders it again. */
export async function standDown(node: Controller, order: Order): Promise<void> {
  if ((await readStoodDown(node)) !== undefined) return;
  const held = await node.host.files.write(stoodDownPath(node.paths), JSON.stringify(order), { mode: 0o644 });
  if (!held.ok) throw new Error(`this former controller can't stand down: ${formatError(held.error)}`);
  tell(node, { kind: "stood-down", severity: "error", message: describeOrder(order) });
}

/** Its data counts as younger than that restore from here on, so that it is not ordered to stand down again. */
export async function overrule(node: Controller, who: string): Done {
  const { host, paths, state } = node;
  const order = await readStoodDown(node);
  if (order === undefined) return fail("not-stood-down", "this node has not stood down, so nothing was changed");
  recordOverruling(state.meta, Math.max(host.clock.nowMs(), order.restoredAtMs));
  const released = await host.files.remove(stoodDownPath(paths));
  if (!released.ok) return released;
  const message = `${who} overrules the restore on ${order.by}: k0s goes on with the data that it had`;
  tell(node, { kind: "overruled", severity: "warning", message });
  return start(host);
}

/** A restore onto this very node takes the hold aside with the data that it is of, and puts it back or drops it with that. */
export const setHoldAside = ({ host, paths }: Swap): Done =>
  inTurn([() => dropHoldAside({ host, paths }), () => move(host, stoodDownPath(paths), asidePath(paths))]);
export const putHoldBack = ({ host, paths }: Swap): Done => move(host, asidePath(paths), stoodDownPath(paths));
export const dropHoldAside = ({ host, paths }: Swap): Done => host.files.remove(asidePath(paths));
