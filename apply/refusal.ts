/**
 * Builds the refusal for a plan that may not be applied. It lists all problems at once, each with the proper way to
 * make the change.
 */
import type { CachedReleaseIndex } from "../lib/bundle/index-model.ts";
import type { FieldChange, Removal } from "../api/wire.ts";
import { CONFIRM_WITHIN_RANGE } from "../api/confirmation.ts";
import { stackNameOfPath } from "../diff/objects.ts";
import { describeReset, type DocumentChange, findImmutableFieldHint, isNewStorage } from "./immutable-hints.ts";
import { formatK0sUpgradeHint } from "./k0s-version.ts";
import type { ApplyPlan } from "./plan.ts";
import { type ApplyRefusal, applyRefusal, type ApplyRequest } from "./service/model.ts";
import { listLockoutParts } from "./consequences.ts";

interface RefusalContext extends DocumentChange, Pick<ApplyRequest, "isDryRun" | "confirmWithinMs" | "isCoordinated"> {
  /** The manifest stack that GitOps now owns. */
  readonly handedOver: string | undefined;
  /** Returns the last fetched release index. Called only when a k0s version change is refused. */
  readonly index: () => CachedReleaseIndex | undefined;
}

const isMovedAddon = (field: FieldChange): boolean => field.class === "immutable" && field.hint !== undefined;

export function findApplyRefusal({ diff, files }: ApplyPlan, context: RefusalContext): ApplyRefusal | undefined {
  const { isDryRun, confirmWithinMs, isCoordinated } = context;
  if (diff.reason === "handed-over") {
    const at = `manifests[${context.handedOver}]`;
    const error = `${at} was handed over to GitOps and is no longer read from the document: make the change in GitOps; in the document, leave the stack unchanged or remove it`;
    const fields = diff.fields.filter(({ path }) => path.startsWith(at));
    return applyRefusal(409, "handed-over", error, { refused: { fields, removed: diff.removed } });
  }
  const fields = diff.fields.flatMap((field) => {
    if (field.class === "own-verb") return { ...field, hint: formatK0sUpgradeHint(String(field.new), context.index()) };
    return field.class === "immutable" ? field : [];
  });
  const [first] = fields;
  if (first?.class === "own-verb" && fields.length === 1 && diff.removed.length === 0) {
    const error = `${first.path} can only be changed by an upgrade, not by an apply`;
    return applyRefusal(409, "immutable", error, { refused: { fields, removed: [] } });
  }
  if (fields.length > 0 && diff.removed.length === 0 && fields.every(isMovedAddon)) {
    const names = fields.map(({ path }) => path).join(", ");
    const error = `cannot change ${names} while the old release is installed: helm cannot move a release to another namespace or chart`;
    return applyRefusal(409, "immutable", error, { refused: { fields, removed: [] } });
  }
  if (fields.length > 0 && diff.removed.length === 0 && fields.every(isNewStorage)) {
    const names = fields.map(({ path }) => path).join(", ");
    const error = `an apply never sets up disks: add ${names} with \`cctl disk add ADDR --file FILE\`, using a document that changes nothing else`;
    return applyRefusal(409, "immutable", error, { refused: { fields, removed: [] } });
  }
  if (fields.length === 0 && diff.removed.length > 0 && diff.removed.every(({ path }) => stackNameOfPath(path))) {
    const error = `the document drops ${diff.removed.map(({ name }) => name).join(", ")} from manifests, which needs --prune`;
    return applyRefusal(409, "immutable", error, { refused: { fields, removed: diff.removed } });
  }
  if (fields.length > 0 || diff.removed.length > 0) return refuseImmutableChanges(fields, diff.removed, context);
  if (diff.reason === "patch-overrides") {
    const error = `k0s.patch changes settings that are immutable on a running node: ${diff.overrides.join(", ")}; if this is intended, pass --own-patch`;
    return applyRefusal(409, "patch-overrides", error);
  }
  if (isCoordinated === true && confirmWithinMs !== undefined) {
    return applyRefusal(
      400,
      "not-together",
      "confirmWithin cannot be used in an apply to several controllers, where each restart confirms the change; omit it",
    );
  }
  const isGuarded = diff.result === "guarded";
  const mayLockOut = isGuarded || listLockoutParts(files, diff).length > 0;
  if (!mayLockOut || isDryRun || confirmWithinMs !== undefined) return undefined;
  const guarded = diff.fields.filter((field) => !isGuarded || field.class === "guarded");
  const error = `changing ${guarded.map(({ path }) => path).join(", ")} could lock you out, so the change must be confirmed or it rolls back: set a time limit with --confirm-within 2m (confirmWithin, ${CONFIRM_WITHIN_RANGE.words}); nothing was changed`;
  return applyRefusal(409, "needs-confirmation", error, { refused: { fields: guarded, removed: [] } });
}

/** Mentions a reset only for the fields that nothing else can change. */
function refuseImmutableChanges(
  changed: readonly FieldChange[],
  removed: readonly Removal[],
  change: DocumentChange,
): ApplyRefusal {
  const hints = changed.map((field) => findImmutableFieldHint(field, change));
  // A hint that several fields share is printed once, after the last of them.
  const fields = changed.map((field, at) => {
    const hint = hints[at];
    return hint === undefined || hints.lastIndexOf(hint) !== at ? field : { ...field, hint };
  });
  const needingReset = changed.filter((_, at) => hints[at] === undefined).map(({ path }) => path);
  const names = [
    ...changed.map(({ path }) => path),
    ...removed.map(({ path, name }) => `${path} (${name} is removed)`),
  ];
  const error = [
    `this node is already bootstrapped, so these changes cannot be applied: ${names.join(", ")}`,
    ...(needingReset.length === 0 ? [] : [describeReset(needingReset, change)]),
  ].join("; ");
  return applyRefusal(409, "immutable", error, { refused: { fields, removed } });
}
