import type { ValidationProblem } from "../messages/codes.ts";
import { yamlErrorMessages } from "../messages/decode.ts";
import { proxyRegistryTrustMessages } from "../messages/outbound.ts";
import { crossFieldValidationMessages } from "../messages/rules.ts";
import type { DocumentFieldPath } from "../path.ts";
import type { PartiallyValidDocument } from "../schema/root.ts";

/**
 * The input to a cross-field validation rule. Rules run even if other fields are invalid, as long as their own inputs
 * are valid.
 */
export interface ValidationRuleContext {
  /** The document with all invalid values removed. List indexes are preserved. */
  readonly draft: PartiallyValidDocument;
  /** The caller's current time, used to check certificate validity. */
  readonly nowMs: number;
  /** True if the caller waits for the operator CA's start date instead of refusing the document. */
  readonly allowsFutureCa: boolean;
  /** True if the node already runs this document. Rules must then accept whatever an earlier release accepted. */
  readonly isRunning: boolean;
  /** The k0s versions that this release supports, if the caller knows them. */
  readonly k0sVersions?: readonly string[];
  /** Returns true if the document sets this path, whether or not the value is valid. */
  given(path: DocumentFieldPath): boolean;
  /** Returns true if the key is present with a null value, as an unset template variable leaves it. */
  isNull(path: DocumentFieldPath): boolean;
  /** Returns true if the key is present with no value at all, not even an explicit `null`, which suggests a mistake. */
  isBlank(path: DocumentFieldPath): boolean;
  /** Returns the text of any comment that is written in place of the value. */
  commentAt(path: DocumentFieldPath): string;
  /** Returns true if an indented comment follows this key. */
  readonly hasCommentBelow: (path: DocumentFieldPath) => boolean;
  /** Returns true if this path, its ancestors and its descendants have no errors. */
  isValidAt(path: DocumentFieldPath): boolean;
  /** Returns whichever path comes later in the document. A path that is not set counts as first. */
  later(a: DocumentFieldPath, b: DocumentFieldPath): DocumentFieldPath;
  /** Returns true if the value is an unquoted scalar, which YAML 1.1 parsers may read as another type. */
  isPlain(path: DocumentFieldPath): boolean;
  /** `offsetInValue` locates the problem inside a string of several lines. */
  report(path: DocumentFieldPath, found: ValidationProblem, offsetInValue?: number): void;
}

export type ValidationRule = (context: ValidationRuleContext) => void;

/** Returns `[index, item]` for each list item, skipping the holes left by invalid items. */
export function definedEntriesWithIndex<T>(
  list: readonly (T | undefined)[] | undefined,
): readonly (readonly [number, T])[] {
  return (list ?? []).flatMap((item, index) => (item === undefined ? [] : [[index, item] as const]));
}

/** Reports a `conflict` at each list entry whose name was already used. */
export function checkUniqueNames(
  context: ValidationRuleContext,
  path: DocumentFieldPath,
  list: readonly ({ readonly name?: string | undefined } | undefined)[] | undefined,
  kind: string,
): void {
  const seen = new Set<string>();
  for (const [index, { name }] of definedEntriesWithIndex(list)) {
    if (name === undefined) continue;
    if (seen.has(name))
      context.report([...path, index, "name"], crossFieldValidationMessages.duplicateName(kind, name));
    seen.add(name);
  }
}

interface SourceDraft {
  readonly url?: string | undefined;
  readonly file?: string | undefined;
  readonly authFile?: string | undefined;
}

/** Checks that a secret source has exactly one of url and file, and has authFile only together with url. */
export function checkSecretSource(
  context: ValidationRuleContext,
  path: DocumentFieldPath,
  source: SourceDraft | undefined,
): void {
  if (source === undefined) return;
  const hasUrl = context.given([...path, "url"]);
  const hasFile = context.given([...path, "file"]);
  if (hasUrl && hasFile) {
    context.report(
      context.later([...path, "url"], [...path, "file"]),
      crossFieldValidationMessages.exclusive("url", "file"),
    );
  } else if (!hasUrl && !hasFile) {
    context.report([...path, "url"], crossFieldValidationMessages.sourceMissing());
  }
  if (source.authFile !== undefined && !hasUrl)
    context.report([...path, "authFile"], crossFieldValidationMessages.authFileWithoutUrl());
}

/** Reports the later of two mutually exclusive fields if both are set. Returns true if there is no conflict. */
export function checkMutuallyExclusiveFields(
  context: ValidationRuleContext,
  block: DocumentFieldPath,
  first: string,
  second: string,
): boolean {
  const [a, b] = [
    [...block, first],
    [...block, second],
  ];
  if (!context.given(a) || !context.given(b)) return true;
  context.report(context.later(a, b), crossFieldValidationMessages.exclusive(first, second));
  return false;
}

/** Refuses an optional secret whose key is present but has no value, because that is almost certainly a mistake. */
export function checkSecretNotBlank(
  context: ValidationRuleContext,
  block: DocumentFieldPath,
  fields: readonly string[],
): void {
  if (context.isRunning || fields.some((field) => context.given([...block, field]))) return;
  for (const field of fields.filter((name) => context.isBlank([...block, name]))) {
    context.report([...block, field], yamlErrorMessages.valueless(field, "refused"));
  }
}

/** Requires either a user with exactly one password field, or no credentials at all. */
export function checkLogin(context: ValidationRuleContext, block: DocumentFieldPath): void {
  const fields = ["password", "passwordFrom"] as const;
  checkMutuallyExclusiveFields(context, block, ...fields);
  const hasPassword = fields.some((field) => context.given([...block, field]));
  const hasUser = context.given([...block, "user"]);
  if (hasUser && !hasPassword)
    context.report([...block, "password"], crossFieldValidationMessages.secretMissing(...fields));
  if (hasPassword && !hasUser) context.report([...block, "user"], proxyRegistryTrustMessages.userMissing());
}
