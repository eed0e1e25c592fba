/** One table of routes: authorisation, bounds, 404, 405 and the OpenAPI page all come from it. */
import type { ZodType, z } from "zod";

import type { OperationId } from "../../api/answers.ts";
import type { OperatorRole } from "../../lib/core/operator-role.ts";
import type { Requester } from "../../state/model.ts";
import type { Asked, Query } from "./asked.ts";
import type { Wire } from "./http-server.ts";
import type { FailureStatus, Problem } from "./problem.ts";
import type { Reply } from "./reply.ts";
import type { ApiServices } from "./services.ts";

export interface RouteContext<B = unknown> {
  readonly services: ApiServices;
  readonly params: Readonly<Record<string, string>>;
  readonly query: Query;
  /** True only on a route that declares the parameter `dryRun`; `run` must then change nothing. */
  readonly isDryRun: boolean;
  readonly header: Asked["header"];
  readonly body: B;
  readonly requester: Requester;
  readonly role: OperatorRole;
  readonly wire: Wire;
  /** What the audit says of this request when it succeeds, instead of `done`; never a secret. */
  readonly note: (outcome: string) => void;
  /** Whether the caller would still be let in, for streams that live long. */
  readonly isStillAllowed: () => boolean;
}

export interface QueryParameter {
  readonly name: string;
  readonly type: "boolean" | "integer" | "string";
  readonly isRequired?: true;
  readonly description: string;
}

/** All of a route but who may call it, and what it does. */
export interface RouteFacts<I extends OperationId = OperationId> {
  /** Its row of api/answers.ts, which says what `run` may answer. */
  readonly id: I;
  readonly method: "GET" | "POST" | "DELETE" | "PUT";
  /** Such as `/v1/operations/:id`. */
  readonly path: string;
  readonly summary: string;
  /** For the reference; what they may be is checked by `run`. */
  readonly query?: readonly QueryParameter[];
  /** Replaces the usual refusal of `dryRun=true` on a route that does not declare that parameter. */
  readonly dryRunRefusal?: Problem;
  /** What a status means here, beside those that every route, and every one with a query or a body, may refuse with. */
  readonly refuses?: Readonly<Partial<Record<FailureStatus, string>>>;
  /** Its answer has an ETag. A GET is then answered 304 by If-None-Match; any other looks at the conditions itself. */
  readonly hasEtag?: true;
  readonly body?: { readonly schema: ZodType; readonly limitBytes: number };
  /** The body is no JSON, and `run` reads it with `wire.readBytes`: what it is, for the reference. */
  readonly bytes?: string;
  /** The route answers without the state database, however broken that is. */
  readonly needsNoState?: true;
}

interface RouteOf<I extends OperationId, B = unknown> extends RouteFacts<I> {
  readonly role: OperatorRole;
  readonly run: (context: RouteContext<B>) => Reply<NoInfer<I>> | Promise<Reply<NoInfer<I>>>;
}

export type Route = { [I in OperationId]: RouteOf<I> }[OperationId];

export interface SenderContext extends Pick<RouteContext, "services" | "params" | "header" | "wire"> {
  /** Its name in `backupStore.senders`. */
  readonly sender: string;
}

interface SenderRouteOf<I extends OperationId> extends RouteFacts<I> {
  readonly role: "sender";
  readonly run: (context: SenderContext) => Promise<Reply<I>>;
}

/** A route for another node. `sender` is no operator's role: it includes none, and none includes it. */
export type SenderRoute = { [I in OperationId]: SenderRouteOf<I> }[OperationId];

export const SMALL_BODY_BYTES = 64 * 1024;
export const DOCUMENT_BODY_BYTES = 1024 * 1024;

/** A route with a body: `run` gets what its schema parsed. */
export function withBody<I extends OperationId, S extends ZodType>(
  route: Omit<RouteOf<I, z.output<S>>, "body"> & { readonly schema: S; readonly limitBytes: number },
): Route {
  const { schema, limitBytes, ...rest } = route;
  return { ...rest, body: { schema, limitBytes } } as Route;
}
