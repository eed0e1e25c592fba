/**
 * Runs an installation onto loop devices with the real tools. It simulates what a real machine has and this setup
 * lacks: serial numbers, by-partuuid links (there is no udev), FAT if the kernel has none, and md, which few test
 * machines have.
 */
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { diskStepExecutors } from "../../disks/run-steps.ts";
import { createRealHost } from "../../lib/host/real.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { formatError } from "../../lib/core/app-error.ts";
import type { Disk, DiskInventory, Partition } from "../../lib/core/disk.ts";
import type { ExecRequest, ExecResult, Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import { executeSteps } from "../../provision/machine/execute.ts";
import { createInstallExecutors } from "../../provision/install/run-steps.ts";
import type { InstallPlan } from "../../provision/install/plan.ts";
import { planInstall } from "../../provision/install/plan.ts";
import { readInstallMarkers } from "../../provision/install/interrupted-install.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { createInMemoryState } from "../../state/open.ts";
import { createLiveStateCopier } from "../../supervisor/first-boot/carry-over.ts";
import type { LoopDevice } from "./loop-device.ts";
import { attachLoopDevice, listMountedLoopNodes, runOrThrow } from "./loop-device.ts";
import { readInventoryOfLoopPaths } from "./own-inventory.ts";
import { sha256Of } from "../../lib/core/sha256.ts";

export const MIB = 1024 ** 2;
export const INSTALL_DISK_SIZE_MIB = 4608;
const rigDirectory = mkdtempSync(join(tmpdir(), "corium-install-"));
export const fakeMediaDirectory = join(rigDirectory, "medium");
export const fakeBootFilesDirectory = join(rigDirectory, "boot");
const stateDir = join(rigDirectory, "state");

/**
 * Redirects `/run/corium` to a private directory, because test files run in parallel and the ESP is always mounted at
 * the same path.
 */
const redirectRunPath = (word: string): string =>
  word.replace(/(?<=^|=)\/run\/corium(?=\/)/, () => join(rigDirectory, "run"));

function withPrivateRunDirectory(host: Host): Host {
  const files = Object.entries(host.files).map(([name, call]: [string, (...args: unknown[]) => unknown]) => [
    name,
    (...args: unknown[]) => call(...args.map((each) => (typeof each === "string" ? redirectRunPath(each) : each))),
  ]);
  return {
    ...host,
    files: Object.fromEntries(files) as Host["files"],
    exec: (request) => host.exec({ ...request, argv: request.argv.map(redirectRunPath) }),
  };
}

/** Thrown instead of running a program, to simulate a power loss. */
export class SimulatedPowerLoss extends Error {}

/** Creates the files that the live system's boot media provides. */
export function createFakeBootMedia(): void {
  for (const path of [fakeMediaDirectory, fakeBootFilesDirectory, join(stateDir, "api")])
    mkdirSync(path, { recursive: true });
  const noise = (bytes: number, seed: number): Uint8Array =>
    Uint8Array.from({ length: bytes }, (_, at) => (at * seed + (at >> 8)) & 0xff);
  for (const [name, bytes] of [
    ["root.img", 4 * MIB],
    ["vmlinuz", 100_000],
    ["initrd", 200_000],
  ] as const) {
    writeFileSync(join(fakeMediaDirectory, name), noise(bytes, bytes % 251));
  }
  writeFileSync(join(fakeBootFilesDirectory, "boot.img"), noise(512, 7));
  writeFileSync(join(fakeBootFilesDirectory, "core.img"), noise(60_000, 11));
  for (const name of ["shimx64.efi", "grubx64.efi", "mmx64.efi", "grub.cfg"])
    writeFileSync(join(fakeBootFilesDirectory, name), name);
  writeFileSync(join(stateDir, "api", "server.pem"), "identity");
}
export const removeFakeBootMedia = (): void => rmSync(rigDirectory, { recursive: true, force: true });
export const createScratchDirectory = (): string => mkdtempSync(join(rigDirectory, "look-"));

const attached: LoopDevice[] = [];

export function attachBlankInstallDisk(sectorBytes?: 512 | 4096): LoopDevice {
  const device = attachLoopDevice(INSTALL_DISK_SIZE_MIB, sectorBytes);
  attached.push(device);
  return device;
}

function unmountAll(device: LoopDevice): void {
  for (const node of listMountedLoopNodes(device)) runOrThrow("umount", node);
}

export function detachInstallDisks(): void {
  for (const device of attached.splice(0)) {
    unmountAll(device);
    device.detach();
  }
  arrays.clear();
}

/** Simulates power returning: nothing is mounted or running, and the kernel rereads the partition tables. */
export function simulateReboot(devices: readonly LoopDevice[]): void {
  for (const at of fat.keys()) for (const name of readdirSync(at)) rmSync(join(at, name), { recursive: true });
  fat.clear();
  for (const device of devices) {
    unmountAll(device);
    // This machine's kernel may not have picked up the table that sfdisk wrote. After an early power loss there is no
    // table, so errors are ignored.
    spawnSync("partx", ["--update", device.path]);
  }
  for (const array of arrays.values()) array.isRunning = false;
}

interface Row {
  readonly node: string;
  readonly uuid: string;
  readonly name?: string;
}

export function readPartitionTable(device: LoopDevice): readonly Row[] {
  const dump = spawnSync("sfdisk", ["--json", device.path], { encoding: "utf8" });
  if (dump.status !== 0) return [];
  return (JSON.parse(dump.stdout) as { partitiontable: { partitions?: Row[] } }).partitiontable.partitions ?? [];
}

/**
 * The fake arrays, by UUID. Writes to an array go to its first member, which is enough to see what is written where.
 */
const arrays = new Map<string, { readonly name: string; readonly members: readonly string[]; isRunning: boolean }>();

function mdadm(argv: readonly string[]): { readonly exitCode: number; readonly stdout?: string } {
  const value = (key: string): string => argv.find((each) => each.startsWith(`--${key}=`))?.slice(key.length + 3) ?? "";
  const last = argv.at(-1) ?? "";
  if (argv.includes("--create")) {
    const members = argv.slice(argv.indexOf("--run") + 1);
    arrays.set(value("uuid"), { name: value("name"), members, isRunning: true });
    return { exitCode: 0 };
  }
  const found = [...arrays].find(([uuid, { members }]) => last.includes(uuid) || members.includes(last));
  if (found === undefined) return { exitCode: 1 };
  const [uuid, array] = found;
  if (argv.includes("--assemble")) array.isRunning = true;
  if (argv.includes("--detail") && !array.isRunning) return { exitCode: 1 };
  const roles = array.members.map((member, at) => `MD_DEVICE_${at}_ROLE=${at}\nMD_DEVICE_${at}_DEV=${member}\n`);
  return { exitCode: 0, stdout: `MD_UUID=${uuid}\nMD_DEVICES=${roles.length}\n${roles.join("")}` };
}

const serialOf = (at: number): string => (at === 0 ? "LOOP" : `LOOP${at + 1}`);

/**
 * Creates a Host that runs the real tools on these loop devices. With `dieAt`, the power fails after that many programs
 * have run.
 */
export function createLoopHost(
  devices: readonly LoopDevice[],
  dieAt = Number.POSITIVE_INFINITY,
): { readonly host: Host; readonly calls: () => number } {
  const real = createRealHost();
  let calls = 0;
  const partition = (uuid: string): string => {
    const rows = devices.flatMap(readPartitionTable);
    return rows.find((each) => each.uuid.toLowerCase() === uuid)?.node ?? `/nowhere/${uuid}`;
  };
  const running = (path: string): string => {
    const array = [...arrays].find(([uuid, { name }]) => path.endsWith(uuid) || path.endsWith(`/${name}`))?.[1];
    return array?.isRunning === true ? (array.members[0] ?? path) : path;
  };
  const word = (each: string): string =>
    each
      .replace(/\/dev\/disk\/by-partuuid\/([0-9a-f-]{36})/, (_, uuid: string) => partition(uuid))
      .replace(/\/dev\/(md\/corium-[a-z-]+|disk\/by-id\/md-uuid-[0-9a-f:]+)/, running);
  const exec = async (request: ExecRequest): Promise<ExecResult> => {
    calls += 1;
    if (calls > dieAt) throw new SimulatedPowerLoss();
    const [program, ...rest] = request.argv;
    if (program === "efibootmgr") throw new Error("a test must not touch the firmware of the machine that runs it");
    const done = async (stdout = ""): Promise<ExecResult> => ({
      ...(await real.exec({ argv: ["true"] })),
      argv: request.argv,
      stdout,
    });
    if (program === "mdadm") {
      const argv = rest.map((each) => (each.includes("/md") ? each : word(each)));
      return { ...(await done()), ...mdadm(argv) };
    }
    const argv = [program ?? "", ...rest.map(word)];
    if (program === "mount" && argv.includes("vfat"))
      return mountFat(
        argv.at(-2) ?? "",
        argv.at(-1) ?? "",
        argv.some((each) => /^rw(,|$)/.test(each)),
        done,
      );
    if (program === "umount" && fat.has(argv.at(-1) ?? "")) return unmountFat(argv.at(-1) ?? "", done);
    if (program === "mv" && rest[0] === "--exchange") {
      // The option needs coreutils 9.5, which the machine that runs the test may lack.
      const [a = "", b = ""] = argv.slice(-2);
      renameSync(a, `${a}.moved`);
      renameSync(b, a);
      renameSync(`${a}.moved`, b);
      return done();
    }
    if (program === "udevadm" && rest[0] === "info") {
      const at = devices.findIndex(({ path }) => argv.some((each) => each === path || each === `--name=${path}`));
      return done(at === -1 ? "" : `ID_SERIAL_SHORT=${serialOf(at)}\n`);
    }
    if (program === "udevadm") {
      for (const { path } of devices) await real.exec({ argv: ["partx", "--update", path] });
      return done();
    }
    return real.exec({ ...request, argv });
  };
  return { host: withPrivateRunDirectory({ ...real, exec }), calls: () => calls };
}

/** Fills in partition names and UUIDs from the table, because lsblk would get them from udev. */
function withTableEntries(device: LoopDevice): (partition: Partition) => Partition {
  const table = readPartitionTable(device);
  return (partition) => {
    const found = table.find(({ node }) => node === partition.path);
    return { ...partition, ...(found && { partUuid: found.uuid.toLowerCase(), label: found.name ?? "" }) };
  };
}

export async function readLoopInventory(devices: readonly LoopDevice[]): Promise<Result<DiskInventory, AppError>> {
  const paths = devices.map(({ path }) => path);
  const read = await readInventoryOfLoopPaths(createRealHost(), { mode: "live" }, paths);
  if (!read.ok) return read;
  const disks = read.value.disks.flatMap((disk): Disk[] => {
    const at = devices.findIndex(({ path }) => path === disk.path);
    const device = devices[at];
    if (device === undefined) return [];
    const identity = { serial: serialOf(at), sizeBytes: disk.sizeBytes };
    return [{ ...disk, identity, isSystemDisk: false, partitions: disk.partitions.map(withTableEntries(device)) }];
  });
  return ok({ ...read.value, disks, unknown: [] });
}

/**
 * The fake FAT mounts. Not every kernel supports FAT, so mtools copies the files out on mount and back on umount. A
 * power loss in between loses them.
 */
const fat = new Map<string, { readonly device: string; readonly isWritable: boolean }>();
const isEmptyFat = (device: string): boolean =>
  spawnSync("mdir", ["-b", "-i", device, "::/"], { encoding: "utf8" }).stdout.trim() === "";

async function mountFat(
  device: string,
  at: string,
  isWritable: boolean,
  done: () => Promise<ExecResult>,
): Promise<ExecResult> {
  if (spawnSync("minfo", ["-i", device, "::"]).status !== 0)
    return { ...(await done()), exitCode: 32, stderr: "no FAT" };
  if (!isEmptyFat(device)) runOrThrow("mcopy", "-s", "-n", "-i", device, "::/*", `${at}/`);
  fat.set(at, { device, isWritable });
  return done();
}

function unmountFat(at: string, done: () => Promise<ExecResult>): Promise<ExecResult> {
  const { device, isWritable } = fat.get(at) ?? { device: "", isWritable: false };
  fat.delete(at);
  const names = readdirSync(at).map((name) => join(at, name));
  if (isWritable && names.length > 0) runOrThrow("mcopy", "-s", "-D", "o", "-i", device, ...names, "::/");
  for (const name of names) rmSync(name, { recursive: true });
  return done();
}

export interface LoopInstallResult {
  readonly plan: InstallPlan;
  readonly result: Result<void, AppError>;
  readonly calls: number;
  /** The number of programs that had run by the end of each step. */
  readonly stepEnds: readonly number[];
}

export const formatInstallError = ({ result }: LoopInstallResult): string =>
  result.ok ? "" : formatError(result.error);

/**
 * Runs the installer as one boot of a live system. Its state starts empty, so only the disks remember earlier attempts.
 * Two devices give a mirrored system.
 */
export async function installOnLoopDevices(devices: readonly LoopDevice[], dieAt?: number): Promise<LoopInstallResult> {
  const state = liveState();
  const { host, calls } = createLoopHost(devices, dieAt);
  const inventory = await readLoopInventory(devices);
  if (!inventory.ok) throw new Error(formatError(inventory.error));
  const text = installDocumentFor(devices);
  const mirror = devices.length > 1 ? { mirror: { serial: serialOf(1) } } : {};
  const plan = planInstall({
    document: { install: { disk: { serial: serialOf(0) }, ...mirror, wipe: false } },
    documentSha256: sha256Of(text),
    inventory: inventory.value,
    image: { directory: fakeMediaDirectory, rootBytes: 4 * MIB, rootHash: "a".repeat(64), hashOffsetBytes: 3 * MIB },
    version: "0.1.0",
    args: "console=ttyS0",
    uuid: () => crypto.randomUUID(),
    intents: state.journal.intents(),
    marks: await readInstallMarkers(host, inventory.value),
  });
  const started = state.operations.begin({ kind: "install", requester: { kind: "document" }, version: "0", atMs: 1 });
  const operation = started.ok ? started.value.id : "";
  const carryOver = createLiveStateCopier({
    host,
    stateDir,
    snapshotTo: (path) => state.snapshotTo(path),
    documentText: text,
    operation,
  });
  // SQLite opens its file directly rather than through the host, so redirect the path here.
  const copy: typeof carryOver.copy = (root, step) => carryOver.copy(redirectRunPath(root), step);
  const stepEnds: number[] = [];
  const result = await executeSteps(
    plan.steps,
    { ...createInstallExecutors({ ...carryOver, copy }, fakeBootFilesDirectory), ...diskStepExecutors },
    {
      host,
      secrets: new Map(),
      journal: state.journal,
      inventory: () => readLoopInventory(devices),
      onStep: (_, stepState) => {
        if (stepState === "done") stepEnds.push(calls());
      },
    },
  );
  return { plan, result, calls: calls(), stepEnds };
}

export const installDocumentFor = (devices: readonly LoopDevice[]): string =>
  `role: single\ninstall: {disk: {serial: LOOP}${devices.length > 1 ? ", mirror: {serial: LOOP2}" : ""}, wipe: false}\n`;

function liveState(): NodeStateStore {
  const state = createInMemoryState();
  state.claim.record({ operatorCA: "x", fingerprint: "SHA256:x", atMs: 1, by: "enroll" });
  return state;
}

/** Returns the number of sectors written, from field 7 of the kernel's block statistics. */
export const readSectorsWritten = (device: LoopDevice): number =>
  Number(
    readFileSync(device.path.replace("/dev/", "/sys/block/") + "/stat", "utf8")
      .trim()
      .split(/\s+/)[6],
  );

/** Returns the first byte of the MBR's protective entry and of the entry after it. */
export const readMbrActiveFlags = ({ path }: LoopDevice): readonly number[] =>
  [446, 462].map((offset) => Number(runOrThrow("od", "-An", "-tu1", `-j${offset}`, "-N1", path)));
