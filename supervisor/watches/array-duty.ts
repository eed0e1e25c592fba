/** What the daemon does for the arrays beside answering: watches them, and goes on with a replacement or an addition that was cut off. */
import type { Refused } from "../../apply/service/model.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { ReplacePlan, ReplaceRequest } from "../../provision/storage/replace-plan.ts";
import { restoreRefusal } from "../../raid/force-start.ts";
import type { Requester } from "../../state/model.ts";
import type { Begun } from "../../state/runner.ts";
import { type ArrayStarts, arrayStarts } from "../operations/array-start.ts";
import { type ArrayWatch, arrayWatcher } from "./array-watch.ts";
import { beginAddition, resumeAddition } from "../operations/disk-add/carry-out.ts";
import { lookAtAddition } from "../operations/disk-add/look.ts";
import type { AddRequest, DiskAdding, PlannedAddition } from "../operations/disk-add/model.ts";
import type { DiskReplacing } from "../operations/disk-replace.ts";
import { beginReplace, planReplace, resumeReplace } from "../operations/disk-replace.ts";

export interface ArrayDuty {
  readonly disks: {
    plan(request: ReplaceRequest): Promise<Result<ReplacePlan, AppError>>;
    begin(request: ReplaceRequest, plan: ReplacePlan, requester: Requester): Begun;
  };
  readonly additions: {
    plan(request: AddRequest): Promise<PlannedAddition | Refused>;
    begin(planned: PlannedAddition, requester: Requester): Begun;
  };
  readonly starts: ArrayStarts;
  /** Until the signal. */
  watch(signal: AbortSignal): Promise<void>;
}

export function arrayDuty(replacing: DiskReplacing & DiskAdding & ArrayWatch): ArrayDuty {
  const { host, say } = replacing;
  return {
    disks: {
      plan: (request) => planReplace(replacing, request),
      begin: (request, plan, requester) => beginReplace(replacing, request, plan, requester),
    },
    additions: {
      plan: (request) => lookAtAddition(replacing, request),
      begin: (planned, requester) => beginAddition(replacing, planned, requester),
    },
    starts: arrayStarts(replacing),
    async watch(signal) {
      void resumeReplace(replacing, signal).catch((thrown: unknown) => say(`disk replacement: ${String(thrown)}`));
      void resumeAddition(replacing, signal).catch((thrown: unknown) => say(`disk add: ${String(thrown)}`));
      const restored = await restoreRefusal(host);
      if (!restored.ok) say(restored.error.message);
      await arrayWatcher(replacing).watch(signal);
    },
  };
}
