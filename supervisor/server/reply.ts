/** The return types of routes, which let the compiler check each route against api/answers.ts. */
import type { Answers, OperationId } from "../../api/answers.ts";
import type { Answer } from "./outgoing.ts";
import type { Problem } from "./problem.ts";

export type AnswerOf<I extends OperationId> = {
  [Each in I]: { [Form in keyof Answers[Each]]: Answer<Form, Answers[Each][Form]> }[keyof Answers[Each]];
}[I];

/** One of the responses that api/answers.ts lists for the operation, or an error. */
export type Reply<I extends OperationId> = AnswerOf<I> | Problem;
