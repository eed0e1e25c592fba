/** Messages about values that were written for another tool, or that one should have processed. */
import { problem, quoteUserText, type ValidationProblem } from "./codes.ts";

export interface Unfilled {
  /** The rest of a sentence whose subject is the value. */
  readonly reason: string;
  readonly hint: string;
}

export const FILL_IN_HINT =
  "Corium fills in nothing; write the value, or render the file first with a tool such as envsubst";

export const foreignFormHints = {
  fillInOrUse: (source: string): string => `${FILL_IN_HINT}; if the text is meant as it is, use ${source}`,
  variable: (variable: string): string => `${quoteUserText(variable)} is an unfilled variable: ${FILL_IN_HINT}`,
  variableInLine: `this line has an unfilled variable: ${FILL_IN_HINT}`,
  unfilled: ({ reason, hint }: Unfilled): string => `the value ${reason}: ${hint}`,
  yamlAsText: "remove the | or > after the key, or the quotes around the value: they turn it into one string",
  upsAddress: "split NAME@HOST:PORT into ups.name, ups.server and ups.port",
  sourceAsValue: (key: string): string => `write the value itself, or use ${key}From to read it from a file or a URL`,
  singleValue: (key: string, rule: string): string => `${key} takes one value and has no fields: ${rule}`,
};

export const foreignFormMessages = {
  vaultTag: (): ValidationProblem =>
    problem(
      "type",
      "the value is still encrypted with Ansible Vault",
      "Corium decrypts nothing; decrypt it first, for example by writing the file with Ansible's template module",
    ),
  lookupTag: (tag: string): ValidationProblem =>
    problem("type", `the YAML tag ${tag} belongs to another tool`, "Corium looks up nothing; write the value itself"),
  unfilledSecret: ({ reason, hint }: Unfilled): ValidationProblem =>
    problem("unfilled-secret", `the secret ${reason}`, hint),
  unfilledValue: ({ reason, hint }: Unfilled): ValidationProblem =>
    problem("unfilled-value", `the value ${reason}`, hint),
};
