/**
 * Builds the refusal for a plan that may not be applied. It lists all problems at once, each with the proper way to
 * make the change.
 */
import type { CachedReleaseIndex } from "../lib/bundle/index-model.ts";
import type { FieldChange } from "../api/wire.ts";
import { CONFIRM_WITHIN_RANGE } from "./confirmation.ts";
import { formatK0sUpgradeHint } from "./k0s-version.ts";
import type { ApplyPlan } from "./plan.ts";
import { type ApplyRefusal, applyRefusal, type ApplyRequest } from "./service/model.ts";
import { listPartsForFiles } from "../provision/parts/table.ts";

interface RefusalContext extends Pick<ApplyRequest, "isDryRun" | "confirmWithinMs" | "isCoordinated"> {
  /** The manifest stack that GitOps now owns. */
  readonly handedOver?: string;
  /** Returns the last fetched release index. Called only when a k0s version change is refused. */
  readonly index: () => CachedReleaseIndex | undefined;
}

const isMovedAddon = (field: FieldChange): boolean => field.class === "immutable" && field.hint !== undefined;

const isNewStorage = (field: FieldChange): boolean =>
  /^(?:disks|raid|luks)\[[^\]]+\]$/.test(field.path) && field.old === undefined;

export function findPlanRefusal({ diff, files }: ApplyPlan, context: RefusalContext): ApplyRefusal | undefined {
  const { isDryRun, confirmWithinMs, isCoordinated } = context;
  if (diff.reason === "handed-over") {
    const at = `manifests[${context.handedOver}]`;
    const error = `${at} was handed over to GitOps and is no longer read here: change it there; this document may only leave it as it was, or drop it`;
    const fields = diff.fields.filter(({ path }) => path.startsWith(at));
    return applyRefusal(409, "handed-over", error, { refused: { fields, removed: diff.removed } });
  }
  const fields = diff.fields.flatMap((field) => {
    if (field.class === "own-verb") return { ...field, hint: formatK0sUpgradeHint(String(field.new), context.index()) };
    return field.class === "immutable" ? field : [];
  });
  const [first] = fields;
  if (first?.class === "own-verb" && fields.length === 1 && diff.removed.length === 0) {
    const error = `${first.path} moves with an upgrade, and no apply changes it`;
    return applyRefusal(409, "immutable", error, { refused: { fields, removed: [] } });
  }
  if (fields.length > 0 && diff.removed.length === 0 && fields.every(isMovedAddon)) {
    const names = fields.map(({ path }) => path).join(", ");
    const error = `helm moves no release to another namespace or chart, so ${names} stays as it is while the old release is there`;
    return applyRefusal(409, "immutable", error, { refused: { fields, removed: [] } });
  }
  if (fields.length > 0 && diff.removed.length === 0 && fields.every(isNewStorage)) {
    const names = fields.map(({ path }) => path).join(", ");
    const error = `no apply writes to a disk: ${names} is added with \`cctl disk add ADDR --file FILE\`, from a document that changes nothing else`;
    return applyRefusal(409, "immutable", error, { refused: { fields, removed: [] } });
  }
  if (fields.length > 0 || diff.removed.length > 0) {
    const names = [
      ...fields.map(({ path }) => path),
      ...diff.removed.map(({ path, name }) => `${path} (${name} is gone)`),
    ];
    const error = `this node has already bootstrapped, so its configuration is no longer a question it can answer: ${names.join(", ")}; what a node is changes only with \`cctl reset\`, and what is gone is removed with kubectl first`;
    return applyRefusal(409, "immutable", error, { refused: { fields, removed: diff.removed } });
  }
  if (diff.reason === "patch-overrides") {
    const error = `k0s.patch changes what Corium keeps fixed on a running node: ${diff.overrides.join(", ")}; if that is what you mean, own it with --own-patch`;
    return applyRefusal(409, "patch-overrides", error);
  }
  if (isCoordinated === true && confirmWithinMs !== undefined) {
    return applyRefusal(
      400,
      "not-together",
      "an apply to several controllers is confirmed by each restart; leave confirmWithin out",
    );
  }
  const isGuarded = diff.result === "guarded";
  const mayLockOut = isGuarded || listPartsForFiles(files).some((part) => part.mayCutOff);
  if (!mayLockOut || isDryRun || confirmWithinMs !== undefined) return undefined;
  const guarded = diff.fields.filter((field) => !isGuarded || field.class === "guarded");
  const error = `a change of ${guarded.map(({ path }) => path).join(", ")} could lock you out, so it is taken back unless somebody confirms it: say within which time with --confirm-within 2m (confirmWithin, ${CONFIRM_WITHIN_RANGE.words}); nothing was changed`;
  return applyRefusal(409, "needs-confirmation", error, { refused: { fields: guarded, removed: [] } });
}
