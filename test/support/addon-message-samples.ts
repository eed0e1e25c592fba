import { addonValidationMessages } from "../../config/messages/addons.ts";
import type { ValidationProblem } from "../../config/messages/codes.ts";

/** A sample of each message about add-ons. Each takes at most one name. */
export const addonSampleProblems: readonly ValidationProblem[] = Object.values(addonValidationMessages).map((create) =>
  create("shop"),
);
