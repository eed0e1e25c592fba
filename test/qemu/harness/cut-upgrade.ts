/** What may be found after power was lost during an upgrade from slot A to B, and what may not: by the real tools, on images. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { type BootEnv, decodeBootEnv, decodeSlotEnv, type Slot } from "../../../boot/bootenv.ts";
import { primarySlot } from "../../../boot/bootstate.ts";
import { SLOT_ROLES } from "../../../boot/layout.ts";
import { sha256Of } from "../../../lib/core/sha256.ts";
import type { Operation } from "../../../state/model.ts";
import { openState } from "../../../state/open.ts";
import { readTrial, type Releases, type Trial, trialFlag } from "../../../supervisor/upgrade/records.ts";
import { checkDatabase, checkExt4, fileIn, insideMember, partition, sh } from "./cut-disk.ts";
import { fileOnEsp, once } from "./cut-install.ts";
import { sha256 } from "./disk.ts";
import type { Built, LoggedUpgrade } from "./logged-upgrade.ts";
import { ReplayedImage, type View } from "./replayed-image.ts";
import type { Moment } from "./upgrade-moments.ts";
import { SYSCTLS } from "./upgraded-node.ts";
import type { WriteLog } from "./write-log.ts";

/** Where a node comes to rest by itself. Only the last is on the new release. */
export const ENDS = ["as before", "staged", "rolled back", "upgraded"] as const;
export type End = (typeof ENDS)[number];

interface Verdict {
  /** In words: boot environment, operation, step and records. */
  readonly state: string;
  readonly problems: readonly string[];
  /** Absent where the disks are too damaged to tell. */
  readonly end?: End;
}

export type JudgedCut = Moment & Verdict;

export function* judgeCuts(
  upgrade: LoggedUpgrade,
  log: WriteLog,
  moments: readonly Moment[],
  folder: string,
): Generator<JudgedCut> {
  const replayed = new ReplayedImage(log, upgrade.base);
  for (const moment of moments) {
    replayed.cutAt(moment);
    const [system, ...members] = upgrade.disks.map((disk) => replayed.view(disk.offsetBytes, disk.sizeBytes));
    if (system === undefined) throw new Error("no system disk");
    yield { ...moment, ...judge(upgrade, system, members, folder) };
  }
}

function judge(upgrade: LoggedUpgrade, system: View, members: readonly View[], folder: string): Verdict {
  const damaged = (...problems: readonly string[]): Verdict => ({ state: "damaged", problems });
  const env = decodeBootEnv(fileOnEsp(partition(system, "esp"), folder) ?? new Uint8Array());
  if (!env.ok) return damaged(env.error.message);
  const image = join(folder, "state.raw");
  const damage = [
    ...about("ESP", checkFat(join(folder, "esp.raw"))),
    ...about("state", checkExt4(partition(system, "state"), image)),
    ...about(
      "/var",
      once(partition(system, "data"), (part) => checkExt4(part, join(folder, "part.raw"))),
    ),
    ...members.flatMap((member) => once(insideMember(member), (part) => about("array", checkMember(part, folder)))),
  ];
  if (damage.length > 0) return damaged(...damage);
  const records = readRecords(image, folder);
  if (typeof records === "string") return damaged(`corium.db: ${records}`);

  // GRUB starts the first and falls back to the second; its menu offers what is good, and an operator starts what is recorded.
  const { good, state } = env.value;
  const startable = (["A", "B"] as const).filter(
    (slot) =>
      [primarySlot(env.value), good].includes(slot) ||
      state[slot] === "good" ||
      records.releases?.slots[slot] !== undefined,
  );
  const problems = [
    ...startable.flatMap((slot) => about(`slot ${slot}`, checkSlot(system, slot, upgrade.slots[slot], folder))),
    ...disagreements(env.value, records, upgrade),
    ...(records.trial === undefined ? [] : about("snapshot", checkSnapshot(image, records.trial, folder))),
  ];
  return { state: describe(env.value, records), problems, end: endOf(env.value, records) };
}

const about = (what: string, problems: readonly string[]): readonly string[] =>
  problems.map((problem) => `${what}: ${problem}`);

/** The mark of a FAT that is mounted for writing is no damage: neither firmware, GRUB nor Linux minds it. */
function checkFat(image: string): readonly string[] {
  const { exitCode, stdout, stderr } = sh("fsck.vfat", "-n", image);
  if (exitCode === 0) return [];
  const harmless =
    /^fsck\.fat |dirty bit|differences between boot sector and its backup|mostly harmless|^ +65:01\/00$|Not automatically fixing|Leaving filesystem unchanged|\d+ files, |^$/i;
  return `${stdout}${stderr}`.split("\n").filter((line) => !harmless.test(line));
}

/** Either member may be the one that the array is made equal to. */
function checkMember(inside: View, folder: string): readonly string[] {
  const image = join(folder, "part.raw");
  const damage = checkExt4(inside, image);
  return textIn(image, "/data", folder) === "stock" ? damage : [...damage, "the user's file is not as it was"];
}

/** Without its last newline, as a shell gives it. */
const textIn = (image: string, path: string, folder: string): string | undefined =>
  fileIn(image, path, join(folder, "file"))?.toString().replace(/\n$/, "");

function checkSlot(system: View, slot: Slot, built: Built, folder: string): readonly string[] {
  const { boot, root } = SLOT_ROLES[slot];
  return [
    ...once(partition(system, boot), (part) => checkBootFiles(part, built, folder)),
    ...once(partition(system, root), (part) => {
      const image = part.extract(join(folder, "part.raw"));
      const ran = sh("veritysetup", "verify", `--hash-offset=${built.hashOffsetBytes}`, image, image, built.rootHash);
      return ran.exitCode === 0 ? [] : [`the root does not match its hash: ${ran.stderr}`];
    }),
  ];
}

/** Read by GRUB's own driver, before anything has repaired the filesystem. */
function checkBootFiles(part: View, built: Built, folder: string): readonly string[] {
  const [image, copy] = [part.extract(join(folder, "part.raw")), join(folder, "file")];
  const problems = Object.entries(built.bootFiles).flatMap(([name, hash]) => {
    rmSync(copy, { force: true });
    const isRead = sh("grub-fstest", image, "cp", `/${name}`, copy).exitCode === 0;
    return isRead && sha256(copy) === hash ? [] : [`${name} is not that of the release`];
  });
  const env = decodeSlotEnv(sh("grub-fstest", image, "cat", "/slot.env").stdout);
  if (env?.rootHash !== built.rootHash || env.hashOffsetBytes !== built.hashOffsetBytes)
    problems.push("slot.env is not that of the release");
  return [...problems, ...checkExt4(part, image)];
}

interface Records {
  /** The newest. */
  readonly operation: Operation | undefined;
  readonly releases: Releases | undefined;
  readonly trial: Trial | undefined;
  readonly hasFlag: boolean;
  /** The copy that the next boot starts with, and the digest that is recorded of it. */
  readonly sysctls: string | undefined;
  readonly sysctlsDigest: string | undefined;
}

/** Opened as the old release opens it; else what is wrong. */
function readRecords(image: string, folder: string): Records | string {
  const answer = checkDatabase(image, folder);
  if (answer !== "ok") return answer;
  const marker = join(folder, "bootstrapped");
  fileIn(image, "/bootstrapped", marker);
  const opened = openState({ database: join(folder, "corium.db"), marker });
  if (!opened.ok) return opened.error.message;
  const state = opened.value;
  const releases = state.meta.get("releases");
  const records = {
    operation: state.operations.list(1)[0],
    releases: releases === undefined ? undefined : (JSON.parse(releases) as Releases),
    trial: readTrial(state),
    hasFlag: textIn(image, trialFlag("", "B"), folder) !== undefined,
    sysctls: textIn(image, SYSCTLS, folder),
    sysctlsDigest: state.baseline.get()?.rendered[SYSCTLS],
  };
  state.close();
  return records;
}

function disagreements(env: BootEnv, records: Records, { slots }: LoggedUpgrade): readonly string[] {
  const { operation, releases, trial, hasFlag, sysctls, sysctlsDigest } = records;
  const isUpgradeAt = (phase: Operation["phase"]) => operation?.kind === "upgrade" && operation.phase === phase;
  const isOver = releases?.good === "B";
  const hasLeft = env.try !== undefined || env.tried !== undefined || env.good === "B";
  const mayHaveRendered = isOver || trial?.reached === "render" || trial?.reached === "k0s";
  const hasRendered = isOver || trial?.reached === "k0s";
  const rules = {
    "a slot that was armed is on trial, or recorded as good": !hasLeft || trial !== undefined || isOver,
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

function checkSnapshot(image: string, { snapshot }: Trial, folder: string): readonly string[] {
  const path = snapshot.replace("/var/lib/corium", "");
  const answer = checkDatabase(image, folder, path);
  const hasFiles = textIn(image, `${path}/files.json`, folder)?.includes(SYSCTLS) === true;
  return [...(answer === "ok" ? [] : [answer]), ...(hasFiles ? [] : ["it has no files"])];
}

/** A restart during a trial counts against the release; one before it does not. */
function endOf(env: BootEnv, { releases }: Records): End {
  if (primarySlot(env) === "B") return "upgraded";
  if (env.tried === "B") return "rolled back";
  return releases?.isStaged === true ? "staged" : "as before";
}

function describe(env: BootEnv, { operation, releases, trial, hasFlag }: Records): string {
  const step = operation?.steps.findLast(({ state }) => state !== "pending");
  return [
    `good=${env.good} try=${env.try ?? "-"} tried=${env.tried ?? "-"} stB=${env.state.B}`,
    `${operation?.kind} ${operation?.phase}${operation?.phase === "running" ? ` at ${step?.id ?? "its start"}` : ""}`,
    ...(releases?.isStaged === true ? ["staged"] : []),
    ...(hasFlag ? ["flag"] : []),
    ...(trial === undefined ? [] : [`trial reached ${trial.reached ?? "nothing"}`]),
  ].join(", ");
}
