/** The return types of routes, which let the compiler check each route against api/answers.ts. */
import type { ResponsesByOperation, OperationId } from "../../api/answers.ts";
import type { SuccessResponse } from "./outgoing.ts";
import type { Problem } from "./problem.ts";

export type OperationResponse<I extends OperationId> = {
  [Each in I]: {
    [Form in keyof ResponsesByOperation[Each]]: SuccessResponse<Form, ResponsesByOperation[Each][Form]>;
  }[keyof ResponsesByOperation[Each]];
}[I];

/** One of the responses that api/answers.ts lists for the operation, or an error. */
export type RouteResult<I extends OperationId> = OperationResponse<I> | Problem;
