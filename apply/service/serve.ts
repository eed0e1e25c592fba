/** Handles POST /v1/config on a bootstrapped node: checks the request and runs the apply if it is accepted. */
import { parseCachedReleaseIndex } from "../../lib/bundle/index-model.ts";
import type { ApplyAnswer } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../config/load.ts";
import { formatError } from "../../lib/core/app-error.ts";
import type { Finding } from "../../lib/core/finding.ts";
import { readControlPlaneMembers } from "../../k0s/cluster/query.ts";
import type { ControlPlaneMembers } from "../../k0s/cluster/model.ts";
import { validateNewOperatorCa } from "../../lib/pki/authority.ts";
import { checkConfigPartsAgainstMachine } from "../../provision/parts/change.ts";
import { resolveOperatorCa } from "../../provision/first-boot/read-operator-ca.ts";
import { changesClusterContent, canHaveMultipleControllers } from "../../diff/cluster-content.ts";
import { hostnameAndEtcdAddressOf } from "../cluster-content.ts";
import { ensureFingerprintKey } from "../fingerprint-key.ts";
import { prepareGrowth } from "../grow/check.ts";
import { GROWTH_REFUSED_CODE } from "../grow/plan.ts";
import { checkUnicastPeersChange } from "../ha.ts";
import { findSecretChanges } from "../new-secrets.ts";
import { lintOutdatedK0sVersion } from "../k0s-version.ts";
import { addKubernetesNodeToPlan, planK0sUnitEdit } from "../labels/apply.ts";
import { checkLinkChanges } from "../links.ts";
import { checkVolumesChange } from "../volumes.ts";
import { prepareAddressMove } from "../move/check.ts";
import { summarizeAddressMove } from "../move/describe.ts";
import { ADDRESS_MOVE_REFUSED_CODE } from "../move/plan.ts";
import { planApplyFromNodeState, addHandEditsToPlan } from "../plan-live.ts";
import { runApplyOperation, runNodeUpdateOperation } from "../operation.ts";
import type { ApplyPlan } from "../plan.ts";
import { findApplyRefusal } from "../refusal.ts";
import { checkTunnelChanges, TUNNEL_REFUSED_CODE } from "../tunnel/check.ts";
import { planTunnelKey, summarizeTunnelChange } from "../tunnel/plan.ts";
import { listTunnelChanges } from "../../diff/tunnels.ts";
import { wireguardPrivateKeyFromBytes } from "../../wireguard/key.ts";
import type { PendingOperatorCa } from "../undo/model.ts";
import { runApplyUntilWaiting } from "../waiting.ts";
import { parseProposedDocument } from "../../diff/proposal.ts";
import {
  type ApplyDependencies,
  busyApplyRefusal,
  type ApplyRefusal,
  applyRefusal,
  type ApplyOutcome,
  type ApplyRequest,
  type PlannedApply,
} from "./model.ts";
import { lintNewOverlayPeers } from "../overlay.ts";
import { checkNewChartFilesPresent } from "../chart-files.ts";

/** Handles one apply request, from the document's text to the response. A dry run or a refusal leaves no trace. */
export async function handleApplyRequest(
  dependencies: ApplyDependencies,
  request: ApplyRequest,
): Promise<ApplyOutcome> {
  const { host, state } = dependencies;
  const baseline = state.baseline.get();
  if (baseline === undefined) {
    return applyRefusal(
      409,
      "no-baseline",
      "the node has no baseline (the record of its running document) to compare the change with",
    );
  }
  // Expiry dates are ignored for the baseline: the node runs it even if a certificate has expired since.
  const recorded = dependencies.parse(baseline.document.text, NOW_MS_FOR_APPLIED_DOCUMENT);
  const running = recorded.document;
  if (running === undefined) {
    const error =
      "the node's running document is invalid for this release, so the change cannot be compared with it; see problems; boot the release that accepted the document, and apply one that is valid for both releases";
    return applyRefusal(503, "baseline-unreadable", error, { problems: recorded.findings });
  }
  const nowMs = host.clock.nowMs();
  const { findings, document: proposal } = parseProposedDocument(dependencies.parse, request.text, { running, nowMs });
  if (proposal === undefined) {
    return applyRefusal(400, "invalid-document", "the document is invalid, so nothing was changed; see problems", {
      problems: findings,
    });
  }
  const fingerprintKey = ensureFingerprintKey(state.meta, host.random);
  const secrets = await findSecretChanges(host, { ...request, running, proposal, baseline, fingerprintKey });
  if (!secrets.ok) return applyRefusal(400, secrets.error.code, `nothing was changed: ${formatError(secrets.error)}`);
  const skipsQuorumCheck = request.isDryRun && request.move?.skipQuorumCheck === true;
  const moveResult =
    request.move &&
    (await prepareAddressMove(dependencies, baseline, { running, proposal, ...request.move, skipsQuorumCheck }));
  if (moveResult?.ok === false) {
    const { code } = moveResult.error;
    return applyRefusal(
      code === ADDRESS_MOVE_REFUSED_CODE || code === "members-silent" ? 409 : 503,
      code,
      `nothing was changed: ${formatError(moveResult.error)}`,
    );
  }
  const move = moveResult?.value;
  const isChangePending = request.isDryRun && state.operations.running()?.phase === "awaiting-confirmation";
  const grown =
    request.grow &&
    (await prepareGrowth(host, baseline, { ...request, running, proposal, isChangePending, ...request.grow }));
  if (grown?.ok === false) {
    const { code } = grown.error;
    const status = code === GROWTH_REFUSED_CODE ? 409 : 503;
    return applyRefusal(status, code, `nothing was changed: ${formatError(grown.error)}`);
  }
  const growth = grown?.value;
  const addresses = (move ?? growth ?? baseline).addresses;
  const unit = await planK0sUnitEdit(host, { running, proposal }, { move, growth });
  if (!unit.ok) return applyRefusal(503, unit.error.code, `nothing was changed: ${formatError(unit.error)}`);
  const tunnels = (request.mayChangeTunnels === true ? listTunnelChanges(running, proposal) : []).map((change) =>
    planTunnelKey(change, { running, proposal }, () => wireguardPrivateKeyFromBytes(host.random.bytes(32))),
  );
  const basePlan = await planApplyFromNodeState(dependencies, baseline, {
    running,
    proposal,
    newSecrets: secrets.value.taken,
    ...(move === undefined ? {} : { move }),
    ...(growth === undefined ? {} : { growth }),
    unit: unit.value,
    tunnels,
    caller: request.caller,
    acknowledgesPatch: request.acknowledgesPatch,
    isConfirmed: request.confirmWithinMs !== undefined,
  });
  const handedOver = state.handover.done()?.stack;
  const index = () => parseCachedReleaseIndex(state.meta.get("index"));
  const planRefusal = findApplyRefusal(basePlan, {
    ...request,
    running,
    proposal,
    index,
    ...(handedOver === undefined ? {} : { handedOver }),
  });
  if (planRefusal !== undefined) return planRefusal;
  if (request.move !== undefined && move === undefined && basePlan.diff.result !== "unchanged") {
    const error = `this document does not change the node's address ${baseline.addresses.nodeIp}: apply it with \`cctl apply\`, or choose another of the node's addresses with --address; nothing was changed`;
    return applyRefusal(409, ADDRESS_MOVE_REFUSED_CODE, error);
  }
  const linksRefusal = await checkLinkChanges(host, running, proposal, { ...baseline, addresses });
  if (linksRefusal !== undefined) return linksRefusal;
  const volumesRefusal = await checkVolumesChange(host, running, proposal);
  if (volumesRefusal !== undefined) return volumesRefusal;
  const problems = await lintNewOverlayPeers(host, running, proposal, request.isDryRun);
  if (problems.length > 0) {
    return applyRefusal(
      400,
      "invalid-document",
      "these WireGuard peers would make the node unreachable, so nothing was changed; see problems",
      { problems },
    );
  }
  const tunnelCheck = await checkTunnelChanges(host, tunnels, { running, proposal, recorded: addresses });
  if (!tunnelCheck.ok) {
    const { code } = tunnelCheck.error;
    const status = code === TUNNEL_REFUSED_CODE ? 409 : 503;
    return applyRefusal(status, code, `nothing was changed: ${formatError(tunnelCheck.error)}`);
  }
  const peersProblem = checkUnicastPeersChange(running, proposal, addresses);
  if (peersProblem !== undefined) return applyRefusal(409, "ha-peers", `${peersProblem}; nothing was changed`);
  const isCoordinated = request.isCoordinated === true;
  const coordination = await checkControllerCoordination(dependencies, {
    ...request,
    proposal,
    baseline,
    plan: basePlan,
  });
  if (coordination.kind === "refused") return coordination;
  const { controlPlane } = coordination;
  const filesPlan = await addHandEditsToPlan(dependencies, basePlan, { baseline, text: request.text });
  const plan = await addKubernetesNodeToPlan(dependencies, filesPlan, {
    running,
    proposal,
    hostname: baseline.hostname,
  });
  const { unicastSourceIp } = baseline.addresses;
  const answer = {
    ...buildApplyResponse(plan, proposal, [
      ...findings,
      ...secrets.value.warnings,
      ...lintOutdatedK0sVersion(proposal, baseline.k0sVersion),
    ]),
    ...(controlPlane === undefined ? {} : { controlPlane }),
    ...(move === undefined ? {} : { move: summarizeAddressMove(move, baseline.hostname) }),
    ...(growth === undefined ? {} : { grow: { endpoint: growth.endpoint } }),
    ...(tunnels.length === 0 ? {} : { tunnels: tunnels.map((one) => summarizeTunnelChange(one, request.isDryRun)) }),
    ...(request.isRollingStep === true && unicastSourceIp !== undefined ? { unicastSourceIp } : {}),
  };
  if (request.isDryRun && plan.diff.result !== "unchanged") {
    const partsCheck = await checkConfigPartsAgainstMachine(
      host,
      plan.files.flatMap(({ action, file }) => (action === "write" ? [file] : [])),
    );
    if (!partsCheck.ok)
      return applyRefusal(400, partsCheck.error.code, `nothing was changed: ${formatError(partsCheck.error)}`);
    return { kind: "answer", answer: { ...answer, status: "planned" } };
  }
  if (plan.diff.result === "unchanged") {
    if (plan.updatesNode === true && !isCoordinated && request.move === undefined) {
      if (request.isDryRun) return { kind: "answer", answer: { ...answer, status: "planned" } };
      // A rolling change expects either a change that awaits confirmation or an unchanged document.
      const status = request.isRollingStep === true ? "unchanged" : "reconciled";
      return runNodeUpdateOperation(dependencies, {
        ...request,
        baseline,
        proposal,
        plan,
        answer: { ...answer, status },
      });
    }
    // While an apply awaits confirmation, the baseline is not what the node runs.
    const open = request.isDryRun ? undefined : state.operations.running();
    if (open?.phase === "awaiting-confirmation") return busyApplyRefusal(open);
    return { kind: "answer", answer: { ...answer, status: "unchanged" } };
  }
  const charts = await checkNewChartFilesPresent(host, running, proposal);
  if (!charts.ok) return applyRefusal(409, charts.error.code, `nothing was changed: ${formatError(charts.error)}`);
  const newCa = await readNewCa(dependencies, proposal, plan);
  if ("kind" in newCa) return newCa;
  const planned: PlannedApply = { ...request, baseline, proposal, plan, answer, ...newCa };
  if (request.confirmWithinMs !== undefined) {
    const waiting = { ...answer, status: "awaiting-confirmation" } as const;
    return runApplyUntilWaiting(state, {
      answer: waiting,
      run: (hold) => runApplyOperation(dependencies, planned, hold),
    });
  }
  if (!isCoordinated) return runApplyOperation(dependencies, planned);
  return runApplyUntilWaiting(state, {
    answer: { ...answer, status: "written" },
    run: async (hold) => withCurrentLeader(dependencies, await runApplyOperation(dependencies, planned, hold)),
  });
}

/** Refreshes the controller list in the response, because the leader may have changed since planning. */
async function withCurrentLeader({ host, state }: ApplyDependencies, outcome: ApplyOutcome): Promise<ApplyOutcome> {
  if (outcome.kind === "refused") return outcome;
  const { controlPlane: _old, ...answer } = outcome.answer;
  const baseline = state.baseline.get();
  const now =
    baseline === undefined ? undefined : await readControlPlaneMembers(host, hostnameAndEtcdAddressOf(baseline));
  return { kind: "answer", answer: { ...answer, ...(now?.ok === true ? { controlPlane: now.value } : {}) } };
}

/** Returns the operator CA that the proposal introduces, or an empty object if the node already trusts it. */
async function readNewCa(
  { host, state }: ApplyDependencies,
  proposal: Document,
  { diff }: ApplyPlan,
): Promise<{ readonly newCa?: PendingOperatorCa } | ApplyRefusal> {
  if (!diff.fields.some(({ path }) => path.startsWith("api.operatorCA"))) return {};
  const pem = await resolveOperatorCa(host, proposal);
  if (!pem.ok) return applyRefusal(503, pem.error.code, `nothing was changed: ${formatError(pem.error)}`);
  if (pem.value === undefined) return {};
  const checked = validateNewOperatorCa(pem.value, host.clock.nowMs());
  if (!checked.ok) return applyRefusal(400, checked.error.code, `nothing was changed: ${formatError(checked.error)}`);
  const claim = state.claim.get();
  if (claim === undefined) {
    const error =
      "this node is unclaimed, and a document cannot claim a node that is already bootstrapped; nothing was changed";
    return applyRefusal(409, "unclaimed", error);
  }
  const { pem: operatorCA, fingerprint } = checked.value;
  return fingerprint === claim.fingerprint ? {} : { newCa: { operatorCA, fingerprint } };
}

type CoordinationCheck = { readonly kind: "several"; readonly controlPlane?: ControlPlaneMembers } | ApplyRefusal;

/**
 * Refuses a change that must be made on all controllers when it was sent to only one. The k0s leader applies its own
 * charts and stacks and prunes the rest, so a change on one controller is lost at the next election. If the controllers
 * cannot be listed, a controller with etcd is assumed to have peers.
 */
async function checkControllerCoordination(
  { host, state }: Pick<ApplyDependencies, "host" | "state">,
  { proposal, baseline, plan, isCoordinated = false, isRollingStep = false, rotate = {} }: Omit<PlannedApply, "answer">,
): Promise<CoordinationCheck> {
  const isUncoordinatedContentChange =
    !isCoordinated && changesClusterContent(plan.diff.fields, state.handover.done()?.stack);
  const isVrrpPasswordChange =
    !("ha.authPass" in rotate) && plan.newSecrets?.some(({ field }) => field.startsWith("ha.")) === true;
  const isMultiNode = isCoordinated || isRollingStep;
  if (!canHaveMultipleControllers(proposal) || !(isMultiNode || isUncoordinatedContentChange || isVrrpPasswordChange))
    return { kind: "several" };
  const found = await readControlPlaneMembers(host, hostnameAndEtcdAddressOf(baseline));
  if (!(isUncoordinatedContentChange || isVrrpPasswordChange) || (found.ok && found.value.members.length < 2)) {
    return { kind: "several", ...(found.ok && isMultiNode ? { controlPlane: found.value } : {}) };
  }
  const situation = found.ok
    ? `this node is one of several controllers (${found.value.members.join(", ")})`
    : `this node may be one of several controllers (failed to list them: ${found.error.message})`;
  if (isVrrpPasswordChange) {
    const error = `${situation}; if its VRRP password differed from theirs, two controllers would hold the virtual IP at once: set it on all of them with \`cctl cluster vrrp-password N1 N2 N3 --file FILE\``;
    return applyRefusal(409, "coordinated", error);
  }
  const error = `${situation}; the k0s leader applies its own add-ons and manifests, so a change on only one controller is lost at the next leader election; apply it to all of them with \`cctl apply N1 N2 N3 --file FILE\``;
  return applyRefusal(409, "coordinated", error);
}

const buildApplyResponse = (plan: ApplyPlan, proposal: Document, findings: readonly Finding[]): ApplyAnswer => ({
  status: "reconciled",
  ...(proposal.role === undefined ? {} : { role: proposal.role }),
  fields: plan.diff.fields,
  restarted: plan.restarts,
  files: plan.files.map(({ path, diff }) => ({ path, diff })),
  consequences: [...plan.consequences, ...plan.undo],
  warnings: [...findings, ...plan.warnings],
  ...(plan.kubernetesNode === undefined ? {} : { kubernetesNode: plan.kubernetesNode }),
});
