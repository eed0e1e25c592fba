/** POST /v1/config on a node in service: the gate, and what comes of a request that it lets through. */
import { parseKeptIndex } from "../../lib/bundle/index-model.ts";
import type { ApplyAnswer } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import { ANY_TIME } from "../../config/load.ts";
import { formatError } from "../../lib/core/app-error.ts";
import type { Finding } from "../../lib/core/finding.ts";
import { readControlPlane } from "../../k0s/cluster/ask.ts";
import type { ControlPlane } from "../../k0s/cluster/model.ts";
import { checkAuthority } from "../../lib/pki/authority.ts";
import { checkParts } from "../../provision/parts/change.ts";
import { readOperatorCa } from "../../provision/first-boot/read-operator-ca.ts";
import { changesContent, mayBeSeveral, ownOf } from "../cluster-content.ts";
import { nodeFingerprintKey } from "../fingerprint-key.ts";
import { objectionToPeers } from "../ha.ts";
import { findNewSecrets } from "../new-secrets.ts";
import { lintLeftBehind } from "../k0s-version.ts";
import { refuseLinks } from "../links.ts";
import { lookAtMove } from "../move/look.ts";
import { CANNOT_MOVE } from "../move/plan.ts";
import { planOnNode, withHandEdits } from "../plan-live.ts";
import { runOperation } from "../operation.ts";
import type { ApplyPlan } from "../plan.ts";
import { refusalOf } from "../refusal.ts";
import type { NewCa } from "../undo/model.ts";
import { untilItWaits } from "../waiting.ts";
import { readProposal } from "./proposal.ts";
import {
  type ApplyDependencies,
  busy,
  type Refused,
  refused,
  type ApplyOutcome,
  type ApplyRequest,
  type PlannedApply,
} from "./model.ts";
import { lintNewPeers } from "../overlay.ts";

/** One apply, from the text to the answer. A dry run and a refusal leave no trace. */
export async function serveApply(dependencies: ApplyDependencies, request: ApplyRequest): Promise<ApplyOutcome> {
  const { host, state } = dependencies;
  const baseline = state.baseline.get();
  if (baseline === undefined) {
    return refused(409, "no-baseline", "the node has no record of what it runs, so nothing can be compared with it");
  }
  // What runs is what runs: a certificate that expired since is no reason to doubt the baseline.
  const recorded = dependencies.parse(baseline.document.text, ANY_TIME);
  const running = recorded.document;
  if (running === undefined) {
    const error =
      "what the node runs was recorded from a document that is not valid for this release, so nothing can be compared with it; see problems; start the release that took it, and apply one there that is valid for both";
    return refused(503, "baseline-unreadable", error, { problems: recorded.findings });
  }
  const nowMs = host.clock.nowMs();
  const { findings, document: proposal } = readProposal(dependencies.parse, request.text, { running, nowMs });
  if (proposal === undefined) {
    return refused(400, "invalid-document", "the document is not valid, and nothing was changed; see problems", {
      problems: findings,
    });
  }
  const fingerprintKey = nodeFingerprintKey(state.meta, host.random);
  const secrets = await findNewSecrets(host, { ...request, running, proposal, baseline, fingerprintKey });
  if (!secrets.ok) return refused(400, secrets.error.code, `nothing was changed: ${formatError(secrets.error)}`);
  const looked = request.move && (await lookAtMove(host, baseline, { running, proposal, ...request.move }));
  if (looked?.ok === false) {
    const { code } = looked.error;
    return refused(code === CANNOT_MOVE ? 409 : 503, code, `nothing was changed: ${formatError(looked.error)}`);
  }
  const move = looked?.value;
  const gated = await planOnNode(dependencies, baseline, {
    running,
    proposal,
    newSecrets: secrets.value.taken,
    ...(move === undefined ? {} : { move }),
    ownPatch: request.ownPatch,
    isConfirmed: request.confirmWithinMs !== undefined,
  });
  const handedOver = state.handover.done()?.stack;
  const index = () => parseKeptIndex(state.meta.get("index"));
  const no = refusalOf(gated, { ...request, index, ...(handedOver === undefined ? {} : { handedOver }) });
  if (no !== undefined) return no;
  if (request.move !== undefined && move === undefined && gated.diff.result !== "unchanged") {
    const error = `with this document the node keeps ${baseline.addresses.nodeIp}: give it with \`cctl apply\`, or name another of its addresses with --address; nothing was changed`;
    return refused(409, CANNOT_MOVE, error);
  }
  const noLinks = await refuseLinks(host, running, proposal, move?.addresses ?? baseline.addresses);
  if (noLinks !== undefined) return noLinks;
  const problems = await lintNewPeers(host, running, proposal, request.isDryRun);
  if (problems.length > 0) {
    return refused(
      400,
      "invalid-document",
      "these peers would cut the node off, and nothing was changed; see problems",
      { problems },
    );
  }
  const objection = objectionToPeers(running, proposal, baseline.addresses);
  if (objection !== undefined) return refused(409, "ha-peers", `${objection}; nothing was changed`);
  const isCoordinated = request.isCoordinated === true;
  const several = await lookAround(dependencies, { ...request, proposal, baseline, plan: gated });
  if (several.kind === "refused") return several;
  const { controlPlane } = several;
  const plan = await withHandEdits(dependencies, gated, { baseline, text: request.text });
  const { unicastSourceIp } = baseline.addresses;
  const answer = {
    ...answerOf(plan, proposal, [
      ...findings,
      ...secrets.value.warnings,
      ...lintLeftBehind(proposal, baseline.k0sVersion),
    ]),
    ...(controlPlane === undefined ? {} : { controlPlane }),
    ...(move === undefined ? {} : { move: { to: move.to, ...(move.from === undefined ? {} : { from: move.from }) } }),
    ...(request.isInTurn === true && unicastSourceIp !== undefined ? { unicastSourceIp } : {}),
  };
  if (request.isDryRun && plan.diff.result !== "unchanged") {
    const fits = await checkParts(
      host,
      plan.files.flatMap(({ action, file }) => (action === "write" ? [file] : [])),
    );
    if (!fits.ok) return refused(400, fits.error.code, `nothing was changed: ${formatError(fits.error)}`);
    return { kind: "answer", answer: { ...answer, status: "planned" } };
  }
  if (plan.diff.result === "unchanged") {
    // While an apply awaits confirmation, the baseline is not what the node runs.
    const open = request.isDryRun ? undefined : state.operations.running();
    if (open?.phase === "awaiting-confirmation") return busy(open);
    return { kind: "answer", answer: { ...answer, status: "unchanged" } };
  }
  const newCa = await readNewCa(dependencies, proposal, plan);
  if ("kind" in newCa) return newCa;
  const planned: PlannedApply = { ...request, baseline, proposal, plan, answer, ...newCa };
  if (request.confirmWithinMs !== undefined) {
    const waiting = { ...answer, status: "awaiting-confirmation" } as const;
    return untilItWaits(state, { answer: waiting, run: (holding) => runOperation(dependencies, planned, holding) });
  }
  if (!isCoordinated) return runOperation(dependencies, planned);
  return untilItWaits(state, {
    answer: { ...answer, status: "written" },
    run: async (holding) => withLeader(dependencies, await runOperation(dependencies, planned, holding)),
  });
}

/** Who leads may have changed since it was planned. */
async function withLeader({ host, state }: ApplyDependencies, outcome: ApplyOutcome): Promise<ApplyOutcome> {
  if (outcome.kind === "refused") return outcome;
  const { controlPlane: _old, ...answer } = outcome.answer;
  const baseline = state.baseline.get();
  const now = baseline === undefined ? undefined : await readControlPlane(host, ownOf(baseline));
  return { kind: "answer", answer: { ...answer, ...(now?.ok === true ? { controlPlane: now.value } : {}) } };
}

/** The CA that the node would obey; nothing where it is the one that it obeys already. */
async function readNewCa(
  { host, state }: ApplyDependencies,
  proposal: Document,
  { diff }: ApplyPlan,
): Promise<{ readonly newCa?: NewCa } | Refused> {
  if (!diff.fields.some(({ path }) => path.startsWith("api.operatorCA"))) return {};
  const pem = await readOperatorCa(host, proposal);
  if (!pem.ok) return refused(503, pem.error.code, `nothing was changed: ${formatError(pem.error)}`);
  if (pem.value === undefined) return {};
  const checked = checkAuthority(pem.value, host.clock.nowMs());
  if (!checked.ok) return refused(400, checked.error.code, `nothing was changed: ${formatError(checked.error)}`);
  const claim = state.claim.get();
  if (claim === undefined) {
    const error =
      "nobody has claimed this node, and a document can't do that once it is in service; nothing was changed";
    return refused(409, "unclaimed", error);
  }
  const { pem: operatorCA, fingerprint } = checked.value;
  return fingerprint === claim.fingerprint ? {} : { newCa: { operatorCA, fingerprint } };
}

type Around = { readonly kind: "several"; readonly controlPlane?: ControlPlane } | Refused;

/**
 * k0s's leader applies its own charts and stacks and prunes the rest, so that what one controller alone is given goes
 * away at the next election. Where k0s can't say who else there is, a controller with etcd counts as one of several.
 */
async function lookAround(
  { host, state }: Pick<ApplyDependencies, "host" | "state">,
  { proposal, baseline, plan, isCoordinated = false, isInTurn = false, rotate = {} }: Omit<PlannedApply, "answer">,
): Promise<Around> {
  const isContent = !isCoordinated && changesContent(plan.diff.fields, state.handover.done()?.stack);
  const isPassword =
    !("ha.authPass" in rotate) && plan.newSecrets?.some(({ field }) => field.startsWith("ha.")) === true;
  const isTogether = isCoordinated || isInTurn;
  if (!mayBeSeveral(proposal) || !(isTogether || isContent || isPassword)) return { kind: "several" };
  const found = await readControlPlane(host, ownOf(baseline));
  if (!(isContent || isPassword) || (found.ok && found.value.members.length < 2)) {
    return { kind: "several", ...(found.ok && isTogether ? { controlPlane: found.value } : {}) };
  }
  const who = found.ok
    ? `this is one of the controllers ${found.value.members.join(", ")}`
    : `this may be one of several controllers (it can't be asked: ${found.error.message})`;
  if (isPassword) {
    const error = `${who}, and with another VRRP password than the others it would hold the shared address beside them: give it to all of them with \`cctl cluster password N1 N2 N3 --file FILE\``;
    return refused(409, "coordinated", error);
  }
  const error = `${who}, and k0s's leader applies its own add-ons and manifests: a change on one alone is undone at the next election; give it to all of them with \`cctl apply N1 N2 N3 --file FILE\``;
  return refused(409, "coordinated", error);
}

const answerOf = (plan: ApplyPlan, proposal: Document, findings: readonly Finding[]): ApplyAnswer => ({
  status: "reconciled",
  ...(proposal.role === undefined ? {} : { role: proposal.role }),
  fields: plan.diff.fields,
  restarted: plan.restarts,
  files: plan.files.map(({ path, diff }) => ({ path, diff })),
  consequences: [...plan.consequences, ...plan.undo],
  warnings: [...findings, ...plan.warnings],
});
