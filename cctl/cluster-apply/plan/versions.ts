/** Holds each machine that joins to the version rules of an upgrade. The founder itself checks a backup's version. */
import { countMinorSteps } from "../../../lib/bundle/k0s-change.ts";
import { checkJoinVersion } from "../../cluster/join-version.ts";
import { runsControlPlane } from "../../engine/model.ts";
import { type ClusterSnapshot, type PlannedMachine, isController, planProblem, problemFromError } from "../model.ts";
import { hasOldDefaults, listFieldsMisreadBy } from "../../../config/old-defaults.ts";
import { NEW_IMAGE_HINT, describeOldRelease } from "../../actions/old-release.ts";

/** Adds the change of k0s, or its refusal, to each machine that has yet to get its document. */
export function withK0sChanges({ machines, founder, request, restore }: ClusterSnapshot): readonly PlannedMachine[] {
  const controllers = machines.filter(
    (one) => one.label === founder || (isController(one) && one.action === "continue") || runsControlPlane(one),
  );
  const joining = machines.filter(({ label, action }) => label !== founder && ["set-up", "replace"].includes(action));
  const checked = new Map<PlannedMachine, PlannedMachine>();
  // The machines join in this order, so each must also fit the new controllers before it.
  for (const one of [...joining.filter(isController), ...joining.filter((each) => !isController(each))]) {
    const change = checkJoinVersion({
      role: isController(one) ? "controller" : "worker",
      status: one.status,
      controllers,
      hasConsent: request.k0sConsent !== undefined,
      consentHint: `confirm the change: ${request.command} --kubernetes`,
    });
    const problems = change.ok ? one.problems : [...one.problems, problemFromError(change.error)];
    checked.set(one, { ...one, problems, k0s: change.ok ? change.value : undefined });
    if (change.ok && isController(one)) controllers.push(one);
  }
  const all = machines.map((one) => checked.get(one) ?? one);
  return restore !== undefined && hasOldDefaults(restore.backup.manifest.release)
    ? all
    : all.map(withOldReleaseProblem);
}

/** An older release would accept most documents that rely on today's defaults, and ignore those. */
function withOldReleaseProblem(one: PlannedMachine): PlannedMachine {
  const { status, text, facts, problems } = one;
  const { version } = status.os.booted;
  const fields = listFieldsMisreadBy(version, text, facts.inherited ?? {});
  if (fields.length === 0) return one;
  const hint = status.bootstrapped
    ? "upgrade it first with `cctl upgrade`, or write these fields as its document has them"
    : NEW_IMAGE_HINT;
  return { ...one, problems: [planProblem("too-old", describeOldRelease(version, fields), hint), ...problems] };
}

/** Returns true if the machine is the first controller with the next minor version of Kubernetes. */
export const upgradesKubernetes = (one: PlannedMachine): boolean =>
  isController(one) && one.k0s !== undefined && countMinorSteps(one.k0s) > 0;
