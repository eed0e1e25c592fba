/** Messages about user-data that is compressed, encoded or split into MIME parts. */
import { problem, type ValidationProblem } from "./codes.ts";

const USE_PLAIN_TEXT = "use the plain document, without gzip, base64 or MIME parts";

export const userDataMessages = {
  damaged: (wrapping: string): ValidationProblem =>
    problem("not-yaml", `the ${wrapping} data is damaged or truncated`, `create the file again, or ${USE_PLAIN_TEXT}`),
  tooLarge: (): ValidationProblem =>
    problem("not-yaml", "the gzip data expands to more than 1 MiB", "remove large manifests and unused parts"),
  tooDeep: (maxLayers: number): ValidationProblem =>
    problem("not-yaml", `the file has more than ${maxLayers} layers of gzip, base64 and MIME`, USE_PLAIN_TEXT),
  severalDocuments: (count: number): ValidationProblem =>
    problem(
      "not-yaml",
      `${count} MIME parts hold a Corium document, and parts are not merged`,
      "put all of Corium's settings in one part",
    ),
  stillWrapped: (): ValidationProblem =>
    problem(
      "not-yaml",
      "the document is wrapped in gzip, base64 or MIME parts",
      "use the plain document, or send the file with cctl, which unwraps it",
    ),
  noDocument: (): ValidationProblem =>
    problem(
      "no-configuration",
      "no MIME part holds a Corium document",
      "put the corium: block in a part of type text/cloud-config",
    ),
};
