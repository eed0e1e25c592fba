/** What a route returns, so that the compiler can hold it to contract/answers.ts. */
import type { Answers, OperationId } from "../contract/answers.ts";

/** A success. `Form` is its key in `Answers`: a status, `lines`, `bytes` or `text`. */
export interface Answer<Form, Body> {
  readonly response: Response;
  /** Never there: it carries the types. */
  readonly of?: readonly [Form, Body];
}

export type AnswerOf<I extends OperationId> = {
  [Each in I]: { [Form in keyof Answers[Each]]: Answer<Form, Answers[Each][Form]> }[keyof Answers[Each]];
}[I];

/** One of the answers that the table has for this operation, or a refusal, which is a bare `Response`. */
export type Reply<I extends OperationId> = AnswerOf<I> | Response;

export const responseOf = (reply: Answer<unknown, unknown> | Response): Response =>
  "response" in reply ? reply.response : reply;
