/** Crashes an installation at every host call. The live system that runs it loses all of its state in a power loss. */
// budget: 900 s
import { afterAll, describe, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { diskStepExecutors } from "../../disks/run-steps.ts";
import { formatError } from "../../lib/core/app-error.ts";
import { formatFinding } from "../../lib/core/finding.ts";
import { executeSteps } from "../../provision/machine/execute.ts";
import type { InstallStateCopier } from "../../provision/install/run-steps.ts";
import { createInstallExecutors } from "../../provision/install/run-steps.ts";
import { finishInterruptedInstall } from "../../provision/install/write-table.ts";
import { readInstallMarkers, unmountInstallLeftovers } from "../../provision/install/interrupted-install.ts";
import { planInstall } from "../../provision/install/plan.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { createStateStore } from "../../state/open.ts";
import { createLiveStateCopier } from "../../supervisor/first-boot/carry-over.ts";
import type { FakeProgram } from "../support/fake-host.ts";
import { fakeHost } from "../support/fake-host.ts";
import type { CrashTestSubject, CrashMode } from "./crash-points.ts";
import { POWER_LOSS_MODES, runAtEveryCrashPoint, ALL_CRASH_MODES } from "./crash-points.ts";
import { VolatileDisk } from "../support/fake-disks/volatile-disk.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { copyDatabase } from "../support/copied-database.ts";
import { SimulatedBlockLayer } from "../support/fake-disks/block-layer.ts";
import { mirrorFileWriteToDisk } from "../support/fake-disks/mounts.ts";
import { createDiskPrograms } from "../support/fake-disks/programs.ts";
import { publishDevices } from "../support/fake-disks/publish.ts";
import { readCachedInventory } from "./cached-inventory.ts";

const GIB = 1024 ** 3;
const text = "role: single\ninstall: {disk: {serial: SYS}}\n";
const documentSha256 = sha256Of(text);
const medium = "/run/corium/medium/corium";
const bootFiles = "/usr/share/corium/boot";
/** SQLite needs a real directory. This one stands in for the mounted state partition while the database is copied. */
const tempDirectory = mkdtempSync("/dev/shm/corium-crash-");
afterAll(() => rmSync(tempDirectory, { recursive: true, force: true }));

const old = { guid: "99999999-0000-4000-8000-000000000001", partitions: [] };
const contents: Readonly<
  Record<string, { readonly wipe: boolean; readonly areas: Readonly<Record<string, unknown>> }>
> = {
  "a blank disk, without consent to wipe": { wipe: false, areas: {} },
  "a disk with somebody's data, which may go": {
    wipe: true,
    areas: {
      "0:pmbr": true,
      "0:table": old,
      "0:backup-table": old,
      [`${1024 ** 2}:super`]: { type: "ext4", run: -1, uuid: "a" },
    },
  },
};

interface Sabotage {
  readonly machine?: (machine: SimulatedBlockLayer) => void;
  readonly programs?: Readonly<Record<string, FakeProgram>>;
}

function createSubject(content: string, sabotage: Sabotage = {}, onCall?: () => void): CrashTestSubject {
  const { wipe, areas } = contents[content] ?? { wipe: false, areas: {} };
  const disks = ["SYS", "BYSTANDER", "BLANK"].map((serial) => new VolatileDisk(serial, 16 * GIB));
  const [system, bystander] = disks;
  for (const [name, value] of Object.entries(areas)) system?.put(name, value);
  bystander?.put("0:super", { type: "ext4", run: -1, uuid: "e" });
  const machine = new SimulatedBlockLayer(disks);
  machine.tearsMbr = true;
  const host = fakeHost({
    ...(onCall === undefined ? {} : { onCall }),
    keptEtc: null,
    onWrite: (path, node) => mirrorFileWriteToDisk(machine, path, node),
    programs: { ...createDiskPrograms(machine), ...sabotage.programs },
    files: {
      [`${medium}/root.img`]: "squashfs and its tree",
      [`${medium}/vmlinuz`]: "kernel",
      [`${medium}/initrd`]: "initramfs",
      [`${bootFiles}/boot.img`]: "b".repeat(512),
      [`${bootFiles}/core.img`]: "c".repeat(2048),
      ...Object.fromEntries(
        ["shimx64.efi", "grubx64.efi", "mmx64.efi", "grub.cfg"].map((name) => [`${bootFiles}/${name}`, name]),
      ),
      "/etc/machine-id": "0123456789abcdef0123456789abcdef\n",
      "/var/lib/corium/api/server.pem": "identity",
    },
  });
  sabotage.machine?.(machine);
  publishDevices(machine, host);
  let openState: NodeStateStore | undefined;
  const state = () => (openState ??= createStateStore(copyDatabase()));
  const inventory = () => readCachedInventory(host, machine, "live");

  /** Wraps the real state copier so that the database is written to a real directory. */
  function carryOver(operation: string): InstallStateCopier {
    const real = createLiveStateCopier({
      host,
      stateDir: "/var/lib/corium",
      snapshotTo: (path) => state().snapshotTo(path),
      documentText: text,
      operation,
    });
    return {
      isComplete: (root, step) => real.isComplete(root, step),
      copy: async (root, step) => {
        rmSync(tempDirectory, { recursive: true, force: true });
        mkdirSync(tempDirectory, { recursive: true });
        machine.mounts = machine.mounts.map((mount) =>
          mount.point === root ? { ...mount, alias: tempDirectory } : mount,
        );
        return real.copy(tempDirectory, step);
      },
    };
  }

  /** Simulates the first boot from disk, which completes an interrupted last step of the installation. */
  async function firstBoot(): Promise<string | undefined> {
    const uuid = machine
      .devices()
      .map((device) => device.partition)
      .find((part) => part?.number === 7)?.uuid;
    const finished = await finishInterruptedInstall(host, `/dev/disk/by-partuuid/${uuid ?? ""}`);
    return finished.ok ? undefined : formatError(finished.error);
  }

  return {
    host,
    async run() {
      await unmountInstallLeftovers(host);
      const found = await inventory();
      if (!found.ok) return formatError(found.error);
      const plan = planInstall({
        document: { install: { disk: { serial: "SYS" }, wipe } },
        documentSha256,
        inventory: found.value,
        image: { directory: medium, rootBytes: 21, rootHash: "a".repeat(64), hashOffsetBytes: 9 },
        version: "0.1.0",
        args: "console=ttyS0",
        uuid: () => host.random.uuid(),
        intents: state().journal.intents(),
        marks: await readInstallMarkers(host, found.value),
      });
      const errors = plan.findings.filter(({ severity }) => severity === "error");
      if (errors.some(({ code }) => code === "installed")) return firstBoot();
      if (errors.length > 0) return errors.map(formatFinding).join("\n");
      const running = state().operations.running();
      const started =
        running ??
        state().operations.begin({ kind: "install", requester: { kind: "document" }, version: "0", atMs: 1 });
      const operation = "id" in started ? started.id : started.ok ? started.value.id : "";
      const done = await executeSteps(
        plan.steps,
        { ...createInstallExecutors(carryOver(operation), bootFiles), ...diskStepExecutors },
        { host, secrets: new Map(), journal: state().journal, inventory },
      );
      return done.ok ? undefined : formatError(done.error);
    },
    tear: (stage) => void (machine.tearStage = stage),
    powerCut(remains) {
      machine.powerCut(remains);
      openState?.close();
      openState = undefined;
      host.boot();
      publishDevices(machine, host);
    },
    violations: () =>
      disks.filter((disk) => disk !== system && disk.writes > 0).map(({ serial }) => `disk ${serial} was written`),
    state: () => normalizeIds(JSON.stringify(machine.visible(), null, 1)),
    promises: () => {
      // Once a partition table is readable, all later runs must keep it.
      const known = [...machine.attached.values()].find((devices) => devices.length === 1 + 8);
      return [known?.[0]?.gpt?.guid ?? []].flat();
    },
    fingerprint: () =>
      JSON.stringify([machine.contents(), host.paths("/run/corium/install"), state().journal.intents().length]),
  };
}

/** Replaces UUIDs with their order of appearance and zeroes mkfs run numbers, so that runs can be compared. */
function normalizeIds(found: string): string {
  const names = new Map<string, string>();
  return found
    .replace(/"run": \d+/g, '"run": 0')
    .replace(/[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|\b[0-9a-f]{32}\b/g, (each) => {
      const key = each.replaceAll("-", "");
      names.set(key, names.get(key) ?? `uuid ${names.size + 1}`);
      return names.get(key) ?? "";
    })
    .replace(/"uuid": "[0-9a-f]{8}"/g, '"uuid": "volume"');
}

/** sfdisk writes a partition table in five stages. */
const STAGES: readonly CrashMode[] = [1, 2, 3, 4, 5].map((stage) => ({ fate: "during", cache: "dropped", stage }));
const ways = [...ALL_CRASH_MODES, ...STAGES];
/**
 * Failed calls are tested only on the blank disk, because the storage tests already cover them for the wipe before the
 * partition table.
 */
const modesByContent: Readonly<Record<string, readonly CrashMode[]>> = {
  "a blank disk, without consent to wipe": ways,
};

test.each(Object.keys(contents))(
  "resumes and reaches the same end state after a power loss, process crash or failed call at any point (%s)",
  async (content) => {
    const { calls, deaths, flaws } = await runAtEveryCrashPoint((onCall) => createSubject(content, {}, onCall), {
      ways: modesByContent[content] ?? [...POWER_LOSS_MODES, ...STAGES],
    });
    expect(flaws.slice(0, 12)).toEqual([]);
    expect(calls).toBeGreaterThan(100);
    expect(deaths).toBeGreaterThan(200);
  },
  600_000,
);

describe("negative controls: the check detects", () => {
  const blank = "a blank disk, without consent to wipe";
  const controls: Readonly<Record<string, Sabotage & { readonly finds: RegExp; readonly ways: readonly CrashMode[] }>> =
    {
      "a kernel that does not look at the backup table": {
        machine: (machine) => void (machine.readsBackup = false),
        ways: STAGES,
        finds: /contains data: gpt/,
      },
      "disks that ignore flushes": {
        machine: ({ disks }) => disks.forEach((disk) => (disk.isLying = true)),
        ways,
        finds: /chosen anew/,
      },
    };
  test.each(Object.entries(controls))(
    "%s",
    async (_, { finds, ways: tried, ...sabotage }) => {
      const options = { ways: tried, isControl: true };
      const { flaws } = await runAtEveryCrashPoint((onCall) => createSubject(blank, sabotage, onCall), options);
      expect(flaws[0]?.problem).toMatch(finds);
    },
    600_000,
  );
});
