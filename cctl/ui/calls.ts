/**
 * Defines every call that the `cctl ui` page may make. The server is not a proxy: no call accepts an arbitrary API path
 * or address from the page.
 */
import { z } from "zod";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { OperatorRole } from "../../lib/core/operator-role.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { readUnverifiedRole } from "../../lib/pki/verify.ts";
import { createNodeClient } from "../client/client.ts";
import type { CctlContext } from "../cli/context.ts";
import { createUiChangeHandlers } from "./changes.ts";
import type { NodeStatusCache } from "./fleet.ts";
import { type UiRpcMethods, type UiLogFeedLine, NODE_VIEW_NAMES } from "./model.ts";
import {
  type UiNodeRequestContext,
  streamNodeLogsOrEvents,
  fetchNodeDocument,
  readLogUnitNames,
  fetchNodeTabSections,
} from "./read-node.ts";
import { createSilentCctlContext } from "./silent-context.ts";
import { buildUiOverview } from "./views/overview.ts";

type AsyncResult<T> = Promise<Result<T, AppError>>;

export interface UiBackend {
  /** Handles a request from the browser. `abortSignal` fires when the browser stops waiting. */
  readonly call: (name: string, body: unknown, abortSignal: AbortSignal) => AsyncResult<unknown>;
  readonly feed: (
    body: unknown,
    onLine: (line: UiLogFeedLine) => void,
    abortSignal: AbortSignal,
  ) => AsyncResult<unknown>;
}

const node = z.string();
const text = z.string();
const operation = z.string().regex(/^[\w-]+$/);

/** Wraps a handler so that it runs only for a body that matches `shape` exactly. */
const withValidatedBody =
  <Shape extends z.ZodRawShape, T>(
    shape: Shape,
    handler: (request: z.output<z.ZodObject<Shape, z.core.$strict>>, abortSignal: AbortSignal) => AsyncResult<T>,
  ) =>
  async (body: unknown, abortSignal: AbortSignal): AsyncResult<T> => {
    const parsed = z.strictObject(shape).safeParse(body);
    return parsed.success ? handler(parsed.data, abortSignal) : fail("usage", "invalid request body for this call");
  };

export function createUiBackend(context: CctlContext, fleet: NodeStatusCache): UiBackend {
  const readRole = roleReader(context);
  const changeHandlers = createUiChangeHandlers();
  const visit = async <T>(
    address: string,
    abortSignal: AbortSignal | undefined,
    handler: (visit: UiNodeRequestContext) => AsyncResult<T>,
  ) => {
    const all = await fleet.known();
    if (!all.ok) return all;
    const seen = all.value.find((each) => each.address === address);
    if (seen === undefined) return fail("not-offered", "node not found among the nodes on this page");
    const requestContext = createSilentCctlContext(context, abortSignal);
    const client = await createNodeClient(requestContext, address);
    return client.ok ? handler({ context: requestContext, client: client.value, seen, all: all.value }) : client;
  };
  /** Runs a call that requires the admin role. It continues even if the browser tab is closed. */
  const asAdmin = async <T>(
    address: string,
    handler: (visit: UiNodeRequestContext) => AsyncResult<T>,
  ): AsyncResult<T> =>
    (await readRole()) === "admin"
      ? visit(address, undefined, handler)
      : fail("not-authorised", "this action requires a certificate with the admin role");
  const write = <T>(address: string, handler: (visit: UiNodeRequestContext) => AsyncResult<T>): AsyncResult<T> =>
    asAdmin(address, (found) => {
      fleet.markActive(address);
      return handler(found).finally(() => fleet.markActive(address));
    });
  const calls: {
    [Name in keyof UiRpcMethods]: (body: unknown, abortSignal: AbortSignal) => AsyncResult<UiRpcMethods[Name]["gets"]>;
  } = {
    overview: withValidatedBody({ isUrgent: z.boolean() }, async ({ isUrgent }) => {
      const seen = await fleet.readStatuses(isUrgent);
      return seen.ok ? ok(buildUiOverview(seen.value, await readRole(), context.clock.nowMs(), fleet.warning())) : seen;
    }),
    view: withValidatedBody({ node, view: z.enum(NODE_VIEW_NAMES) }, (request, abortSignal) =>
      visit(request.node, abortSignal, (found) => fetchNodeTabSections(found, request.view)),
    ),
    units: withValidatedBody({ node }, (request, abortSignal) => visit(request.node, abortSignal, readLogUnitNames)),
    document: withValidatedBody({ node, which: z.enum(["running", "previous"]) }, (request) =>
      asAdmin(request.node, (found) => fetchNodeDocument(found, request.which)),
    ),
    plan: withValidatedBody({ node, document: text, confirmWithin: text, ownsPatch: z.boolean() }, (request) =>
      asAdmin(request.node, (found) => changeHandlers.plan(found, request)),
    ),
    apply: withValidatedBody({ node, plan: text, typed: text }, (request) =>
      write(request.node, (found) => changeHandlers.apply(found, request)),
    ),
    keep: withValidatedBody({ node, operation, typed: text }, (request) =>
      write(request.node, (found) => changeHandlers.keep(found, request)),
    ),
    undo: withValidatedBody({ node, operation }, (request) =>
      write(request.node, (found) => changeHandlers.undo(found, request)),
    ),
  };
  return {
    call: async (name, body, abortSignal) =>
      Object.hasOwn(calls, name)
        ? calls[name as keyof UiRpcMethods](body, abortSignal)
        : fail("not-offered", "unknown call"),
    feed: (body, onLine, abortSignal) =>
      withValidatedBody({ node, of: z.enum(["logs", "events"]), unit: text }, (request) =>
        visit(request.node, abortSignal, (found) => streamNodeLogsOrEvents(found, request, onLine)),
      )(body, abortSignal),
  };
}

/**
 * Returns a function that reads the client certificate's role each time, because the certificate may be reissued while
 * the page is open. Certificate errors are shown in each node's row instead.
 */
function roleReader({ store }: CctlContext): () => Promise<OperatorRole | undefined> {
  let last: { readonly pem: string; readonly role: OperatorRole | undefined } | undefined;
  return async () => {
    const read = await store.readText("certificate");
    if (!read.ok || read.value === undefined) return undefined;
    try {
      if (last?.pem !== read.value) last = { pem: read.value, role: readUnverifiedRole(read.value) };
      return last.role;
    } catch {
      return undefined;
    }
  };
}
