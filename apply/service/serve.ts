/** Handles POST /v1/config on a bootstrapped node: checks the request and runs the apply if it is accepted. */
import { parseCachedReleaseIndex } from "../../lib/bundle/index-model.ts";
import type { ApplyAnswer } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../../config/load.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Finding } from "../../lib/core/finding.ts";
import { readControlPlaneMembers } from "../../k0s/cluster/query.ts";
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
import { rememberSecretContent } from "../former-secrets.ts";
import { resolveSecretContent } from "../secret-content.ts";
import { checkLinkChanges } from "../links.ts";
import { checkVolumesChange } from "../volumes.ts";
import { prepareMove } from "../move/prepare.ts";
import { PLAIN_MODE, type PreparedMode } from "../mode.ts";
import { ADDRESS_MOVE_REFUSED_CODE } from "../move/plan.ts";
import { addLeaseRemovalToPlan } from "../console-lease.ts";
import { planApplyFromNodeState, addHandEditsToPlan, addNextRunsToPlan } from "../plan-live.ts";
import { runApplyOperation, runNodeUpdateOperation } from "../operation.ts";
import type { ApplyPlan } from "../plan.ts";
import { addPruningToPlan, lintIdlePrunes } from "../prune/check.ts";
import { findApplyRefusal } from "../refusal.ts";
import { withoutRevokedSshKeys } from "../revoked-ssh-keys.ts";
import { checkTunnelChanges, TUNNEL_REFUSED_CODE } from "../tunnel/check.ts";
import { prepareTunnels } from "../tunnel/plan.ts";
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
  type ParsedApply,
  type PlannedApply,
  refusalFromError,
} from "./model.ts";
import { lintNewOverlayPeers } from "../overlay.ts";
import { checkNewChartFilesPresent } from "../chart-files.ts";
import { planSecretEncryptionChange } from "../secret-encryption.ts";
import { secretNameFromPath } from "../../config/secrets/secret-files.ts";
import { recordSecretValues } from "../../provision/machine/secret-history.ts";
import { describeEndOfRollback, listInheritedSettings } from "../inherited.ts";

/** Handles one apply request, from the document's text to the response. A dry run or a refusal leaves no trace. */
export async function handleApplyRequest(
  dependencies: ApplyDependencies,
  request: ApplyRequest,
): Promise<ApplyOutcome> {
  const parsed = parseDocuments(dependencies, request);
  if ("kind" in parsed) return parsed;
  const planned = await planAndCheck(dependencies, parsed);
  if ("kind" in planned) return planned;
  if (planned.plan.diff.result === "unchanged") return applyUnchangedDocument(dependencies, planned);
  return request.isDryRun ? finishDryRun(dependencies, planned) : startApply(dependencies, planned);
}

function parseDocuments({ host, state, parse }: ApplyDependencies, request: ApplyRequest): ParsedApply | ApplyRefusal {
  const baseline = state.baseline.get();
  if (baseline === undefined) {
    return applyRefusal(
      409,
      "no-baseline",
      "the node has no baseline (the record of its running document) to compare the change with",
    );
  }
  // Expiry dates are ignored for the baseline: the node runs it even if a certificate has expired since.
  const recorded = parse(baseline.document.text, NOW_MS_FOR_APPLIED_DOCUMENT);
  const running = recorded.document;
  if (running === undefined) {
    const error =
      "the node's running document is invalid for this release, so the change cannot be compared with it; boot the release that accepted the document, and apply one that is valid for both releases";
    return applyRefusal(503, "baseline-unreadable", error, { problems: recorded.findings });
  }
  const nowMs = host.clock.nowMs();
  const admitted = withoutRevokedSshKeys(state, request.text);
  if (!admitted.ok) return refusalFromError(400, admitted.error);
  const { text, warnings } = admitted.value;
  const { findings, document: proposal } = parseProposedDocument(parse, text, { running, nowMs });
  if (proposal === undefined) {
    return applyRefusal(400, "invalid-document", "the document is invalid, so nothing was changed", {
      problems: findings,
    });
  }
  return { ...request, text, baseline, running, proposal, findings: [...findings, ...warnings] };
}

async function prepareMode(node: ApplyDependencies, request: ParsedApply): Promise<Result<PreparedMode, AppError>> {
  const { mode } = request;
  if (mode?.kind === "move") return prepareMove(node, request, mode);
  if (mode?.kind === "grow") return prepareGrowth(node, request, mode.endpoint);
  const generateKey = () => wireguardPrivateKeyFromBytes(node.host.random.bytes(32));
  return ok(mode?.kind === "tunnel" ? prepareTunnels(request, generateKey) : PLAIN_MODE);
}

/** Any other error of a mode means that its checks could not get their facts. */
const MODE_CONFLICTS = new Set([ADDRESS_MOVE_REFUSED_CODE, "members-silent", GROWTH_REFUSED_CODE, TUNNEL_REFUSED_CODE]);
const refuseMode = (error: AppError) => refusalFromError(MODE_CONFLICTS.has(error.code) ? 409 : 503, error);

async function planAndCheck(node: ApplyDependencies, request: ParsedApply): Promise<PlannedApply | ApplyRefusal> {
  const { host, state } = node;
  const { baseline, proposal } = request;
  const fingerprintKey = ensureFingerprintKey(state.meta, host.random);
  const secrets = await findSecretChanges(host, { ...request, fingerprintKey });
  if (!secrets.ok) return refusalFromError(400, secrets.error);
  const handedOver = state.handover.done()?.stack;
  const contents = await resolveSecretContent(host, { ...request, fingerprintKey, handedOver });
  if (!contents.ok) return refusalFromError(400, contents.error);
  const mode = await prepareMode(node, request);
  if (!mode.ok) return refuseMode(mode.error);
  const unit = await planK0sUnitEdit(host, request, mode.value.edits);
  if (!unit.ok) return refusalFromError(503, unit.error);
  const basePlan = await planApplyFromNodeState(node, baseline, {
    ...request,
    mode: mode.value,
    unit: unit.value,
    newSecrets: [...secrets.value.taken, ...contents.value.updates],
    stacks: contents.value.stacks,
    isConfirmed: request.confirmWithinMs !== undefined,
  });
  const refusal = checkPlan(node, request, basePlan) ?? (await checkLiveNode(node, request, mode.value));
  if (refusal !== undefined) return refusal;
  const coordination = await checkControllerCoordination(node, { ...request, plan: basePlan });
  if ("kind" in coordination) return coordination;
  const encryption = await planSecretEncryptionChange(node, request);
  if (!encryption.ok) return refusalFromError(409, encryption.error);
  const consequences = [...basePlan.consequences, ...encryption.value, ...describeEndOfRollback(node, request)];
  const inherited = listInheritedSettings(node, request);
  const { stacks } = contents.value;
  // Without its secret content, a stack would seem to lose objects that k0s keeps.
  const pruning = {
    prune: request.prune,
    running: { ...request.running, manifests: stacks.running },
    proposal: { ...proposal, manifests: stacks.proposal },
  };
  const prunePlan = await addPruningToPlan(host, { ...basePlan, consequences }, pruning);
  if ("kind" in prunePlan) return prunePlan;
  const leasePlan = await addLeaseRemovalToPlan(host, prunePlan, proposal);
  if (!leasePlan.ok) return refusalFromError(503, leasePlan.error);
  const filesPlan = await addHandEditsToPlan(node, await addNextRunsToPlan(node, leasePlan.value, proposal), request);
  const plan = await addKubernetesNodeToPlan(node, filesPlan, { ...request, hostname: baseline.hostname });
  const warnings = [
    ...secrets.value.warnings,
    ...contents.value.warnings,
    ...lintOutdatedK0sVersion(proposal, baseline.k0sVersion),
  ];
  const { unicastSourceIp } = baseline.addresses;
  const answer = {
    ...buildApplyResponse(plan, proposal, [
      ...request.findings,
      ...warnings,
      ...(await lintIdlePrunes(host, plan, pruning)),
    ]),
    ...(inherited.length > 0 && { inherited }),
    ...coordination,
    ...mode.value.answer,
    ...(request.isRollingStep === true && unicastSourceIp !== undefined ? { unicastSourceIp } : {}),
  };
  return { ...request, plan, answer, contents: contents.value };
}

function checkPlan({ state }: ApplyDependencies, request: ParsedApply, plan: ApplyPlan): ApplyRefusal | undefined {
  const index = () => parseCachedReleaseIndex(state.meta.get("index"));
  const refusal = findApplyRefusal(plan, { ...request, index, handedOver: state.handover.done()?.stack });
  const movesAlone = request.mode?.kind === "move" && request.mode.withCluster === undefined;
  const movesNothing = movesAlone && plan.mode.kind !== "move" && plan.diff.result !== "unchanged";
  if (refusal !== undefined || !movesNothing) return refusal;
  const error = `this document does not change the node's address ${request.baseline.addresses.nodeIp}: apply it with \`cctl apply\`, or choose another of the node's addresses with --address; nothing was changed`;
  return applyRefusal(409, ADDRESS_MOVE_REFUSED_CODE, error);
}

async function checkLiveNode({ host }: ApplyDependencies, request: ParsedApply, mode: PreparedMode) {
  const { baseline, running, proposal } = request;
  const { addresses } = mode.node ?? baseline;
  const refusal =
    (await checkLinkChanges(host, running, proposal, { ...baseline, addresses })) ??
    (await checkVolumesChange(host, running, proposal));
  if (refusal !== undefined) return refusal;
  const problems = await lintNewOverlayPeers(host, running, proposal, request.isDryRun);
  if (problems.length > 0) {
    const error = "these WireGuard peers would make the node unreachable, so nothing was changed";
    return applyRefusal(400, "invalid-document", error, { problems });
  }
  const tunnels = await checkTunnelChanges(host, mode.changes?.tunnels ?? [], request);
  if (!tunnels.ok) return refuseMode(tunnels.error);
  const peersProblem = checkUnicastPeersChange(running, proposal, addresses);
  return peersProblem === undefined ? undefined : applyRefusal(409, "ha-peers", `${peersProblem}; nothing was changed`);
}

async function applyUnchangedDocument(dependencies: ApplyDependencies, planned: PlannedApply): Promise<ApplyOutcome> {
  const { plan, answer, isDryRun } = planned;
  if (plan.updatesNode === true && planned.isCoordinated !== true && planned.mode?.kind !== "move") {
    if (isDryRun) return { kind: "answer", answer: { ...answer, status: "planned" } };
    // A rolling change expects either a change that awaits confirmation or an unchanged document.
    const status = planned.isRollingStep === true ? "unchanged" : "reconciled";
    return runNodeUpdateOperation(dependencies, { ...planned, answer: { ...answer, status } });
  }
  // While an apply awaits confirmation, the baseline is not what the node runs.
  const open = isDryRun ? undefined : dependencies.state.operations.running();
  if (open?.phase === "awaiting-confirmation") return busyApplyRefusal(open);
  return { kind: "answer", answer: { ...answer, status: "unchanged" } };
}

async function finishDryRun({ host }: ApplyDependencies, { plan, answer }: PlannedApply): Promise<ApplyOutcome> {
  const written = plan.files.flatMap(({ action, file }) => (action === "write" ? [file] : []));
  const parts = await checkConfigPartsAgainstMachine(host, written);
  return parts.ok ? { kind: "answer", answer: { ...answer, status: "planned" } } : refusalFromError(400, parts.error);
}

async function startApply(dependencies: ApplyDependencies, request: PlannedApply): Promise<ApplyOutcome> {
  const { host, state } = dependencies;
  const { running, proposal, plan, answer, isCoordinated = false } = request;
  const charts = await checkNewChartFilesPresent(host, running, proposal);
  if (!charts.ok) return refusalFromError(409, charts.error);
  const versions = [request.contents.proposal, request.contents.running];
  const remembered = await rememberSecretContent(host, dependencies.paths.stateDir, versions);
  if (!remembered.ok) return refusalFromError(503, remembered.error);
  const recorded = await recordSecretValues(host, listWrittenSecrets(plan));
  if (!recorded.ok) return refusalFromError(503, recorded.error);
  const newCa = await readNewCa(dependencies, proposal, plan);
  if ("kind" in newCa) return newCa;
  const planned = { ...request, ...newCa };
  if (request.confirmWithinMs !== undefined) {
    return runApplyUntilWaiting(state, {
      answer: { ...answer, status: "awaiting-confirmation" },
      run: (hold) => runApplyOperation(dependencies, planned, hold),
    });
  }
  if (!isCoordinated) return runApplyOperation(dependencies, planned);
  return runApplyUntilWaiting(state, {
    answer: { ...answer, status: "written" },
    run: async (hold) => withCurrentLeader(dependencies, await runApplyOperation(dependencies, planned, hold)),
  });
}

const listWrittenSecrets = ({ files }: ApplyPlan): readonly (readonly [name: string, text: string])[] =>
  files.flatMap(({ action, file }) => {
    const name = action === "write" ? secretNameFromPath(file.path) : undefined;
    return name === undefined ? [] : [[name, file.content] as const];
  });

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
  if (!pem.ok) return refusalFromError(503, pem.error);
  if (pem.value === undefined) return {};
  const checked = validateNewOperatorCa(pem.value, host.clock.nowMs());
  if (!checked.ok) return refusalFromError(400, checked.error);
  const claim = state.claim.get();
  if (claim === undefined) {
    const error =
      "this node is unclaimed, and a document cannot claim a node that is already bootstrapped; nothing was changed";
    return applyRefusal(409, "unclaimed", error);
  }
  const { pem: operatorCA, fingerprint } = checked.value;
  return fingerprint === claim.fingerprint ? {} : { newCa: { operatorCA, fingerprint } };
}

/**
 * Refuses a change that must be made on all controllers when it was sent to only one. The k0s leader applies its own
 * charts and stacks and prunes the rest, so a change on one controller is lost at the next election. If the controllers
 * cannot be listed, a controller with etcd is assumed to have peers.
 */
async function checkControllerCoordination(
  { host, state }: Pick<ApplyDependencies, "host" | "state">,
  {
    proposal,
    baseline,
    plan,
    isCoordinated = false,
    isRollingStep = false,
    rotate = {},
  }: Omit<PlannedApply, "answer" | "contents">,
): Promise<Pick<ApplyAnswer, "controlPlane"> | ApplyRefusal> {
  const isUncoordinatedContentChange =
    !isCoordinated && changesClusterContent(plan.diff.fields, state.handover.done()?.stack);
  const isVrrpPasswordChange =
    !("ha.authPass" in rotate) && plan.newSecrets?.some(({ field }) => field.startsWith("ha.")) === true;
  const isMultiNode = isCoordinated || isRollingStep;
  if (!canHaveMultipleControllers(proposal) || !(isMultiNode || isUncoordinatedContentChange || isVrrpPasswordChange))
    return {};
  const found = await readControlPlaneMembers(host, hostnameAndEtcdAddressOf(baseline));
  if (!(isUncoordinatedContentChange || isVrrpPasswordChange) || (found.ok && found.value.members.length < 2)) {
    return found.ok && isMultiNode ? { controlPlane: found.value } : {};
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
  ...(plan.endingLease === undefined ? {} : { endingLease: plan.endingLease }),
  ...(plan.kubernetesNode === undefined ? {} : { kubernetesNode: plan.kubernetesNode }),
});
