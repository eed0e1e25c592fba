/**
 * Implements `cctl cluster replace`. It removes a dead node from the cluster, creates a join token, joins the new node
 * and updates the VRRP peers.
 */
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import type { ApplyAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { formatFinding } from "../../lib/core/finding.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { isSameIpAddress } from "../../config/ip.ts";
import { isOperationFinished } from "../../api/records.ts";
import { requireUserConfirmation } from "../client/confirmation-prompt.ts";
import { printJsonOrYaml } from "../client/print-response.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type NodeClient, createNodeClient } from "../client/client.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { type DocumentFile, readValidatedDocument } from "../cli/document-file.ts";
import { createProgressLine, followOperation, listOperations, waitForNewBootstrap } from "../client/follow.ts";
import { sendFirstDocument } from "../client/first-document.ts";
import { describeMachineRemoval } from "../../k0s/cluster/members.ts";
import { sendRecoveryKeyIfNeeded } from "../client/recovery-key.ts";
import { stripNodeNameFromError } from "../store/pins.ts";
import { escapeControlChars } from "../output/printable.ts";
import { readSecretFlags, secretFlagSpec, type SecretsByName } from "../client/secrets.ts";
import { checkControllersOfOneCluster } from "./controllers.ts";
import { type JoinRole, createJoinToken } from "./join-tokens.ts";
import { followFirstBoot } from "./join.ts";
import { formatFirstBootPlan } from "../output/first-boot.ts";
import { loadClusterControllers } from "./restarts.ts";
import { createFileFlagSpec, rollOutUnicastPeers } from "./controller-settings.ts";
import { type ConfigRolloutNode, loadRolloutNodes, CONFIG_ROLLOUT_FLAGS } from "./rollout.ts";
import { reconnectTimeoutMs } from "../client/read-stream.ts";

export const clusterReplaceCommand: CctlCommand = {
  words: ["cluster", "replace"],
  operands: "OLD NEW",
  summary: "Replace the dead node named OLD with the claimed node NEW",
  example: "cctl cluster replace c2 10.0.0.15 -f c4.yaml --via c1",
  flags: [
    createFileFlagSpec("Read NEW's document from this file (must set join.tokenFrom)"),
    {
      name: "via",
      value: "ADDR",
      help: "Use this running controller; with unicast peers, repeat for each one",
      isRepeatable: true,
    },
    secretFlagSpec,
    ...CONFIG_ROLLOUT_FLAGS,
  ],
  run: replaceNode,
};

interface NewNodePlan {
  readonly role: JoinRole;
  /** False for a node of an older release, which shows its first boot only as an operation. */
  readonly reportsSetup: boolean;
  readonly plan: ApplyAnswer;
}

interface Replacement extends NewNodePlan {
  readonly old: string;
  readonly client: NodeClient;
  readonly via: ConfigRolloutNode;
  readonly document: DocumentFile;
  readonly secrets: SecretsByName;
  /** The name of the secret from which the document reads its join token. */
  readonly tokenName: string;
  readonly issuers: readonly NodeClient[];
  readonly hasPeers: boolean;
  /** The plan's steps as text for the operator. */
  readonly steps: readonly string[];
}

async function replaceNode(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const planned = await planReplacement(context, args);
  if (!planned.ok) return planned;
  const { old, client, steps, hasPeers } = planned.value;
  const { firstBoot } = planned.value.plan;
  const isDryRun = args.flags.has("dry-run");
  const disks =
    firstBoot === undefined || firstBoot.disks.length === 0 ? [] : formatFirstBootPlan(firstBoot, context.paint);
  const text = `plan\n${[...steps.map((step) => escapeControlChars(step)), ...disks].map((line) => `  ${line}\n`).join("")}`;
  if (context.output === "text") context.io.out(text);
  else if (!isDryRun && !context.hasYesFlag) context.io.err(text);
  if (!isDryRun) {
    const agreed = await requireUserConfirmation(
      context,
      `Replace ${old} with ${client.label} (${old} must never start again with its current data)`,
    );
    const joined = agreed.ok ? await removeOldAndJoinNew(context, planned.value) : agreed;
    if (!joined.ok) return joined;
    if (context.output === "text") context.io.out(`${client.label} is in service\n`);
    if (hasPeers) return updateUnicastPeers(context, args);
  }
  if (context.output !== "text") printJsonOrYaml(context, { steps, status: isDryRun ? "planned" : "replaced" });
  return ok(cctlExitCodes.done);
}

/** Runs every check that could refuse the replacement, before the old node is removed. */
async function planReplacement(context: CctlContext, args: ParsedArguments): Promise<Result<Replacement, AppError>> {
  const [old = "", next = ""] = args.positionals;
  const [file, addresses] = [args.flags.get("file"), args.repeated?.get("via") ?? []];
  if (file === undefined || addresses.length === 0) return fail("usage", "replace requires --file FILE and --via ADDR");
  const document = await readValidatedDocument(context, file, "new node");
  if (!document.ok) return document;
  const tokenName = document.value.secretFiles.find(({ field }) => field.startsWith("join.token"))?.name;
  if (tokenName === undefined) {
    return fail("document", `${file} does not specify a file for the join token; nothing was sent`, {
      hint: "join: { tokenFrom: { file: /etc/corium/secrets/join-token } }",
    });
  }
  const secrets = await readSecretFlags(context, args, document.value);
  if (!secrets.ok) return secrets;
  const members = await loadRolloutNodes(context, addresses);
  if (!members.ok) return members;
  const roles = checkControllersOfOneCluster(members.value, document.value.cluster);
  if (!roles.ok) return roles;
  const [via] = members.value;
  if (via === undefined) throw new Error("no controller was loaded for --via");
  const client = await createNodeClient(context, next);
  if (!client.ok) return client;
  const newNode = await checkNewNode(client.value, document.value, tokenName, secrets.value);
  if (!newNode.ok) return newNode;
  const { role } = newNode.value;
  const removalPlan = await via.client.post("/v1/lifecycle/remove-node?dryRun=true", { node: old });
  if (!removalPlan.ok) return removalPlan;
  const { isMember, hasNode, controllers, silent = [] } = removalPlan.value.json;
  if ((isMember || hasNode) && isMember !== (role === "controller")) {
    return fail("other-role", `${old} was a ${isMember ? "controller" : "worker"}, but ${file} describes a ${role}`);
  }
  if (silent.length > 0) {
    return fail(
      "members-silent",
      `etcd accepts no new member while ${escapeControlChars(silent.join(", "))} is also down; nothing was changed`,
      {
        hint: `bring the other controllers back first; if one is permanently lost, ${describeMachineRemoval("NAME")}`,
      },
    );
  }
  const hasPeers = role === "controller" && via.document.ha.unicastPeers.length > 0;
  if (hasPeers && members.value.length !== controllers.length) {
    return fail(
      "not-all",
      `the unicast peers must be updated on all controllers; pass --via for each of ${controllers.join(", ")}`,
    );
  }
  if (
    hasPeers &&
    parseDocument(document.value.text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT }).document?.ha.unicastPeers.length === 0
  ) {
    return fail("no-peers", `the controllers use unicast VRRP, but ${file} lists none of them in ha.unicastPeers`, {
      hint: "list them now: a node that joins without peers cannot get them later, and would hold the virtual IP at the same time as another controller",
    });
  }
  const steps = [
    ...(hasNode ? [`delete the Kubernetes Node ${old}; its pods are recreated on other nodes`] : []),
    ...(isMember ? [`remove ${old} from etcd (cannot be undone)`] : []),
    ...(hasNode || isMember ? [] : [`${old} was not found in the cluster, so there is nothing to remove`]),
    `send ${client.value.label} its document and a join token; it joins as a ${role}`,
    ...(hasPeers ? ["update the unicast peers on all controllers (a separate plan follows)"] : []),
  ];
  const common = { old, via, issuers: members.value.map((member) => member.client), tokenName, hasPeers, steps };
  return ok({ ...common, client: client.value, document: document.value, secrets: secrets.value, ...newNode.value });
}

/** Checks that the new node is ready to join, and that its first boot would accept the document. */
async function checkNewNode(
  client: NodeClient,
  { text }: DocumentFile,
  tokenName: string,
  secrets: SecretsByName,
): Promise<Result<NewNodePlan, AppError>> {
  const status = await client.get("/v1/node");
  if (!status.ok) return status;
  const { bootstrapped, phase, setup } = status.value.json;
  if (bootstrapped || phase === "live") {
    return fail("not-new", `${client.label} is ${bootstrapped ? "already in service" : "not installed yet"}`, {
      hint: "the new node must be installed and claimed, and must not have joined a cluster; if only the unicast peers remain to be updated, run `cctl cluster vrrp-peers`",
    });
  }
  const planned = await client.post("/v1/config?dryRun=true", { document: text, ...(setup && { secrets }) });
  if (!planned.ok) return planned;
  const plan = planned.value.json;
  const { role, missingSecrets = [], firstBoot } = plan;
  const missing = missingSecrets.filter((name) => name !== tokenName && !Object.hasOwn(secrets, name));
  if (missing.length === 0 && firstBoot !== undefined && firstBoot.problems.length > 0) {
    return fail("refused", `the first boot of ${client.label} would refuse the document; nothing was changed`, {
      details: firstBoot.problems.flatMap((finding) => formatFinding(finding).split("\n")),
    });
  }
  if (missing.length === 0)
    return ok({ role: role === "worker" ? "worker" : "controller", reportsSetup: setup !== undefined, plan });
  return fail("secret", `${client.label} is missing these secrets: ${missing.join(", ")}`, {
    hint: "pass each one with --secret NAME=FILE",
  });
}

async function removeOldAndJoinNew(context: CctlContext, replacement: Replacement): Promise<Result<unknown, AppError>> {
  const { old, client, via, document, secrets, tokenName, role, issuers, reportsSetup } = replacement;
  const keySent = await sendRecoveryKeyIfNeeded(context, client, document.text);
  if (!keySent.ok) return keySent;
  const removed = await via.client.post("/v1/lifecycle/remove-node", { node: old });
  if (!removed.ok) return removed;
  const partialFailure = (cause: AppError): Result<never, AppError> =>
    fail(cause.code, `${old} was removed from the cluster, but ${client.label} is not in service`, {
      cause: stripNodeNameFromError(client.label, cause),
      hint: "run the same command again to resume",
    });
  const [token, before] = [await createJoinToken(context, issuers, role), await listOperations(client)];
  if (!token.ok) return partialFailure(token.error);
  if (!before.ok) return partialFailure(before.error);
  const body = { document: document.text, secrets: { ...secrets, [tokenName]: token.value } };
  const applied = await sendFirstDocument(client, body, replacement.plan);
  const finishedIds = before.value.filter(({ phase }) => isOperationFinished(phase)).map(({ id }) => id);
  if (!applied.ok) return partialFailure(applied.error);
  const show = createProgressLine(context);
  const joined = reportsSetup
    ? await followFirstBoot(context, client, { report: show })
    : await followBootstrap(context, client, finishedIds);
  show(undefined);
  return joined.ok ? joined : partialFailure(joined.error);
}

/**
 * Follows the bootstrap operation of a node of an older release. `finishedIds` are the operations that had finished
 * before the node got its document.
 */
async function followBootstrap(
  context: CctlContext,
  client: NodeClient,
  finishedIds: readonly string[],
): Promise<Result<unknown, AppError>> {
  const id = await waitForNewBootstrap(context, client, finishedIds, reconnectTimeoutMs);
  if (id !== undefined) return followOperation(context, client, id);
  return fail("no-bootstrap", "timed out or was interrupted while waiting for the node's bootstrap to start", {
    hint: `cctl status ${client.name}`,
  });
}

/**
 * Updates the controllers' unicast peers. This runs after the join, because with three controllers running again each
 * restart keeps quorum.
 */
async function updateUnicastPeers(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const members = await loadClusterControllers(context, [
    ...(args.repeated?.get("via") ?? []),
    args.positionals[1] ?? "",
  ]);
  const all = members.ok ? members.value : [];
  const add = all.flatMap(({ unicastSourceIp }) => unicastSourceIp ?? []);
  const listed = all.flatMap(({ document }) => document.ha.unicastPeers);
  const remove = listed.filter((peer) => !add.some((own) => isSameIpAddress(own, peer)));
  const result = members.ok ? await rollOutUnicastPeers(context, args, all, { add, remove }) : members;
  if (result.ok) return result;
  return fail(
    result.error.code,
    "the new controller is in service, but the other controllers do not have it as a unicast peer",
    {
      cause: result.error,
      hint: "add its address and remove the old one with `cctl cluster vrrp-peers`; until then, two controllers may hold the virtual IP",
    },
  );
}
