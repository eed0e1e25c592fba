/** The return types of routes, which let the compiler check each route against api/routes.ts. */
import type { ResponsesByOperation, OperationId } from "../../api/routes.ts";
import type { SuccessResponse } from "./response.ts";
import type { ErrorResponse } from "./problem.ts";

export type RouteSuccessResponse<I extends OperationId> = {
  [Each in I]: {
    [Form in keyof ResponsesByOperation[Each]]: SuccessResponse<Form, ResponsesByOperation[Each][Form]>;
  }[keyof ResponsesByOperation[Each]];
}[I];

/** One of the responses that api/routes.ts lists for the operation, or an error. */
export type RouteResult<I extends OperationId> = RouteSuccessResponse<I> | ErrorResponse;
