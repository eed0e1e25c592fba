/** Implements `cctl volume snapshots` and `cctl volume restore`. */
import { requireChoices } from "../../../api/messages/restore-conflict.ts";
import { formatSnapshotId, formatVolumeRestoreItem } from "../../../api/messages/volume-restore.ts";
import { ANY_SUBJECT, type RestorePreferences, toPreferField } from "../../../api/restore-conflict.ts";
import type {
  RepositoryPasswords,
  RestoreVolumeBody,
  VolumeRestoreItem,
  VolumeSnapshot,
} from "../../../api/volume-restore.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../../lib/core/arguments.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { shellQuote } from "../../../lib/core/shell-quote.ts";
import { formatSize } from "../../../lib/core/size.ts";
import type { CctlCommand, CctlContext } from "../../cli/context.ts";
import { type NodeClient, createNodeClient } from "../../client/client.ts";
import { followOperation } from "../../shell/follow.ts";
import { printIfText } from "../../shell/print-response.ts";
import { BACKUP_KEY_FLAG } from "../../cli/backup-key.ts";
import { NO_BACKUP_FLAG } from "../../cli/no-backup-flag.ts";
import { makeSafetyCopies, planErasureOnNode } from "../../erasure/copy.ts";
import { type ErasurePlan, formatErasurePlan } from "../../erasure/plan.ts";
import { PREFER_FLAG, readPreferFlag } from "../../cli/prefer-flag.ts";
import { restoreStoppedVolume, waitForEarlierRestore } from "../../actions/restore-stopped-volume.ts";
import {
  type VolumeDataOptions,
  decryptPasswords,
  readVolumeDataFlags,
  sendWithPasswords,
} from "../../actions/volume-restore.ts";
import { listVolumeRestoreLines } from "../../output/volume-restore.ts";
import { formatPlanSection } from "../../output/plan-section.ts";
import { escapeControlChars, formatAlignedTable } from "../../output/printable.ts";
import { formatRestoreComparison } from "../../output/restore-comparison.ts";
import { runNodeChange, printOutcome } from "../../shell/change.ts";
import { printWarnings } from "../../shell/print-warnings.ts";
import { planPodStop, runWithStoppedPods } from "./stopped-pods.ts";

export const volumeRestoreCommands: readonly CctlCommand[] = [
  {
    words: ["volume", "snapshots"],
    operands: "ADDR [CLAIM]",
    summary: "List the copies of a node's volumes and named directories",
    example: "cctl volume snapshots node1 shop/data",
    flags: [
      { name: "other-clusters", help: "Also list other clusters' copies; the node gets their passwords" },
      BACKUP_KEY_FLAG,
    ],
    run: listSnapshots,
  },
  {
    words: ["volume", "restore"],
    operands: "ADDR CLAIM",
    summary: "Restore one claim (NAMESPACE/NAME) or named directory from a copy",
    example: "cctl volume restore node1 shop/data --dry-run",
    flags: [
      { name: "snapshot", value: "ID", help: "Restore this snapshot or deleted claim (default: the newest copy)" },
      PREFER_FLAG,
      { name: "empty", help: "Create a missing volume without data, so that its pods can start" },
      { name: "stop-pods", help: "Stop the workloads that use the claim, and start them afterwards" },
      NO_BACKUP_FLAG,
      BACKUP_KEY_FLAG,
      { name: "dry-run", help: "Show which copy would be restored" },
    ],
    run: restoreVolume,
  },
];

function parseTarget(text: string): Result<string, AppError> {
  if (/^(?:\/[^/].*|[^/]+\/[^/]+)$/.test(text)) return ok(text.replace(/\/+$/, ""));
  return fail("usage", `expected NAMESPACE/CLAIM or an absolute path, got ${JSON.stringify(text)}`);
}

const describeSnapshot = ({
  isOfOtherCluster,
  clusterId,
  isFromFuture,
  isEmpty,
  isSafetyCopy,
}: VolumeSnapshot): string =>
  [
    isOfOtherCluster && `another cluster (${clusterId})`,
    isFromFuture && "dated in the future",
    isEmpty && "no files",
    isSafetyCopy && "safety copy",
  ]
    .filter(Boolean)
    .join(", ");

async function listSnapshots(
  context: CctlContext,
  { positionals: [node = "", claim], flags }: ParsedArguments,
): Promise<Result<number, AppError>> {
  const [options, target] = [readVolumeDataFlags(flags), claim === undefined ? ok(undefined) : parseTarget(claim)];
  if (!options.ok) return options;
  if (!target.ok) return target;
  const client = await createNodeClient(context, node);
  if (!client.ok) return client;
  const send = (passwords: RepositoryPasswords) => client.value.post("/v1/volume-restore/snapshots", { passwords });
  let listed = await sendWithPasswords(context, options.value, send);
  if (listed.ok && flags.has("other-clusters")) {
    const key = await options.value.readKey(context);
    if (!key.ok) return key;
    const more = await decryptPasswords(listed.value.json.otherClusters ?? [], key.value);
    listed = await sendWithPasswords(context, options.value, send, { ...listed.value.passwords, ...more });
  }
  if (!listed.ok) return listed;
  const { otherClusters = [], snapshots: all } = listed.value.json;
  const unopened = otherClusters.map(
    ({ id, otherCluster }) =>
      `repository ${id} belongs to another cluster (${otherCluster}); --other-clusters lists it`,
  );
  const warnings = [...listed.value.json.warnings, ...unopened];
  const snapshots = all.filter(({ name, path }) => [undefined, name, path].includes(target.value));
  printWarnings(context.io, warnings);
  const rows = snapshots.map((each) => [
    formatSnapshotId(each),
    each.at,
    each.name,
    formatSize(each.sizeBytes),
    each.consistency,
    each.repository,
    describeSnapshot(each),
  ]);
  const table = formatAlignedTable(["SNAPSHOT", "TIME", "NAME", "SIZE", "CONSISTENCY", "REPOSITORY", "NOTE"], rows);
  return printOutcome(
    context,
    ok({ text: rows.length === 0 ? "no copies found\n" : table, data: { snapshots, warnings } }),
  );
}

async function restoreVolume(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const [{ flags }, claim = ""] = [args, args.positionals[1]];
  const [options, target, snapshot] = [readVolumeDataFlags(flags), parseTarget(claim), flags.get("snapshot")];
  if (!options.ok) return options;
  if (!target.ok) return target;
  if (snapshot !== undefined && flags.has("empty")) return fail("usage", "pass either --snapshot or --empty");
  if (snapshot !== undefined && !/^[0-9a-f]{4,64}$/.test(snapshot))
    return fail("usage", `--snapshot expects an ID from \`cctl volume snapshots\`, got ${JSON.stringify(snapshot)}`);
  const prefer = readPreferFlag(args);
  if (!prefer.ok) return prefer;
  const stopsPods = flags.has("stop-pods");
  const body = { target: target.value, snapshot, empty: flags.has("empty"), ...(stopsPods && { ignoreMounts: true }) };
  return runNodeChange(context, args, async (client) => {
    const planned = await sendWithPasswords(context, options.value, (passwords) =>
      client.post("/v1/volume-restore?dryRun=true", { ...body, ...toPreferField(prefer.value), passwords }),
    );
    if (!planned.ok) return planned;
    const [item] = planned.value.json.items;
    if (item === undefined) return fail("protocol", `${client.label} sent an empty plan`);
    const isOpen = planned.value.json.conflicts?.some(({ chosen }) => chosen === undefined) === true;
    const followed = isOpen ? ok(undefined) : checkPreferencesFollowed(prefer.value, item);
    if (!followed.ok) return followed;
    // The data that a deleted claim replaces is only moved aside.
    const isErasing = item.action === "overwrite" && item.snapshot?.isDeleted !== true;
    const erased = isErasing ? [{ name: item.name, path: item.path }] : [];
    const erasure = await planErasureOnNode(client, erased, args);
    if (!erasure.ok) return erasure;
    const command = formatRepeatCommand(client, target.value, item, flags);
    const stop = stopsPods ? await planPodStop(context, client, item.name, command) : ok(undefined);
    if (!stop.ok) return stop;
    const workloads = stop.value?.workloads ?? [];
    const { passwords, json } = planned.value;
    const { conflicts = [] } = json;
    const chosen = requireChoices(conflicts, { isShown: true });
    const lines = [
      ...formatRestoreComparison({ volumes: listVolumeRestoreLines(json, client.name), conflicts }),
      ...formatErasurePlan(erasure.value),
      ...formatPlanSection("stopped during the restore", workloads),
    ];
    const output = stopsPods ? { data: { ...json, workloads } } : { response: planned.value };
    const question = chooseQuestion(item, erasure.value, snapshot !== undefined);
    return ok({
      text: [`plan for ${client.label}`, ...lines, ""].join("\n"),
      ...output,
      error: chosen.ok ? erasure.value.error : chosen.error,
      question: question ?? (workloads.length > 0 ? `Stop the pods of ${item.name} and restore the copy` : undefined),
      async execute() {
        const copyAndRestore = async (): Promise<Result<unknown, AppError>> => {
          const idle = stopsPods ? await waitForEarlierRestore(context, client) : ok(undefined);
          const held = item.snapshot === undefined ? [] : [item.snapshot.id];
          const copied = idle.ok ? await makeSafetyCopies(context, erasure.value, held) : idle;
          if (!copied.ok) return copied;
          if (!stopsPods) return restorePlannedVolume(context, client, options.value, item, passwords);
          return printIfRestored(
            context,
            item,
            await restoreStoppedVolume(context, client, { ...toBody(item), passwords }),
          );
        };
        const restored = await (stop.value
          ? runWithStoppedPods(context, stop.value, copyAndRestore)
          : copyAndRestore());
        return restored.ok ? ok({ text: "", ...output }) : restored;
      },
    });
  });
}

/** `--prefer` only settles a conflict. Without one, the node plans the newest copy, whatever the flag says. */
function checkPreferencesFollowed(
  prefer: RestorePreferences,
  { name, snapshot }: VolumeRestoreItem,
): Result<void, AppError> {
  const sides = ["backup", ...(snapshot === undefined ? [] : [formatSnapshotId(snapshot)])];
  const ignored = Object.entries(prefer).find(([subject, side]) =>
    subject === ANY_SUBJECT
      ? !Object.hasOwn(prefer, name) && !sides.includes(side)
      : subject !== name || !sides.includes(side),
  );
  if (ignored === undefined) return ok(undefined);
  const value = ignored.filter((part) => part !== ANY_SUBJECT).join("=");
  return fail("usage", `invalid --prefer ${JSON.stringify(value)}: the plan for ${name} has no such choice`, {
    hint: "leave it out; to restore a particular copy, pass --snapshot ID",
  });
}

/** Names the snapshot, because a newer copy may exist by the time the command is repeated. */
function formatRepeatCommand(
  client: NodeClient,
  target: string,
  item: VolumeRestoreItem,
  flags: ParsedArguments["flags"],
): string {
  const key = flags.get(BACKUP_KEY_FLAG.name);
  const source = item.snapshot === undefined ? ["--empty"] : ["--snapshot", formatSnapshotId(item.snapshot)];
  const words = [client.name, target, ...source, ...(key === undefined ? [] : ["--key", key]), "--stop-pods"];
  if (flags.has(NO_BACKUP_FLAG.name)) words.push(`--${NO_BACKUP_FLAG.name}`);
  return `cctl volume restore ${words.map(shellQuote).join(" ")}`;
}

function chooseQuestion(
  { name, action, snapshot }: VolumeRestoreItem,
  { copies }: ErasurePlan,
  isNamed: boolean,
): string | undefined {
  if (action === "empty") return `Start ${name} without its data`;
  if (snapshot?.isDeleted === true) return `Bring the deleted data back into ${name}`;
  if (action !== "restore")
    return `Delete the current data of ${name} ${copies.length > 0 ? "after a safety copy" : "WITHOUT A SAFETY COPY"}, and restore the copy`;
  return snapshot?.isFromFuture === true && !isNamed ? `Restore ${name} from a copy with a future date` : undefined;
}

/** Asks for exactly what the operator has seen, even if a newer copy has been made since. */
const toBody = ({ path, snapshot, action }: VolumeRestoreItem): Omit<RestoreVolumeBody, "passwords"> => ({
  target: path,
  snapshot: snapshot?.id,
  overwrite: action === "overwrite",
  empty: action === "empty",
});

function printIfRestored(
  context: CctlContext,
  item: VolumeRestoreItem,
  restored: Result<unknown, AppError>,
): Result<unknown, AppError> {
  if (restored.ok) printIfText(context, `${escapeControlChars(formatVolumeRestoreItem(item))}\n`);
  return restored;
}

export async function restorePlannedVolume(
  context: CctlContext,
  client: NodeClient,
  options: VolumeDataOptions,
  item: VolumeRestoreItem,
  known?: RepositoryPasswords,
): Promise<Result<unknown, AppError>> {
  const started = await sendWithPasswords(
    context,
    options,
    (passwords) => client.post("/v1/volume-restore", { ...toBody(item), passwords }),
    known,
  );
  const followed = started.ok ? await followOperation(context, client, started.value.json.operation ?? "") : started;
  return printIfRestored(context, item, followed);
}
