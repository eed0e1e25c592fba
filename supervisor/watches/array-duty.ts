/**
 * The daemon's service for RAID arrays. It plans and starts disk changes, watches the arrays, and resumes an
 * interrupted disk replacement or addition.
 */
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
  /** Resumes interrupted work and watches the arrays until the signal aborts. */
  watch(signal: AbortSignal): Promise<void>;
}

export function arrayDuty(dependencies: DiskReplacing & DiskAdding & ArrayWatch): ArrayDuty {
  const { host, say } = dependencies;
  return {
    disks: {
      plan: (request) => planReplace(dependencies, request),
      begin: (request, plan, requester) => beginReplace(dependencies, request, plan, requester),
    },
    additions: {
      plan: (request) => lookAtAddition(dependencies, request),
      begin: (planned, requester) => beginAddition(dependencies, planned, requester),
    },
    starts: arrayStarts(dependencies),
    async watch(signal) {
      void resumeReplace(dependencies, signal).catch((thrown: unknown) => say(`disk replacement: ${String(thrown)}`));
      void resumeAddition(dependencies, signal).catch((thrown: unknown) => say(`disk add: ${String(thrown)}`));
      const restored = await restoreRefusal(host);
      if (!restored.ok) say(restored.error.message);
      await arrayWatcher(dependencies).watch(signal);
    },
  };
}
