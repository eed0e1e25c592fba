/**
 * A fake machine before its first boot, for end-to-end bootstrap tests. Disks are modeled coarsely, while k0s and the
 * files behave as on a node.
 */
import type { DocumentSearchResult } from "../../config/sources/source.ts";
import type { DiskInventory, DiskProbeFilter } from "../../lib/core/disk.ts";
import type { BootFacts } from "../../lib/core/paths.ts";
import type { StepExecutorsByKind, StepExecutor } from "../../lib/core/step.ts";
import type { NodeStateStore } from "../../state/open.ts";
import type { FakeHost } from "./fake-host.ts";
import type { BootstrapServices } from "../../supervisor/first-boot/bootstrap-services.ts";
import { gzipSync } from "node:zlib";
import { findDocument } from "../../config/sources/find-document.ts";
import { k0sStepExecutors } from "../../k0s/run-steps.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { ok } from "../../lib/core/result.ts";
import { luksStepExecutors } from "../../luks/run-steps.ts";
import { createNodeStepExecutors } from "../../provision/first-boot/steps.ts";
import type { StorageStep } from "../../provision/storage/entry-plan.ts";
import { wireguardExecutors } from "../../wireguard/run-steps.ts";
import { createStateStore } from "../../state/open.ts";
import { fakeHost } from "./fake-host.ts";
import { fakeK0s } from "./fake-k0s.ts";
import { getRecordedInventory } from "../machines/machines.ts";
import { parseBootstrapStatus } from "../../supervisor/node/lifecycle/bootstrap-status.ts";
import { createBootstrapReporter } from "../../supervisor/first-boot/reporter.ts";
import { checkFilesUpToDate, writeFiles } from "../../lib/files/write.ts";
import { copyDatabase } from "./copied-database.ts";
import { simulateStorageStep } from "./fake-disks/simulate-step.ts";

export interface FirstBootMachine {
  readonly host: FakeHost;
  readonly state: NodeStateStore;
  inventory: DiskInventory;
  /** The serial numbers of the disks that became array members. */
  readonly destroyed: string[];
  isMounted: boolean;
}

export const firstBootPaths = nodePaths();
const addresses = JSON.stringify([
  { ifname: "lo", flags: ["LOOPBACK", "UP"], addr_info: [] },
  {
    ifname: "eth0",
    flags: ["UP", "LOWER_UP"],
    addr_info: [{ family: "inet", local: "192.168.1.10", prefixlen: 24, scope: "global" }],
  },
]);

export const RAID_NODE_DOCUMENT = `role: single
raid:
  - {name: data, level: 1, devices: [{serial: A}, {serial: B}], mountPoint: /var/lib/k0s}
upgrades: {automatic: download, source: {url: https://localhost/corium}, schedule: "Sun 03:00"}
`;

export function createFirstBootMachine(
  document: string | undefined,
  more: Readonly<Record<string, string>> = {},
): FirstBootMachine {
  const state = createStateStore(copyDatabase());
  const k0s = fakeK0s();
  const created: FirstBootMachine = {
    state,
    inventory: getRecordedInventory("blank-pair"),
    destroyed: [],
    isMounted: false,
    host: fakeHost({
      files: {
        "/proc/meminfo": "MemTotal: 4000000 kB\n",
        "/proc/sys/kernel/hostname": "corium\n",
        "/proc/sys/kernel/osrelease": "6.12.0\n",
        "/sys/fs/cgroup/cgroup.controllers": "cpu\n",
        "/run/systemd/timesync/synchronized": "",
        "/usr/lib/clock-epoch": "",
        "/var/lib/corium/etc/machine-id": "0123456789abcdef0123456789abcdef\n",
        "/etc/machine-id": "0123456789abcdef0123456789abcdef\n",
        ...(document === undefined ? {} : { "/usr/share/corium/config.yaml": document }),
        ...more,
      },
      programs: {
        k0s: k0s.program,
        ip: ({ argv }) => (argv.includes("addr") ? addresses : "[]"),
        hostname: ({ argv }, fake) => {
          fake.put("/proc/sys/kernel/hostname", `${argv[1] ?? ""}\n`);
          return "";
        },
        storage: ({ stdinText }) => {
          const step = JSON.parse(stdinText) as StorageStep;
          created.inventory = simulateStorageStep(created.inventory, step, true);
          if (step.kind === "raid:create")
            created.destroyed.push(...step.members.map(({ identity }) => identity.serial ?? ""));
          if (step.kind === "disk:mount") created.isMounted = true;
          return "";
        },
      },
    }),
  };
  return created;
}

/** Simulates each storage step with a single call. The storage modules have their own crash tests. */
function storageExecutors(target: FirstBootMachine): StepExecutorsByKind<StorageStep> {
  const filesOf = (step: StorageStep) => (step.kind === "disk:mount" || step.kind === "raid:config" ? step.files : []);
  const simulate = <S extends StorageStep>(isDone: (step: S) => boolean): StepExecutor<S> => ({
    argv: () => [],
    check: async (step, { host }) => (isDone(step) ? checkFilesUpToDate(host, filesOf(step)) : ok("todo")),
    run: async (step, { host }) => {
      await writeFiles(host, filesOf(step));
      if (step.kind !== "raid:config") await host.exec({ argv: ["storage", step.kind], stdin: JSON.stringify(step) });
      return ok(undefined);
    },
  });
  return {
    "disk:wipe": simulate(() => target.inventory.arrays.length === 0),
    "disk:filesystem": simulate(
      ({ uuid }) =>
        target.inventory.arrays.some((each) => each.filesystemUuid === uuid) ||
        target.inventory.disks.some(({ signatures }) => signatures[0]?.uuid === uuid),
    ),
    "disk:mount": simulate(() => target.isMounted),
    "disk:unmount": simulate(() => true),
    "raid:create": simulate(({ uuid }) => target.inventory.arrays.some((each) => each.uuid === uuid)),
    "raid:assemble": simulate(() => true),
    "raid:config": simulate(() => true),
    ...luksStepExecutors,
  };
}

function hideUnprobedContent(inventory: DiskInventory, shouldProbe: DiskProbeFilter = () => true): DiskInventory {
  const skipped = inventory.disks.filter((disk) => !shouldProbe(disk));
  return {
    ...inventory,
    disks: inventory.disks.map((disk) => (skipped.includes(disk) ? { ...disk, signatures: [] } : disk)),
    unknown: [...inventory.unknown, ...skipped.map(({ path }) => `${path}: its content was not read`)],
  };
}

export function createFakeBootstrapServices(
  target: FirstBootMachine,
  changes: Partial<BootstrapServices> = {},
): BootstrapServices {
  const { host, state } = target;
  const boot: BootFacts = { mode: "disk" };
  return {
    host: withEnableSymlinks(host),
    paths: firstBootPaths,
    boot,
    version: "0.1.0",
    cmdline: "",
    reporter: createBootstrapReporter(host.files, firstBootPaths.runDir, "bootstrap", () => undefined),
    // Every simulated process is this one, so treat any running operation as left by a dead process.
    state: {
      ...state,
      operations: {
        ...state.operations,
        abandoned: () => {
          const running = state.operations.running();
          return running === undefined ? [] : [running];
        },
      },
    },
    findDocument: (): Promise<DocumentSearchResult> => findDocument(host, { paths: firstBootPaths, boot, cmdline: "" }),
    readInventory: async (shouldProbe) => ok(hideUnprobedContent(target.inventory, shouldProbe)),
    executors: (ports) => ({
      ...createNodeStepExecutors(ports),
      ...storageExecutors(target),
      ...wireguardExecutors,
      ...k0sStepExecutors,
    }),
    openBucket: () => {
      throw new Error("this test has no bucket");
    },
    installExecutors: () => {
      throw new Error("a node that boots from disk installs nothing");
    },
    ...changes,
  };
}

/**
 * Makes `enable` create the symlink as `systemctl enable` does, because that link must be persisted. The plain fake
 * only sets a flag.
 */
export function withEnableSymlinks(host: FakeHost): FakeHost {
  const enable = async (unit: string) => {
    const enabled = await host.systemd.enable(unit);
    const target = `/etc/systemd/system/${unit}`;
    if (enabled.ok) host.put(`/etc/systemd/system/multi-user.target.wants/${unit}`, "", { kind: "symlink", target });
    return enabled;
  };
  return { ...host, systemd: { ...host.systemd, enable } };
}

export function createFakeJoinToken(user: string, ca: string, server = "https://192.0.2.10:6443"): string {
  const authority = Buffer.from(ca).toString("base64");
  const kubeconfig = {
    clusters: [{ cluster: { server, "certificate-authority-data": authority } }],
    contexts: [{ name: "k0s", context: { user } }],
    "current-context": "k0s",
    users: [{ name: user, user: { token: "abcdef.0123456789abcdef" } }],
  };
  return gzipSync(JSON.stringify(kubeconfig)).toString("base64");
}

export const readFakeBootstrapStatus = ({ host }: FirstBootMachine) =>
  parseBootstrapStatus(host.text("/run/corium/bootstrap.json") ?? "");
/**
 * Captures what defines the node: persistent files, disks, the k0s unit and database records. UUIDs differ between
 * runs, so they are numbered in order of appearance, which keeps their cross-references comparable.
 */
export function snapshotNodeState(target: FirstBootMachine): unknown {
  const names = new Map<string, string>();
  const node = {
    arrays: target.inventory.arrays,
    kept: target.host.paths("/var/lib/corium/etc").map((path) => [path, target.host.text(path)]),
    k0s: target.host.unitTable.get("k0scontroller.service")?.activeState,
    marker: target.host.text(firstBootPaths.marker) !== undefined,
    baseline: target.state.baseline.get()?.hostname,
    operations: target.state.operations.list().map(({ kind, phase }) => [kind, phase]),
    owned: target.state.owned.list().map(({ name, uuid, filesystemUuid }) => [name, uuid, filesystemUuid]),
  };
  // Normalize the UUID spellings that JSON, systemd escaping and md's colons produce.
  const text = JSON.stringify(node, null, 1).replaceAll("\\\\x2d", "-");
  const uuid = /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{8}(?::[0-9a-f]{8}){3}/g;
  return text.replace(uuid, (found) => {
    const key = found.replace(/[-:]/g, "");
    names.set(key, names.get(key) ?? `uuid ${names.size + 1}`);
    return names.get(key) ?? "";
  });
}

export function powerOnFirstBootMachine(target: FirstBootMachine): void {
  target.isMounted = false;
  target.host.boot();
  // The fake remembers that a unit was enabled, but real systemd looks for the symlink, which must have been persisted.
  const unit = target.host.unitTable.get("k0scontroller.service");
  const link = "/etc/systemd/system/multi-user.target.wants/k0scontroller.service";
  if (unit !== undefined && target.host.node(link) === undefined) {
    Object.assign(unit, { isEnabled: false, activeState: "inactive", subState: "dead" });
  }
}
