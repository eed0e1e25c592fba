/** Derives from the route table what the console may send to the node's own API, and what it receives. */
import type { BodyOf, HttpMethod, MethodOf, PathOf, ResponseAt } from "../../api/requests.ts";
import type { ApiRoutes, OperationId } from "../../api/routes.ts";
import type { DialogueRequestResult } from "./dialogue.ts";

type RequestOf<I extends OperationId, Options> = I extends OperationId
  ? { readonly method: MethodOf<I>; readonly path: PathOf<I>; readonly ifMatch?: string } & BodyField<I> & Options
  : never;

type BodyField<I extends OperationId> = ApiRoutes[I] extends { body: unknown }
  ? { readonly body: BodyOf<I> }
  : { readonly body?: undefined };

/** A request for one of the given operations. */
export type ApiRequest<I extends OperationId> = RequestOf<I, { readonly isLong?: undefined }>;

/** A long-running request. The console does not wait for it to finish, because the status screen shows its steps. */
export type LongApiRequest<I extends OperationId> = RequestOf<I, { readonly isLong: true }>;

export type ConsoleApiRequest = ApiRequest<OperationId> | LongApiRequest<OperationId>;

/**
 * The success response to a request. It repeats the request's `method`, `path` and `isLong`, so that checking them
 * narrows the type of `json`. The body of a long request's response is empty if the console stopped waiting for it.
 */
export type ResponseTo<Request> = Request extends { method: infer Method extends HttpMethod; path: infer Path }
  ? { readonly ok: true; readonly method: Method; readonly path: Path } & (Request extends { isLong: true }
      ? { readonly isLong: true; readonly json: Partial<ResponseAt<Method, Path>> }
      : { readonly isLong?: undefined; readonly json: ResponseAt<Method, Path> })
  : never;

export type ConsoleApiCaller = <Request extends ConsoleApiRequest>(
  request: Request,
) => Promise<DialogueRequestResult<ResponseTo<Request>>>;
