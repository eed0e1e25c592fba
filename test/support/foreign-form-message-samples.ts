import type { ValidationProblem } from "../../config/messages/codes.ts";
import { FILL_IN_HINT, foreignFormMessages } from "../../config/messages/foreign-forms.ts";

export const foreignFormSampleProblems: readonly ValidationProblem[] = [
  foreignFormMessages.vaultTag(),
  foreignFormMessages.lookupTag("!include"),
  foreignFormMessages.unfilledValue({ reason: "looks like an unfilled variable", hint: FILL_IN_HINT }),
];
