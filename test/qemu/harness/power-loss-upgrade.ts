/**
 * Checks that the disks are in an acceptable state after a power loss during an upgrade from slot A to B. The checks
 * run the real tools on disk images.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { type BootEnv, decodeBootEnv, decodeSlotEnv, type BootSlot } from "../../../boot/bootenv.ts";
import { getNextBootSlot } from "../../../boot/bootstate.ts";
import { SLOT_PARTITION_ROLES } from "../../../boot/layout.ts";
import { sha256Of } from "../../../lib/core/sha256.ts";
import type { Operation } from "../../../api/records.ts";
import { openState } from "../../../state/open.ts";
import {
  readTrialRecord,
  type SlotReleasesRecord,
  type TrialBootRecord,
  trialFlagPath,
} from "../../../supervisor/upgrade/records.ts";
import {
  checkImageDatabase,
  checkExt4,
  extractExt4File,
  viewMirrorMemberData,
  viewSystemPartition,
  runHostToolSync,
} from "./power-loss-disk.ts";
import { extractBootEnvFromEsp, checkOncePerContent } from "./power-loss-install.ts";
import { hashDiskImage } from "./disk.ts";
import type { BuiltReleaseInfo, LoggedUpgrade } from "./logged-upgrade.ts";
import { ReplayedImage, type DiskImageView } from "./replayed-image.ts";
import type { NamedPowerLossPoint } from "./upgrade-moments.ts";
import { SYSCTL_FILE_PATH } from "./upgraded-node.ts";
import type { WriteLog } from "./write-log.ts";

/** The states that a node can reach unattended after an interrupted upgrade. Only the last one runs the new release. */
export const INTERRUPTED_UPGRADE_OUTCOMES = ["as before", "staged", "rolled back", "upgraded"] as const;
export type InterruptedUpgradeOutcome = (typeof INTERRUPTED_UPGRADE_OUTCOMES)[number];

interface DiskCheckResult {
  /** A description of the boot environment, operation, step and records. */
  readonly state: string;
  readonly problems: readonly string[];
  /** The expected outcome. It is undefined if the disks are too damaged to predict one. */
  readonly end?: InterruptedUpgradeOutcome;
}

export type CheckedUpgradeCut = NamedPowerLossPoint & DiskCheckResult;

export function* checkInterruptedUpgrades(
  upgrade: LoggedUpgrade,
  log: WriteLog,
  moments: readonly NamedPowerLossPoint[],
  directory: string,
): Generator<CheckedUpgradeCut> {
  const replayed = new ReplayedImage(log, upgrade.base);
  for (const moment of moments) {
    replayed.cutAt(moment);
    const [system, ...members] = upgrade.disks.map((disk) => replayed.view(disk.offsetBytes, disk.sizeBytes));
    if (system === undefined) throw new Error("no system disk");
    yield { ...moment, ...checkDisks(upgrade, system, members, directory) };
  }
}

function checkDisks(
  upgrade: LoggedUpgrade,
  system: DiskImageView,
  members: readonly DiskImageView[],
  directory: string,
): DiskCheckResult {
  const damaged = (...problems: readonly string[]): DiskCheckResult => ({ state: "damaged", problems });
  const env = decodeBootEnv(extractBootEnvFromEsp(viewSystemPartition(system, "esp"), directory) ?? new Uint8Array());
  if (!env.ok) return damaged(env.error.message);
  const image = join(directory, "state.raw");
  const damage = [
    ...prefixProblems("ESP", checkFat(join(directory, "esp.raw"))),
    ...prefixProblems("state", checkExt4(viewSystemPartition(system, "state"), image)),
    ...prefixProblems(
      "/var",
      checkOncePerContent(viewSystemPartition(system, "data"), (part) => checkExt4(part, join(directory, "part.raw"))),
    ),
    ...members.flatMap((member) =>
      checkOncePerContent(viewMirrorMemberData(member), (part) =>
        prefixProblems("array", checkMember(part, directory)),
      ),
    ),
  ];
  if (damage.length > 0) return damaged(...damage);
  const records = readRecords(image, directory);
  if (typeof records === "string") return damaged(`corium.db: ${records}`);

  // A slot must be intact if anything could boot it: GRUB boots the primary slot and falls back to the good one, its
  // menu offers every good slot, and an operator can start any recorded one.
  const { good, state } = env.value;
  const startable = (["A", "B"] as const).filter(
    (slot) =>
      [getNextBootSlot(env.value), good].includes(slot) ||
      state[slot] === "good" ||
      records.releases?.slots[slot] !== undefined,
  );
  const problems = [
    ...startable.flatMap((slot) =>
      prefixProblems(`slot ${slot}`, checkSlot(system, slot, upgrade.slots[slot], directory)),
    ),
    ...findViolatedInvariants(env.value, records, upgrade),
    ...(records.trial === undefined ? [] : prefixProblems("snapshot", checkSnapshot(image, records.trial, directory))),
  ];
  return { state: describeState(env.value, records), problems, end: predictOutcome(env.value, records) };
}

const prefixProblems = (what: string, problems: readonly string[]): readonly string[] =>
  problems.map((problem) => `${what}: ${problem}`);

/**
 * Checks a FAT image. The dirty bit of a read-write mount does not count as damage, because the firmware, GRUB and
 * Linux all ignore it.
 */
function checkFat(image: string): readonly string[] {
  const { exitCode, stdout, stderr } = runHostToolSync("fsck.vfat", "-n", image);
  if (exitCode === 0) return [];
  const harmless =
    /^fsck\.fat |dirty bit|differences between boot sector and its backup|mostly harmless|^ +65:01\/00$|Not automatically fixing|Leaving filesystem unchanged|\d+ files, |^$/i;
  return `${stdout}${stderr}`.split("\n").filter((line) => !harmless.test(line));
}

/** Each member must be intact, because md may resync the array from either one. */
function checkMember(inside: DiskImageView, directory: string): readonly string[] {
  const image = join(directory, "part.raw");
  const damage = checkExt4(inside, image);
  return readTextFile(image, "/data", directory) === "stock" ? damage : [...damage, "the user's file is not as it was"];
}

/** Reads a text file from an image and drops the final newline, as a shell does. */
const readTextFile = (image: string, path: string, directory: string): string | undefined =>
  extractExt4File(image, path, join(directory, "file"))?.toString().replace(/\n$/, "");

function checkSlot(
  system: DiskImageView,
  slot: BootSlot,
  release: BuiltReleaseInfo,
  directory: string,
): readonly string[] {
  const { boot, root } = SLOT_PARTITION_ROLES[slot];
  return [
    ...checkOncePerContent(viewSystemPartition(system, boot), (part) => checkBootFiles(part, release, directory)),
    ...checkOncePerContent(viewSystemPartition(system, root), (part) => {
      const image = part.extract(join(directory, "part.raw"));
      const result = runHostToolSync(
        "veritysetup",
        "verify",
        `--hash-offset=${release.hashOffsetBytes}`,
        image,
        image,
        release.rootHash,
      );
      return result.exitCode === 0 ? [] : [`the root does not match its hash: ${result.stderr}`];
    }),
  ];
}

/** Reads the boot files with GRUB's own driver, before anything has repaired the filesystem. */
function checkBootFiles(part: DiskImageView, release: BuiltReleaseInfo, directory: string): readonly string[] {
  const [image, copy] = [part.extract(join(directory, "part.raw")), join(directory, "file")];
  const problems = Object.entries(release.bootFiles).flatMap(([name, hash]) => {
    rmSync(copy, { force: true });
    const isRead = runHostToolSync("grub-fstest", image, "cp", `/${name}`, copy).exitCode === 0;
    return isRead && hashDiskImage(copy) === hash ? [] : [`${name} is not that of the release`];
  });
  const env = decodeSlotEnv(runHostToolSync("grub-fstest", image, "cat", "/slot.env").stdout);
  if (env?.rootHash !== release.rootHash || env.hashOffsetBytes !== release.hashOffsetBytes)
    problems.push("slot.env is not that of the release");
  return [...problems, ...checkExt4(part, image)];
}

interface Records {
  /** The newest operation. */
  readonly operation: Operation | undefined;
  readonly releases: SlotReleasesRecord | undefined;
  readonly trial: TrialBootRecord | undefined;
  readonly hasFlag: boolean;
  /** The sysctl file that the next boot starts with, and its recorded digest. */
  readonly sysctls: string | undefined;
  readonly sysctlsDigest: string | undefined;
}

/** Opens the database as the old release would. Returns its records, or an error message. */
function readRecords(image: string, directory: string): Records | string {
  const integrity = checkImageDatabase(image, directory);
  if (integrity !== "ok") return integrity;
  const marker = join(directory, "bootstrapped");
  extractExt4File(image, "/bootstrapped", marker);
  const opened = openState({ database: join(directory, "corium.db"), marker });
  if (!opened.ok) return opened.error.message;
  const state = opened.value;
  const releases = state.meta.get("releases");
  const records = {
    operation: state.operations.list(1)[0],
    releases: releases === undefined ? undefined : (JSON.parse(releases) as SlotReleasesRecord),
    trial: readTrialRecord(state),
    hasFlag: readTextFile(image, trialFlagPath("", "B"), directory) !== undefined,
    sysctls: readTextFile(image, SYSCTL_FILE_PATH, directory),
    sysctlsDigest: state.baseline.get()?.rendered[SYSCTL_FILE_PATH],
  };
  state.close();
  return records;
}

function findViolatedInvariants(env: BootEnv, records: Records, { slots }: LoggedUpgrade): readonly string[] {
  const { operation, releases, trial, hasFlag, sysctls, sysctlsDigest } = records;
  const isUpgradeAt = (phase: Operation["phase"]) => operation?.kind === "upgrade" && operation.phase === phase;
  const isOver = releases?.good === "B";
  const wasArmed = env.try !== undefined || env.tried !== undefined || env.good === "B";
  const mayHaveRendered = isOver || trial?.reached === "render" || trial?.reached === "k0s";
  const hasRendered = isOver || trial?.reached === "k0s";
  const rules = {
    "a slot that was armed is on trial, or recorded as good": !wasArmed || trial !== undefined || isOver,
    "a trial has its flag and its open operation": trial === undefined || (hasFlag && isUpgradeAt("running")),
    "the slot of a trial is recorded with its release":
      trial === undefined || releases?.slots.B?.digest === slots.B.rootHash,
    "GRUB cleared the trial before the new release ran": trial?.reached === undefined || env.try === undefined,
    "a slot is marked good only after k0s ran in it": env.good === "A" || hasRendered,
    "a slot is recorded as good only after it was marked so": !isOver || env.good === "B",
    "the operation succeeds together with that record": isOver === isUpgradeAt("succeeded"),
    "the rendered file is the old one, unless the way back knows to restore it":
      sysctls === slots.A.sysctls || (sysctls === slots.B.sysctls && mayHaveRendered),
    "k0s runs on what the new release rendered": !hasRendered || sysctls === slots.B.sysctls,
    "the rendered file is the recorded one, except while it is rendered":
      trial?.reached === "render" || sysctlsDigest === sha256Of(`${sysctls}\n`),
  };
  return Object.entries(rules).flatMap(([rule, holds]) => (holds ? [] : [`it is not so that ${rule}`]));
}

function checkSnapshot(image: string, { snapshot }: TrialBootRecord, directory: string): readonly string[] {
  const path = snapshot.replace("/var/lib/corium", "");
  const integrity = checkImageDatabase(image, directory, path);
  const hasFiles = readTextFile(image, `${path}/files.json`, directory)?.includes(SYSCTL_FILE_PATH) === true;
  return [...(integrity === "ok" ? [] : [integrity]), ...(hasFiles ? [] : ["it has no files"])];
}

/**
 * Predicts where the node ends up. A reboot during the trial counts against the release; one before the trial does not.
 */
function predictOutcome(env: BootEnv, { releases }: Records): InterruptedUpgradeOutcome {
  if (getNextBootSlot(env) === "B") return "upgraded";
  if (env.tried === "B") return "rolled back";
  return releases?.isStaged === true ? "staged" : "as before";
}

function describeState(env: BootEnv, { operation, releases, trial, hasFlag }: Records): string {
  const step = operation?.steps.findLast(({ state }) => state !== "pending");
  return [
    `good=${env.good} try=${env.try ?? "-"} tried=${env.tried ?? "-"} stB=${env.state.B}`,
    `${operation?.kind} ${operation?.phase}${operation?.phase === "running" ? ` at ${step?.id ?? "its start"}` : ""}`,
    ...(releases?.isStaged === true ? ["staged"] : []),
    ...(hasFlag ? ["flag"] : []),
    ...(trial === undefined ? [] : [`trial reached ${trial.reached ?? "nothing"}`]),
  ].join(", ");
}
