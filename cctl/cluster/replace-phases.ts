/** Executes the phases of `cctl cluster replace`: the old node is removed, and the new one joins. */
import type { ApplyAnswer, NodeAnswer } from "../../api/wire.ts";
import { type AppError, appError, hasErrorCode } from "../../lib/core/app-error.ts";
import { type Result, err } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import { sendFirstDocument } from "../actions/first-document.ts";
import { sendRecoveryKeyIfNeeded } from "../actions/recovery-key.ts";
import type { SecretsByName } from "../actions/secrets.ts";
import { executePhases, firstFailureToResult, withChangeRecord } from "../engine/execute.ts";
import { forEachNode } from "../engine/for-each-node.ts";
import { type MemberNode, removeMember } from "../engine/members.ts";
import { type LiveNode, type Phase, type RunNode, formatLabels } from "../engine/model.ts";
import { createProgressReporter } from "../engine/progress.ts";
import { type Run, createRun } from "../engine/run.ts";
import { stripNodeNameFromError } from "../store/pins.ts";
import { type JoinRole, createJoinToken } from "./join-tokens.ts";
import { followFirstBoot } from "./join.ts";
import { passOnRevocations } from "./pass-on-revocations.ts";
import { backUpControllers } from "./backup-phase.ts";

export interface NewNodePlan {
  readonly role: JoinRole;
  readonly status: NodeAnswer;
  readonly plan: ApplyAnswer;
}

interface JoiningNode extends LiveNode, NewNodePlan {
  /** The node's document. */
  readonly text: string;
  readonly secrets: SecretsByName;
  /** The name of the secret from which the document reads its join token. */
  readonly tokenName: string;
  readonly headers: Readonly<Record<string, string>>;
}

interface NodesPhase<Kind extends string, N extends RunNode> extends Phase {
  readonly kind: Kind;
  readonly nodes: readonly N[];
}

export type ReplacePhase =
  | NodesPhase<"send-revocations", JoiningNode>
  | NodesPhase<"send-recovery-key", JoiningNode>
  | NodesPhase<"remove", MemberNode>
  | NodesPhase<"backup", LiveNode>
  | NodesPhase<"join", JoiningNode>;

export async function executeReplacement(
  context: CctlContext,
  controllers: readonly LiveNode[],
  phases: readonly ReplacePhase[],
): Promise<Result<void, AppError>> {
  const { io, output } = context;
  const labels = phases.flatMap(({ nodes }): readonly string[] => nodes.map(({ label }) => label));
  // Progress follows the plan on standard output, unless that is reserved for JSON or YAML.
  const report = createProgressReporter(context, labels, output === "text" ? io.out : io.err);
  const run = createRun(context, controllers, { report });
  const onEach = async <N extends RunNode>(
    nodes: readonly N[],
    work: (run: Run, node: N) => Promise<Result<unknown, AppError>>,
  ): Promise<Result<void, AppError>> =>
    firstFailureToResult(await forEachNode(run, nodes, { work: (node) => work(run, node) }));

  const removed = phases.find(({ kind }) => kind === "remove")?.nodes ?? [];
  const prefix = removed.length === 0 ? "" : `${formatLabels(removed)} was removed from the cluster, but `;
  const result = await executePhases(run, phases, {
    "send-revocations": (_run, { nodes }) => passOnRevocations(run, nodes),
    "send-recovery-key": (_run, { nodes }) => onEach(nodes, sendRecoveryKey),
    remove: (_run, { nodes }) => onEach(nodes, removeMember),
    backup: backUpControllers,
    async join(_run, { nodes }) {
      const joined = await onEach(nodes, joinNewNode);
      if (joined.ok) return joined;
      const label = formatLabels(nodes);
      const cause = stripNodeNameFromError(label, joined.error);
      return err(
        appError(cause.code, `${prefix}${label} is not in service`, {
          cause,
          hint: "run the same command again to resume",
        }),
      );
    },
  });
  return result.ok ? result : err(withChangeRecord(result.error, run.changes));
}

async function sendRecoveryKey({ context, changes }: Run, node: JoiningNode): Promise<Result<unknown, AppError>> {
  const sent = await sendRecoveryKeyIfNeeded(context, node.client, node.text);
  if (sent.ok && sent.value !== undefined) changes.set(node, "recovery key", "set");
  return sent;
}

async function joinNewNode(
  { context, controllers, changes, report }: Run,
  node: JoiningNode,
): Promise<Result<unknown, AppError>> {
  const { label, client, text, secrets, tokenName, role, plan } = node;
  report(label, "sending its document and a join token");
  const issuers = controllers.map((controller) => controller.client);
  const token = await createJoinToken(context, issuers, role);
  if (!token.ok) return token;
  const body = { document: text, secrets: { ...secrets, [tokenName]: token.value } };
  const sent = await sendFirstDocument(client, body, plan, node.headers);
  if (!sent.ok) {
    if (hasErrorCode(sent.error, "unreachable", "interrupted")) changes.set(node, "document", "may have arrived");
    return sent;
  }
  changes.set(node, "document", "sent");
  return followFirstBoot(context, client, { report: (activity) => report(label, activity) });
}
