/** Formats the plan that a restore or a recovery shows before it prompts, and the steps that remain afterwards. */
import type { RestoreAnswer } from "../../../api/restore.ts";
import { formatShortDuration, escapeControlChars } from "../../output/printable.ts";
import { formatPlanSection } from "../../output/plan-section.ts";
import { formatRestoreComparison } from "../../output/restore-comparison.ts";
import { type StrandedVolume, formatStrandedVolumes } from "../../output/stranded-volumes.ts";
import type { Survivor } from "./survey.ts";
import { formatK0sChange } from "../../output/k0s-change.ts";

export const formatAge = (ms: number): string =>
  ms < 0 ? "ahead of this machine's clock" : `${formatShortDuration(ms / 1000)} ago`;

/** A finding has its hint on a second line. */
export const formatWarnings = (warnings: readonly string[]): readonly string[] =>
  formatPlanSection(
    "warnings",
    warnings.map((warning) => warning.replace(/^warning: /, "").replaceAll(/\n\s*/g, "; ")),
  );

export function formatRestorePlan(
  label: string,
  plan: RestoreAnswer,
  nowMs: number,
  volumeLines: readonly string[],
): string {
  const { backup, former } = plan;
  const origin = `${backup.hostname} created at ${backup.at}, ${formatAge(nowMs - Date.parse(backup.at))}`;
  const toShutDown = former.map(
    ({ name, address, isAnswering }) =>
      `${name} (${address}) ${isAnswering ? `is still running: cctl shutdown ${address}` : "does not respond; make sure it is powered off, not just unreachable"}`,
  );
  return [
    `restore of ${label}, ${plan.onto === "in-service" ? "overwriting its data" : `as the first boot of ${escapeControlChars(plan.hostname)}`}`,
    escapeControlChars(`  from the backup of cluster ${backup.cluster} that ${origin}`),
    ...formatK0sChange(plan.k0s, "  "),
    ...formatRestoreComparison({ ...plan, volumes: volumeLines }),
    ...formatPlanSection("power off first", toShutDown),
    ...formatWarnings(plan.warnings),
    "",
  ].join("\n");
}

/** Only `cluster apply` has `--prefer`, with which a joining controller gives up its old datastore and nothing else. */
const needsWipedDisks = ({ isOnDataDisk, isJoinable }: RestoreAnswer, isFileManaged: boolean): boolean =>
  isOnDataDisk && !(isFileManaged && isJoinable);

/**
 * Formats the steps that reset and rejoin the pre-restore controllers, or "" if there are none. `node` is the
 * operator's name for the restored node. With a cluster file, `cluster apply` joins them.
 */
export function formatRejoinInstructions(node: string, plan: RestoreAnswer, isFileManaged: boolean): string {
  const { former, hostname, isJoinable, secrets = [] } = plan;
  const needsWipe = needsWipedDisks(plan, isFileManaged);
  if (former.length === 0) return "";
  const reset = (address: string): string =>
    [`  cctl reset ${address} --destroy-cluster`, ...(needsWipe ? ["--wipe-disks"] : [])].join(" ");
  const secretFlags = [...new Set(["join-token", ...secrets])].map((name) => `--secret ${name}=${name}`).join(" ");
  const disks = needsWipe ? ["The old data is on a data disk, and --wipe-disks wipes ALL data disks of a node."] : [];
  const joinByHand = [
    "Each controller's document needs  join: { tokenFrom: { file: /etc/corium/secrets/join-token } }",
    ...(former.some(({ name }) => name === hostname)
      ? [`The document of the old ${hostname} needs a different node.name.`]
      : []),
    ...secrets.map((name) => `The file ${name} must hold the secret ${name}, as on the other controllers.`),
    `  cctl join-token ${node} --role controller --expiry 24h --output-file join-token`,
    ...former.flatMap(({ name, address }) => [
      reset(address),
      `  cctl enroll ${address} --config ${name}.yaml ${secretFlags}`,
    ]),
  ];
  const lines = isJoinable
    ? [
        "The stale controllers still hold the old cluster's data. Each is fenced as soon as it and this node can reach each other.",
        "Keep this node on, then power them on and reset them; ONE at a time if the network between them is unreliable.",
        ...disks,
        ...(isFileManaged ? former.map(({ address }) => reset(address)) : joinByHand),
      ]
    : [
        "The old node still holds the old cluster's data and the same keys. Reset it if it is ever powered on again.",
        ...disks,
        ...former.map(({ address }) => reset(address)),
      ];
  return lines.map((line) => `${escapeControlChars(line)}\n`).join("");
}

export const CLUSTER_APPLY_NEXT_STEP =
  "Next: a cluster file manages this cluster; update any address that has changed, then run cctl cluster apply -f FILE\n";

/** `volumes` are those of the other controllers, and are undefined if the survivor has no list of them. */
export function formatRecoveryPlan(
  { client, status, others }: Survivor,
  volumes: readonly StrandedVolume[] | undefined,
): string {
  const isUnknown = volumes === undefined && status.volumeBackup !== undefined;
  return [
    `recovery of the cluster from ${client.label}, which becomes its only controller`,
    ...formatPlanSection("lost", [
      `the last writes may be missing: everything that the cluster stored after ${client.name} lost contact with it`,
      "the Nodes of the other controllers and their pods (Kubernetes recreates pods that have an owner)",
    ]),
    ...formatPlanSection("kept", [
      "a copy of the old data, as an encrypted backup on this machine and on the node",
      "the node's document, secrets and volumes",
    ]),
    ...formatStrandedVolumes(volumes ?? []),
    ...formatPlanSection(
      "must be powered off",
      others.map(({ name, address }) => `${name} (${address})`),
    ),
    ...formatPlanSection("warnings", [
      `every container on ${client.name} restarts`,
      `k0s uninstalls any add-on that is not in the document of ${client.name}, with its volume claims`,
      ...(isUnknown
        ? [`${client.name} has no list of the other controllers' volumes; pods that use one stay Pending`]
        : []),
    ]),
    "",
  ].join("\n");
}

export function formatRecoveryNextSteps(
  { client, others }: Survivor,
  restored: RestoreAnswer,
  isFileManaged: boolean,
): string {
  const outcome = `recovered: ${client.name} is the only controller; the last writes before the outage may be missing\n`;
  // A member that never started is known only by its address.
  const names = escapeControlChars(others.map(({ name, address }) => (name === address ? "NAME" : name)).join(","));
  const next = `Next: boot the old controllers or new machines in their place, then run \`cctl cluster apply -f FILE --replace ${names}\`\n`;
  // `cluster apply` resets a fenced controller itself, but never wipes a data disk.
  const rejoin =
    isFileManaged && !needsWipedDisks(restored, isFileManaged)
      ? `Keep ${client.name} on: an old controller that returns is fenced as soon as the two can reach each other.\n`
      : formatRejoinInstructions(client.name, restored, isFileManaged);
  return `${outcome}${rejoin}${isFileManaged ? next : ""}`;
}

export function formatRehearsalPlan(
  label: string,
  {
    backup,
    k0s,
    rehearsal,
    lost,
    conflicts,
    warnings,
  }: Pick<RestoreAnswer, "backup" | "k0s" | "rehearsal" | "lost" | "conflicts" | "warnings">,
  nowMs: number,
  volumeLines: readonly string[],
): string {
  const age = formatAge(nowMs - Date.parse(backup.at));
  return [
    `rehearsal of a restore on ${label}; the original cluster is not changed`,
    escapeControlChars(
      `  from the backup of cluster ${backup.cluster} that ${backup.hostname} created at ${backup.at}, ${age}`,
    ),
    ...formatK0sChange(k0s, "  "),
    ...formatPlanSection("not restored", lost),
    ...formatRestoreComparison({ volumes: volumeLines, conflicts }),
    ...formatPlanSection("blocked", rehearsal?.blocked ?? []),
    ...formatPlanSection("the node itself may still reach", rehearsal?.reachable ?? []),
    ...formatWarnings(warnings),
    "",
  ].join("\n");
}
