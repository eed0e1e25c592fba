/** Whether the release of a medium may follow what a node ran. */
import { compare, valid } from "semver";
import { k0sMinorOf, k0sStep } from "../../bundle/model.ts";
import { ANY_TIME, parseDocument } from "../../config/load.ts";
import type { AppError } from "../../kit/app-error.ts";
import { fail } from "../../kit/app-error.ts";
import { formatFinding } from "../../kit/finding.ts";
import type { Result } from "../../kit/result.ts";
import { ok } from "../../kit/result.ts";
import type { Medium, NodeRecord } from "./model.ts";

/** What is no version is neither older nor newer. */
export const isOlder = (a: string | undefined, b: string | undefined): boolean => {
  const [first, second] = [valid(a), valid(b)];
  return first !== null && second !== null && compare(first, second) < 0;
};

/** `ran`: the node's release, where that is known. */
export function judgeMedium(
  medium: Medium,
  ran: string | undefined,
  { name, runs }: NodeRecord,
): Result<void, AppError> {
  const { version, k0sVersion } = medium;
  if (isOlder(version, ran)) {
    return fail("older", `this medium has release ${version}, which is older than the ${ran} that ${name} ran`, {
      hint: `take a medium of ${ran} or later`,
    });
  }
  if (runs === undefined) return ok(undefined);
  if (k0sMinorOf(k0sVersion) === undefined) {
    return fail("k0s-missing", `this medium has no k0s that answers, and ${name} ran ${runs.k0sVersion}`);
  }
  const step = k0sStep(runs, medium);
  if (step < 0 || step > 1) {
    const minor = k0sMinorOf(runs.k0sVersion) ?? 0;
    const [code, how] = step < 0 ? ["k0s-older", "older than"] : ["k0s-leap", "more than one minor version ahead of"];
    return fail(code, `this medium has k0s ${k0sVersion}, which is ${how} the ${runs.k0sVersion} that ${name} ran`, {
      hint: `take a medium with k0s v1.${minor} or v1.${minor + 1}`,
    });
  }
  const { document, findings } = parseDocument(runs.document, { nowMs: ANY_TIME });
  if (document !== undefined) return ok(undefined);
  return fail("document", `release ${version} can't open the document that ${name} runs`, {
    details: findings.filter(({ severity }) => severity === "error").flatMap((each) => formatFinding(each).split("\n")),
    hint: "renew with a medium of the node's own release, apply a corrected document, and come back",
  });
}
