/** Explains an upgrade that Kubernetes rejected because it changes the size of a volume claim. */
import type { AppError } from "../../lib/core/app-error.ts";
import { VOLUMES_STORAGE_CLASS } from "./model.ts";

const NOT_ENFORCED = `the size of a ${VOLUMES_STORAGE_CLASS} claim is not enforced, so nothing needs changing`;

/** The API server's error does not say which of a StatefulSet's fields has changed. */
const ADVICE: readonly (readonly [error: RegExp, advice: string])[] = [
  [
    /field can not be less than (?:previous value|status\.capacity)/,
    `a claim cannot shrink, and ${NOT_ENFORCED}: apply the size that \`kubectl get pvc -A\` shows`,
  ],
  [/must support resize/, `${NOT_ENFORCED}: apply the previous size`],
  [
    /updates to statefulset spec for fields other than|spec\.volumeClaimTemplates: Invalid value/,
    `a StatefulSet's volumeClaimTemplates cannot change, and ${NOT_ENFORCED}: if you changed a size there, apply the previous one`,
  ],
];

const findAdvice = (text: string): string | undefined => ADVICE.find(([error]) => error.test(text))?.[1];

/** Puts the advice first, because the usual hint is to try again or to go back. */
export function withResizeHint(error: AppError): AppError {
  const advice = findAdvice(error.message);
  if (advice === undefined) return error;
  return { ...error, hint: error.hint === undefined ? advice : `${advice}; otherwise, ${error.hint}` };
}

export function withResizeAdvice<Report extends { readonly problem?: string }>(report: Report): Report {
  const advice = findAdvice(report.problem ?? "");
  return advice === undefined ? report : { ...report, problem: `${report.problem}; ${advice}` };
}
