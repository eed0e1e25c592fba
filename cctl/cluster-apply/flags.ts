/** Reads from the flags of `cctl cluster apply` what may happen besides the changes that the file shows. */
import { CONFIRM_WITHIN_RANGE, parseConfirmWithin } from "../../api/confirmation.ts";
import { type RestorePreferences, listPreferredMachines } from "../../api/restore-conflict.ts";
import type { ClusterFile } from "../../config/cluster/model.ts";
import { findClosestWord, isDnsName } from "../../config/values/names.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { FlagSpec, ParsedArguments } from "../../lib/core/arguments.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { PRUNE_FLAG, readPruneFlag } from "../actions/prune.ts";
import { KEY_ELSEWHERE_FLAG, readRecipientFlags } from "../cli/recipient-flags.ts";
import { NO_BACKUP_FLAG } from "../cli/no-backup-flag.ts";
import { PREFER_FLAG, readPreferFlag } from "../cli/prefer-flag.ts";
import { formatCommand } from "../cli/suggested-command.ts";
import { readParallelFlag } from "../engine/parallel.ts";
import { DEFAULT_ROLLOUT_TIME_LIMIT } from "../engine/model.ts";
import type { ApplyRequest } from "./model.ts";
import { VERSION_SKEW_FLAG, readK0sConsent } from "../cli/k0s-consent.ts";

const nameFlag = (name: string, help: string): FlagSpec => ({ name, value: "NAME", help, isRepeatable: true });

export const REQUEST_FLAGS: readonly FlagSpec[] = [
  nameFlag("remove", "Drain, remove and reset this machine, which the file no longer lists"),
  nameFlag("replace", "Remove the member of this name, then join the file's machine in its place"),
  { ...nameFlag("move", "Move this machine to its new address, or all to a new subnet"), value: "NAME|all" },
  nameFlag("skip", "Leave out this machine, which is off; the next run catches it up"),
  PRUNE_FLAG,
  { name: "restore", help: "Restore the cluster from its newest good backup, onto blank machines" },
  { name: "backup", value: "BACKUP", help: "Restore this file, or the backup of this name at the destination" },
  nameFlag("powered-off", "With --restore and --yes, confirm that this old controller is off"),
  PREFER_FLAG,
  nameFlag("rollback-data", "Also restore this add-on's or stack's volumes from before its change"),
  NO_BACKUP_FLAG,
  KEY_ELSEWHERE_FLAG,
  { name: "grow", help: "Back up a cluster with one controller, then give it the file's virtual IP" },
  { name: "kubernetes", help: "Allow the next Kubernetes minor version in a restore or a join" },
  VERSION_SKEW_FLAG,
  { name: "tunnel", help: "Allow adding, changing or removing tunnels on machines in service" },
  { name: "add-storage", help: "Format the file's new disks, arrays and volumes on machines in service" },
  { name: "parallel", value: "N", help: "Change this many workers at a time (default 10; more above 200)" },
  { name: "confirm-within", value: "DURATION", help: "Roll a change back unless it ends in time (default 30m)" },
  { name: "own-patch", help: "Allow a k0s patch that overrides settings managed by Corium" },
];

/** The flags whose names must be machines of the file. */
const LISTED_NAME_FLAGS = ["replace", "move", "skip"] as const;

export function readApplyRequest(
  args: ParsedArguments,
  cluster: ClusterFile,
  hasYesFlag: boolean,
): Result<ApplyRequest, AppError> {
  const { flags } = args;
  const confirmWithin = flags.get("confirm-within") ?? DEFAULT_ROLLOUT_TIME_LIMIT;
  if (parseConfirmWithin(confirmWithin) === undefined)
    return fail("usage", `invalid --confirm-within: expected ${CONFIRM_WITHIN_RANGE.words}`);
  const parallel = readParallelFlag(flags);
  if (!parallel.ok) return parallel;
  const prune = readPruneFlag(args);
  if (!prune.ok) return prune;
  const prefer = readPreferFlag(args);
  if (!prefer.ok) return prefer;
  const names = checkNames(args, prefer.value, cluster);
  if (!names.ok) return names;
  const stray = ["backup", "powered-off", VERSION_SKEW_FLAG.name].find(
    (flag) => flags.has(flag) && !flags.has("restore"),
  );
  if (stray !== undefined) return fail("usage", `--${stray} needs --restore`);
  const [skip, rollBackData] = [readNames(args, "skip"), readNames(args, "rollback-data")];
  if (flags.has("rollback-data") && (rollBackData.size === 0 || ![...rollBackData].every(isDnsName)))
    return fail("usage", "--rollback-data requires the name of an add-on or a manifest stack");
  if (flags.has("rollback-data") && flags.has("restore"))
    return fail("usage", "--rollback-data cannot be combined with --restore; restore the cluster first");
  const other = ["restore", "grow"].find((flag) => flags.has(flag));
  if (movesAll(args, cluster) && other !== undefined)
    return fail("usage", `--move all cannot be combined with --${other}; run them one after the other`);
  const poweredOff = hasYesFlag ? readNames(args, "powered-off") : undefined;
  return ok({
    command: formatCommand("cctl cluster apply", args),
    file: flags.get("file") ?? "",
    isDryRun: flags.has("dry-run"),
    addsStorage: flags.has("add-storage"),
    grows: flags.has("grow"),
    changesTunnels: flags.has("tunnel"),
    remove: readNames(args, "remove"),
    // A skipped machine is not touched, whatever another flag says.
    replace: new Set([...readNames(args, "replace")].filter((name) => !skip.has(name))),
    move: movesAll(args, cluster)
      ? new Set(cluster.machines.map(({ name }) => name.toLowerCase()))
      : readNames(args, "move"),
    movesAll: movesAll(args, cluster),
    rollBackData,
    skipsBackup: flags.has(NO_BACKUP_FLAG.name),
    recipients: readRecipientFlags(args),
    skip,
    prune: prune.value,
    parallel: parallel.value,
    confirmWithin,
    acknowledgesPatch: flags.has("own-patch"),
    k0sConsent: readK0sConsent(args),
    prefer: prefer.value,
    restore: flags.has("restore") ? { backup: flags.get("backup"), poweredOff } : undefined,
  });
}

/** A flag may be repeated, and may list several names with commas. */
const readNames = ({ repeated }: ParsedArguments, flag: string): ReadonlySet<string> =>
  new Set(
    (repeated?.get(flag) ?? []).flatMap((value) => value.split(",").flatMap((name) => name.trim().toLowerCase() || [])),
  );

/** A machine may be named `all`. It is then meant, unless all other machines are named too. */
function movesAll(args: ParsedArguments, { machines }: ClusterFile): boolean {
  const [names, listed] = [readNames(args, "move"), machines.map(({ name }) => name.toLowerCase())];
  return names.has("all") && (!listed.includes("all") || listed.every((name) => names.has(name)));
}

function checkNames(
  args: ParsedArguments,
  prefer: RestorePreferences,
  { machines }: ClusterFile,
): Result<void, AppError> {
  const listed = machines.map(({ name }) => name.toLowerCase());
  const unlisted = listPreferredMachines(prefer).find((name) => !listed.includes(name));
  if (unlisted !== undefined) return checkListedName(PREFER_FLAG.name, unlisted, listed);
  for (const flag of ["remove", ...LISTED_NAME_FLAGS]) {
    const names = readNames(args, flag);
    if (args.flags.has(flag) && names.size === 0) return fail("usage", `--${flag} requires the name of a machine`);
    for (const name of names) {
      if (flag === "move" && name === "all") continue;
      const checked = flag === "remove" ? checkRemovedName(name, listed) : checkListedName(flag, name, listed);
      if (!checked.ok) return checked;
    }
  }
  const isAllSkipped = readNames(args, "skip").size === listed.length;
  return isAllSkipped
    ? fail("usage", "--skip names every machine of the file, so there is nothing to do")
    : ok(undefined);
}

function checkRemovedName(name: string, listed: readonly string[]): Result<void, AppError> {
  if (!isDnsName(name)) return fail("usage", `invalid --remove '${name}': expected the name of a machine`);
  if (!listed.includes(name)) return ok(undefined);
  return fail("usage", `cannot remove ${name}: the cluster file still lists it`, {
    hint: `delete its entry from the file first; to put another machine in its place, pass --replace ${name} instead`,
  });
}

function checkListedName(flag: string, name: string, listed: readonly string[]): Result<void, AppError> {
  if (listed.includes(name)) return ok(undefined);
  const closest = findClosestWord(name, listed);
  return fail("usage", `invalid --${flag} '${name}': the cluster file lists no machine of this name`, {
    hint: closest === undefined ? "pass the name that the machine has in the file" : `did you mean ${closest}?`,
  });
}
