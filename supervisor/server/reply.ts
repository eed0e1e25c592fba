/** What a route returns, so that the compiler can hold it to api/answers.ts. */
import type { Answers, OperationId } from "../../api/answers.ts";
import type { Answer } from "./outgoing.ts";
import type { Problem } from "./problem.ts";

export type AnswerOf<I extends OperationId> = {
  [Each in I]: { [Form in keyof Answers[Each]]: Answer<Form, Answers[Each][Form]> }[keyof Answers[Each]];
}[I];

/** One of the answers that the table has for this operation, or a refusal. */
export type Reply<I extends OperationId> = AnswerOf<I> | Problem;
