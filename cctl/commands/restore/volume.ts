/** Implements `cctl volume snapshots` and `cctl volume restore`. */
import { formatSnapshotId, formatVolumeRestoreItem } from "../../../api/messages/volume-restore.ts";
import type { RepositoryPasswords, VolumeRestoreItem, VolumeSnapshot } from "../../../api/volume-restore.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../../lib/core/arguments.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { formatSize } from "../../../lib/core/size.ts";
import type { CctlCommand, CctlContext } from "../../cli/context.ts";
import { type NodeClient, createNodeClient } from "../../client/client.ts";
import { followOperation } from "../../shell/follow.ts";
import { printIfText } from "../../shell/print-response.ts";
import { BACKUP_KEY_FLAG } from "../../cli/backup-key.ts";
import {
  type VolumeDataOptions,
  decryptPasswords,
  readVolumeDataFlags,
  sendWithPasswords,
} from "../../actions/volume-restore.ts";
import { listVolumeRestoreLines } from "../../output/volume-restore.ts";
import { formatPlanSection } from "../../output/plan-section.ts";
import { escapeControlChars, formatAlignedTable } from "../../output/printable.ts";
import { runNodeChange, printOutcome } from "../../shell/change.ts";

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
      { name: "snapshot", value: "ID", help: "Restore this snapshot of any claim (default: the claim's newest)" },
      { name: "empty", help: "Create a missing volume without data, so that its pods can start" },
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

const describeSnapshot = ({ isOfOtherCluster, clusterId, isFromFuture, isEmpty }: VolumeSnapshot): string =>
  [isOfOtherCluster && `another cluster (${clusterId})`, isFromFuture && "dated in the future", isEmpty && "no files"]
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
  for (const warning of warnings) context.io.err(`cctl: warning: ${escapeControlChars(warning)}\n`);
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
  const body = { target: target.value, snapshot, empty: flags.has("empty") };
  return runNodeChange(context, args, async (client) => {
    const planned = await sendWithPasswords(context, options.value, (passwords) =>
      client.post("/v1/volume-restore?dryRun=true", { ...body, passwords }),
    );
    if (!planned.ok) return planned;
    const [item] = planned.value.json.items;
    if (item === undefined) return fail("protocol", `${client.label} sent an empty plan`);
    const lines = formatPlanSection("volume data", listVolumeRestoreLines(planned.value.json, client.name));
    return ok({
      text: [`plan for ${client.label}`, ...lines, ""].join("\n"),
      response: planned.value,
      question: chooseQuestion(item, snapshot !== undefined),
      async execute() {
        const restored = await restorePlannedVolume(context, client, options.value, item, planned.value.passwords);
        return restored.ok ? ok({ text: "", response: planned.value }) : restored;
      },
    });
  });
}

function chooseQuestion({ name, action, snapshot }: VolumeRestoreItem, isNamed: boolean): string | undefined {
  if (action === "empty") return `Start ${name} without its data`;
  if (action !== "restore") return `Delete the current data of ${name} and restore the copy`;
  return snapshot?.isFromFuture === true && !isNamed ? `Restore ${name} from a copy with a future date` : undefined;
}

/** Restores exactly what the operator has seen, even if a newer copy has been made since. */
export async function restorePlannedVolume(
  context: CctlContext,
  client: NodeClient,
  options: VolumeDataOptions,
  item: VolumeRestoreItem,
  known?: RepositoryPasswords,
): Promise<Result<unknown, AppError>> {
  const { path, snapshot, action } = item;
  const body = { target: path, snapshot: snapshot?.id, overwrite: action === "overwrite", empty: action === "empty" };
  const started = await sendWithPasswords(
    context,
    options,
    (passwords) => client.post("/v1/volume-restore", { ...body, passwords }),
    known,
  );
  const followed = started.ok ? await followOperation(context, client, started.value.json.operation ?? "") : started;
  if (followed.ok) printIfText(context, `${escapeControlChars(formatVolumeRestoreItem(item))}\n`);
  return followed;
}
