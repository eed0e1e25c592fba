/** What a route returns, so that the compiler can hold it to contract/answers.ts. */
import type { Answers, OperationId } from "../contract/answers.ts";
import type { Problem } from "./problem.ts";

/** What is sent. A text can be sent any number of times. */
export interface Outgoing<Body = string | ReadableStream<Uint8Array>> {
  readonly status: number;
  /** By names in small letters. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Body;
}

/** A success. `Form` is its key in `Answers`: a status, `lines`, `bytes` or `text`. */
export interface Answer<Form, Body> extends Outgoing {
  /** Never there: it carries the types. */
  readonly of?: readonly [Form, Body];
}

export type AnswerOf<I extends OperationId> = {
  [Each in I]: { [Form in keyof Answers[Each]]: Answer<Form, Answers[Each][Form]> }[keyof Answers[Each]];
}[I];

/** One of the answers that the table has for this operation, or a refusal. */
export type Reply<I extends OperationId> = AnswerOf<I> | Problem;
