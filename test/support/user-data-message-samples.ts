import type { ValidationProblem } from "../../config/messages/codes.ts";
import { userDataMessages } from "../../config/messages/user-data.ts";

export const userDataSampleProblems: readonly ValidationProblem[] = [
  userDataMessages.damaged("gzip"),
  userDataMessages.tooLarge(),
  userDataMessages.tooDeep(8),
  userDataMessages.severalDocuments(2),
  userDataMessages.noDocument(),
  userDataMessages.stillWrapped(),
];
