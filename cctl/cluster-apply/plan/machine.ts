/** Decides what happens to one machine, from its state and its response to the dry run of its new document. */
import type { ApplyAnswer } from "../../../api/config.ts";
import { isChartFileName } from "../../../config/kubernetes/chart-files.ts";
import { MISSING_CHART_FILE_HINT } from "../../../config/messages/addons.ts";
import { SECRETS_SUBDIRECTORY_NAME, type SecretFileRef } from "../../../config/secrets/secret-files.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import { explainPruneRefusal } from "../../actions/prune.ts";
import type { SecretsByName } from "../../actions/secrets.ts";
import type { ApiResponse } from "../../client/client.ts";
import { type Known, runsControlPlane } from "../../engine/model.ts";
import { isInstallMissing } from "../../output/first-boot.ts";
import { stripNodeNameFromError } from "../../store/pins.ts";
import {
  type ApplyRequest,
  type ClusterSnapshot,
  type PlannedMachine,
  type RenderedMachine,
  planProblem,
  problemFromError,
} from "../model.ts";
import { explainGrowRefusal } from "./grow.ts";
import { explainLeavingSingle } from "./leave-single.ts";
import { lintMachine } from "./lint.ts";
import { findMemberOfName, keepsItsDocument } from "./select.ts";
import { explainTunnelRefusal } from "./tunnel.ts";

export type ClusterFacts = Pick<ClusterSnapshot, "request" | "founder" | "members" | "isUnfinished">;

export interface DryRun {
  readonly response: Known<ApiResponse<ApplyAnswer>>;
  /** The secrets that the machine lacks, and those that are at hand for it. */
  readonly missing: readonly SecretFileRef[];
  readonly secrets: SecretsByName;
  readonly contents?: SecretsByName;
}

/** Returns undefined if only a dry run can tell. */
export function planWithoutDryRun(
  one: RenderedMachine,
  machines: readonly RenderedMachine[],
  { request, founder, members, isUnfinished }: ClusterFacts,
): PlannedMachine | undefined {
  const problems = lintMachine(one, members, request);
  if (keepsItsDocument(one)) return { ...one, ...one.current, action: "continue", secrets: {}, problems };
  const leavingSingle = explainLeavingSingle(one, machines, request);
  if (leavingSingle !== undefined) return { ...one, action: "change", secrets: {}, problems: [leavingSingle] };
  // The founder must come up for the others to finish, even if it has yet to get its document.
  const isPostponed = isUnfinished === true && one.machine.name !== founder;
  return problems.length > 0 || isPostponed ? { ...one, action: "none", secrets: {}, problems } : undefined;
}

export function planFromDryRun(
  one: RenderedMachine,
  { response, missing, secrets, contents }: DryRun,
  request: ApplyRequest,
  endpoint: string | undefined,
): PlannedMachine {
  const problems = lintMissingSecrets(missing, secrets);
  const action = one.status.bootstrapped ? "change" : "set-up";
  if (!response.ok) {
    const refusal =
      explainGrowRefusal(one, endpoint, response.error, request) ??
      explainTunnelRefusal(one, response.error, request) ??
      explainRefusal(one, response.error, request);
    return { ...one, action, secrets, problems: [...problems, refusal] };
  }
  const answer = response.value.json;
  const { firstBoot } = answer;
  if (firstBoot?.isProvisioning === true) {
    // The machine has started since it was inspected, so its plan lists no disks.
    if (one.current?.text === one.text) return { ...one, action: "continue", secrets: {}, problems: [] };
    const message = "the machine has started to set itself up with another document";
    problems.push(planProblem("busy", message, "run the command again"));
  } else if (firstBoot !== undefined && isInstallMissing(firstBoot)) {
    const message = "the machine runs from boot media, so it needs install in the cluster file";
    problems.push(
      planProblem("no-install", message, "name its system disk, such as install: { disk: { type: nvme } }"),
    );
  }
  const isUnchanged = answer.status === "unchanged" && answer.kubernetesNode === undefined;
  return { ...one, action: isUnchanged ? "none" : action, answer, secrets, contents, problems };
}

/** A machine that accepts its document needs no reset, so the same `--replace` can safely run twice. */
export const needsReset = (one: PlannedMachine, { members }: ClusterFacts): boolean =>
  one.problems.some(({ code }) => code === "immutable") ||
  (runsControlPlane(one) && members.ok && !findMemberOfName(one, members.value)?.isController);

/** Names the flag that allows what the node refused, if there is one. */
function explainRefusal({ machine, status, client }: RenderedMachine, error: AppError, request: ApplyRequest): Finding {
  if (error.code === "immutable" && status.role !== machine.role && status.role !== "single") {
    const message = `its role is ${status.role}, and changes to ${machine.role} only through a reset`;
    return planProblem(
      error.code,
      message,
      `drain it, reset it and join it again: ${request.command} --replace ${machine.name}`,
    );
  }
  return problemFromError(stripNodeNameFromError(client.label, explainPruneRefusal(error, request)));
}

export const lintMissingSecrets = (needed: readonly SecretFileRef[], secrets: SecretsByName): Finding[] =>
  needed
    .filter(({ name }) => !Object.hasOwn(secrets, name))
    .map(({ name, field }) =>
      isChartFileName(name)
        ? planProblem("secret-missing", `the chart file of ${field} was not found`, MISSING_CHART_FILE_HINT)
        : planProblem(
            "secret-missing",
            `${field} needs the secret ${name}, which the machine must be given`,
            `pass --secret ${name}=FILE, or put it in ${SECRETS_SUBDIRECTORY_NAME}/${name} next to the cluster file`,
          ),
    );
