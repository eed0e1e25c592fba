/**
 * Implements `cctl cluster replace`. It removes a dead node from the cluster, creates a join token, joins the new node
 * and updates the VRRP peers.
 */
import { isClusterFile } from "../../config/cluster/detect.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { formatFinding } from "../../lib/core/finding.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { shellQuote } from "../../lib/core/shell-quote.ts";
import { isSameIpAddress } from "../../config/values/ip.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type NodeClient, createNodeClient } from "../client/client.ts";
import type { CctlCommand, CctlContext } from "../cli/context.ts";
import { type DocumentFile, readValidatedDocument } from "../cli/document-file.ts";
import { describeMachineRemoval } from "../../k0s/cluster/members.ts";
import { readUserText } from "../store/user-text.ts";
import { escapeControlChars } from "../output/printable.ts";
import { readSecretFlagsAndCharts, secretFlagSpec, type SecretsByName } from "../actions/secrets.ts";
import { requireRecordedTogether } from "../nodes/same-cluster.ts";
import { checkControllersOfOneCluster } from "./controllers.ts";
import { type NewNodePlan, type ReplacePhase, executeReplacement } from "./replace-phases.ts";
import { formatFirstBootPlan } from "../output/first-boot.ts";
import { loadClusterControllers } from "./restarts.ts";
import { createFileFlagSpec, rollOutUnicastPeers } from "./controller-settings.ts";
import { type ConfigRolloutNode, CONFIG_ROLLOUT_FLAGS, readRolloutNode } from "./rollout.ts";
import { loadNodes } from "../engine/load.ts";
import { printProgress } from "../engine/progress.ts";
import { runChange } from "../shell/change.ts";
import { countMinorSteps } from "../../lib/bundle/k0s-change.ts";
import { JOIN_KUBERNETES_FLAG, readK0sConsent, toK0sConsentHeader } from "../cli/k0s-consent.ts";
import { formatK0sChange, formatWorkerK0s } from "../output/k0s-change.ts";
import { KUBERNETES_UPGRADE_NOTE, checkJoinVersion } from "./join-version.ts";
import { ACCEPT_EARLIER_VALUES } from "../../diff/proposal.ts";
import { keepRecipientsOf } from "../actions/recipients.ts";

export const clusterReplaceCommand: CctlCommand = {
  words: ["cluster", "replace"],
  operands: "OLD NEW",
  summary: "Replace dead node OLD with claimed node NEW (without a cluster file)",
  advice: [
    "If a cluster file manages the cluster, put the new machine in the file instead,",
    "and run `cctl cluster apply -f FILE --replace NAME`.",
  ],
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
    JOIN_KUBERNETES_FLAG,
    ...CONFIG_ROLLOUT_FLAGS,
  ],
  run: replaceNode,
};

interface Replacement {
  readonly old: string;
  readonly client: NodeClient;
  readonly controllers: readonly ConfigRolloutNode[];
  readonly firstBoot: NewNodePlan["plan"]["firstBoot"];
  readonly phases: readonly ReplacePhase[];
  readonly hasPeers: boolean;
  /** The plan's lines about the new node's k0s version. */
  readonly k0sLines: readonly string[];
}

async function replaceNode(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const planned = await planReplacement(context, args);
  if (!planned.ok) return planned;
  const { old, client, controllers, firstBoot, phases, hasPeers, k0sLines } = planned.value;
  const steps = [
    ...phases.flatMap((phase) => phase.steps),
    ...(hasPeers ? ["update the unicast peers on all controllers (a separate plan follows)"] : []),
  ];
  const usesDisks = firstBoot !== undefined && (firstBoot.disks.length > 0 || firstBoot.dataLocations !== undefined);
  const disks = usesDisks ? formatFirstBootPlan(firstBoot, context.paint) : [];
  const text = `plan\n${[...steps.map((step) => escapeControlChars(step)), ...k0sLines, ...disks].map((line) => `  ${line}\n`).join("")}`;
  return runChange(context, args, {
    text,
    data: { steps, status: "planned" },
    question: `Replace ${old} with ${client.label} (${old} must never start again with its current data)`,
    async execute() {
      const joined = await executeReplacement(context, controllers, phases);
      if (!joined.ok) return joined;
      printProgress(context, `${client.label} is in service`);
      if (!hasPeers) return ok({ text: "", data: { steps, status: "replaced" } });
      const updated = await updateUnicastPeers(context, args);
      return updated.ok ? ok({ text: "" }) : updated;
    },
  });
}

/** The old node's document is lost with it, so any of the new one's values may have run before. */
const SUCCESSOR_HEADERS = ACCEPT_EARLIER_VALUES;

/** Runs every check that could refuse the replacement, before the old node is removed. */
async function planReplacement(context: CctlContext, args: ParsedArguments): Promise<Result<Replacement, AppError>> {
  const [old = "", next = ""] = args.positionals;
  const [file, addresses] = [args.flags.get("file"), args.repeated?.get("via") ?? []];
  const text = file === undefined || file === "-" ? undefined : await readUserText(context.files, file);
  if (file !== undefined && text?.ok === true && isClusterFile(text.value)) {
    const command = `cctl cluster apply -f ${shellQuote(file)} --replace ${shellQuote(old)}`;
    const message = `${file} is a cluster file, but cluster replace needs the document of one node; nothing was sent`;
    return fail(addresses.length === 0 ? "usage" : "document", message, {
      details: [`if the file no longer lists ${old}, pass --remove in place of --replace`],
      hint: command,
    });
  }
  if (file === undefined || addresses.length === 0) return fail("usage", "replace requires --file FILE and --via ADDR");
  const document = await readValidatedDocument(context, file, "successor");
  if (!document.ok) return document;
  const tokenName = document.value.secretFiles.find(({ field }) => field.startsWith("join.token"))?.name;
  if (tokenName === undefined) {
    return fail("document", `${file} does not specify a file for the join token; nothing was sent`, {
      hint: "join: { tokenFrom: { file: /etc/corium/secrets/join-token } }",
    });
  }
  const secrets = await readSecretFlagsAndCharts(context, args, document.value);
  if (!secrets.ok) return secrets;
  const members = await loadNodes(context, addresses, readRolloutNode);
  if (!members.ok) return members;
  const roles = checkControllersOfOneCluster(members.value.nodes, document.value.cluster);
  const together = roles.ok ? await requireRecordedTogether(context, members.value.nodes) : roles;
  if (!together.ok) return together;
  const [via] = members.value.nodes;
  if (via === undefined) throw new Error("no controller was loaded for --via");
  const completed = keepRecipientsOf(via.text, document.value.text);
  if (!completed.ok) return completed;
  const client = await createNodeClient(context, next);
  if (!client.ok) return client;
  const newNode = await checkNewNode(
    client.value,
    { ...document.value, text: completed.value },
    tokenName,
    secrets.value,
  );
  if (!newNode.ok) return newNode;
  const { role } = newNode.value;
  const consent = readK0sConsent(args);
  const k0s = checkJoinVersion({
    ...newNode.value,
    controllers: members.value.nodes,
    hasConsent: consent !== undefined,
    consentHint: "pass --kubernetes to confirm",
  });
  if (!k0s.ok)
    return fail(k0s.error.code, `${client.value.label} cannot join; nothing was changed`, { cause: k0s.error });
  const isUpgrade = role === "controller" && typeof k0s.value === "object" && countMinorSteps(k0s.value) > 0;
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
  if (hasPeers && members.value.nodes.length !== controllers.length) {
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
  const isKnown = hasNode || isMember;
  const { label } = client.value;
  const joining = {
    ...newNode.value,
    label,
    client: client.value,
    text: completed.value,
    secrets: secrets.value,
    tokenName,
    headers: { ...toK0sConsentHeader(consent), ...SUCCESSOR_HEADERS },
  };
  const phases: readonly ReplacePhase[] = [
    // These go first, so that the old node stays in the cluster if the new one refuses them.
    { kind: "send-revocations", nodes: [joining], stops: [], steps: [] },
    { kind: "send-recovery-key", nodes: [joining], stops: [], steps: [] },
    {
      kind: "remove",
      stops: [],
      nodes: isKnown ? [{ name: old, label: old }] : [],
      steps: [
        ...(hasNode ? [`delete the Kubernetes Node ${old}; its pods are recreated on other nodes`] : []),
        ...(isMember ? [`remove ${old} from etcd (cannot be undone)`] : []),
        ...(isKnown ? [] : [`${old} was not found in the cluster, so there is nothing to remove`]),
      ],
    },
    {
      kind: "backup",
      stops: [],
      nodes: isUpgrade ? [via] : [],
      steps: isUpgrade ? [`back up ${via.label} to the current directory`] : [],
    },
    {
      kind: "join",
      stops: [],
      nodes: [joining],
      steps: [`send ${label} its document and a join token; it joins as a ${role}`],
    },
  ];
  const { firstBoot } = newNode.value.plan;
  const k0sLines = [
    ...(role === "worker" ? formatWorkerK0s : formatK0sChange)(k0s.value),
    ...(isUpgrade ? [KUBERNETES_UPGRADE_NOTE] : []),
  ];
  return ok({ old, client: client.value, controllers: members.value.nodes, firstBoot, phases, hasPeers, k0sLines });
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
  const planned = await client.post(
    "/v1/config?dryRun=true",
    { document: text, ...(setup && { secrets }) },
    SUCCESSOR_HEADERS,
  );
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
    return ok({ role: role === "worker" ? "worker" : "controller", status: status.value.json, plan });
  return fail("secret", `${client.label} is missing these secrets: ${missing.join(", ")}`, {
    hint: "pass each one with --secret NAME=FILE",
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
