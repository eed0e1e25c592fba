/** All that the page may ask for. No call takes a path or an address of the page's choosing: this is no proxy. */
import { z } from "zod";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { OperatorRole } from "../../lib/core/operator-role.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { claimedRole } from "../../lib/pki/verify.ts";
import { clientFor } from "../client/client.ts";
import type { Context } from "../cli/context.ts";
import { changes } from "./changing.ts";
import type { Fleet } from "./fleet.ts";
import { type Calls, type FeedLine, VIEWS } from "./model.ts";
import { type Visit, followFeed, readDocumentOf, readUnits, readView } from "./reading.ts";
import { unattended } from "./unattended.ts";
import { overviewOf } from "./views/overview.ts";

type Answer<T> = Promise<Result<T, AppError>>;

export interface Desk {
  /** `gone`: the page does not wait any more. */
  readonly call: (name: string, body: unknown, gone: AbortSignal) => Answer<unknown>;
  readonly feed: (body: unknown, onLine: (line: FeedLine) => void, gone: AbortSignal) => Answer<unknown>;
}

const node = z.string();
const text = z.string();
const operation = z.string().regex(/^[\w-]+$/);

/** `does` gets only a body of that shape. */
const taking =
  <Shape extends z.ZodRawShape, T>(
    shape: Shape,
    does: (asked: z.output<z.ZodObject<Shape, z.core.$strict>>, gone: AbortSignal) => Answer<T>,
  ) =>
  async (body: unknown, gone: AbortSignal): Answer<T> => {
    const asked = z.strictObject(shape).safeParse(body);
    return asked.success ? does(asked.data, gone) : fail("usage", "the call is not as the page makes it");
  };

export function openDesk(context: Context, fleet: Fleet): Desk {
  const readRole = roleReader(context);
  const change = changes();
  const visit = async <T>(address: string, gone: AbortSignal | undefined, does: (visit: Visit) => Answer<T>) => {
    const all = await fleet.known();
    if (!all.ok) return all;
    const seen = all.value.find((each) => each.address === address);
    if (seen === undefined) return fail("not-offered", "that is no node of this page");
    const own = unattended(context, gone);
    const client = await clientFor(own, address);
    return client.ok ? does({ context: own, client: client.value, seen, all: all.value }) : client;
  };
  /** Goes on when the tab is closed. */
  const asAdmin = async <T>(address: string, does: (visit: Visit) => Answer<T>): Answer<T> =>
    (await readRole()) === "admin"
      ? visit(address, undefined, does)
      : fail("not-authorised", "that takes a certificate with the role admin");
  const write = <T>(address: string, does: (visit: Visit) => Answer<T>): Answer<T> =>
    asAdmin(address, (found) => {
      fleet.stir(address);
      return does(found).finally(() => fleet.stir(address));
    });
  const calls: { [Name in keyof Calls]: (body: unknown, gone: AbortSignal) => Answer<Calls[Name]["gets"]> } = {
    overview: taking({ isUrgent: z.boolean() }, async ({ isUrgent }) => {
      const seen = await fleet.glance(isUrgent);
      return seen.ok ? ok(overviewOf(seen.value, await readRole(), fleet.warning())) : seen;
    }),
    view: taking({ node, view: z.enum(VIEWS) }, (asked, gone) =>
      visit(asked.node, gone, (found) => readView(found, asked.view)),
    ),
    units: taking({ node }, (asked, gone) => visit(asked.node, gone, readUnits)),
    document: taking({ node, which: z.enum(["running", "previous"]) }, (asked) =>
      asAdmin(asked.node, (found) => readDocumentOf(found, asked.which)),
    ),
    plan: taking({ node, document: text, confirmWithin: text, ownsPatch: z.boolean() }, (asked) =>
      asAdmin(asked.node, (found) => change.plan(found, asked)),
    ),
    apply: taking({ node, plan: text, typed: text }, (asked) =>
      write(asked.node, (found) => change.apply(found, asked)),
    ),
    keep: taking({ node, operation, typed: text }, (asked) => write(asked.node, (found) => change.keep(found, asked))),
    undo: taking({ node, operation }, (asked) => write(asked.node, (found) => change.undo(found, asked))),
  };
  return {
    call: async (name, body, gone) =>
      Object.hasOwn(calls, name)
        ? calls[name as keyof Calls](body, gone)
        : fail("not-offered", "there is no such call"),
    feed: (body, onLine, gone) =>
      taking({ node, of: z.enum(["logs", "events"]), unit: text }, (asked) =>
        visit(asked.node, gone, (found) => followFeed(found, asked, onLine)),
      )(body, gone),
  };
}

/** The certificate may be issued anew while the page is open. What is wrong with it, each node's row says. */
function roleReader({ store }: Context): () => Promise<OperatorRole | undefined> {
  let last: { readonly pem: string; readonly role: OperatorRole | undefined } | undefined;
  return async () => {
    const read = await store.readText("certificate");
    if (!read.ok || read.value === undefined) return undefined;
    try {
      if (last?.pem !== read.value) last = { pem: read.value, role: claimedRole(read.value) };
      return last.role;
    } catch {
      return undefined;
    }
  };
}
