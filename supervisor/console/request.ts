/** Derives from the route table what the console may send to the node's own API, and what it receives. */
import type { BodyOf, HttpMethod, MethodOf, PathOf, ResponseAt } from "../../api/requests.ts";
import type { ApiRoutes, OperationId } from "../../api/routes.ts";
import {
  type Dialogue,
  type DialogueRequestResult,
  type DialogueResponse,
  NOTHING_CHANGED_MESSAGE,
  endDialogue,
  send,
} from "./dialogue.ts";

type RequestOf<I extends OperationId, Options> = I extends OperationId
  ? { readonly method: MethodOf<I>; readonly path: PathOf<I>; readonly ifMatch?: string } & BodyField<I> & Options
  : never;

type BodyField<I extends OperationId> = ApiRoutes[I] extends { body: unknown }
  ? { readonly body: BodyOf<I> }
  : { readonly body?: undefined };

/** A request for one of the given operations. */
export type ApiRequest<I extends OperationId> = RequestOf<I, { readonly isLong?: undefined }>;

/** A long-running request. The console does not wait for it to finish, because the status screen shows its steps. */
type LongApiRequest<I extends OperationId> = RequestOf<I, { readonly isLong: true }>;

export type ConsoleApiRequest = ApiRequest<OperationId> | LongApiRequest<OperationId>;

/** The body of a success response. That of a long request is empty if the console stopped waiting for it. */
type JsonOf<Request> = Request extends { method: infer Method extends HttpMethod; path: infer Path }
  ? Request extends { isLong: true }
    ? Partial<ResponseAt<Method, Path>>
    : ResponseAt<Method, Path>
  : never;

export type ConsoleApiCaller = (request: ConsoleApiRequest) => Promise<DialogueRequestResult>;

export type ApiDialogue<T = readonly string[]> = Dialogue<ConsoleApiRequest, T>;

export const callApi = <const Request extends ConsoleApiRequest>(
  request: Request,
  progress = "sending the request",
): ApiDialogue<DialogueRequestResult<DialogueResponse<JsonOf<Request>>>> => send(request, progress);

/** Sends a request that changes nothing, and returns the response's body. A failure ends the dialogue. */
export function* queryApi<const Request extends ConsoleApiRequest>(
  request: Request,
  progress: string,
): ApiDialogue<JsonOf<Request>> {
  const response = yield* callApi(request, progress);
  return response.ok ? response.json : yield* endDialogue([...response.lines, NOTHING_CHANGED_MESSAGE]);
}
