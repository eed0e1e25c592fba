/** One node as a system container: the root image's contents under systemd-nspawn, with directories for its two partitions. */
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { copyFileSync, existsSync, mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { PERSISTENT_ETC_PATHS } from "../../render/parts.ts";
import { attachSerial, type SerialSession } from "../qemu/serial.ts";
import { type GuestShell, addRunOrThrowMethod } from "../qemu/shell.ts";
import { until } from "../until.ts";
import type { BridgeNetwork } from "./network.ts";
import {
  readChildPids,
  killIfPresent,
  runProgramOrThrow,
  readFileOrEmpty,
  runOnSandboxHost,
  startBackgroundProcess,
} from "./process.ts";
import {
  type ContainerTraits,
  LAB_SEGMENTS,
  listNodePorts,
  NEW_ROUTER_SEGMENT,
  type NodePort,
  type SiteService,
} from "./traits.ts";

const BOOT_TIMEOUT_MS = 120_000;
const SHUTDOWN_TIMEOUT_MS = 240_000;
const DHCP_PORT = 67;
const DNS_PORT = 53;

/** These capabilities would give a node access to the host's clock, kernel or hardware. */
const DROPPED_CAPABILITIES = [
  "SYS_TIME",
  "WAKE_ALARM",
  "SYS_MODULE",
  "SYS_RAWIO",
  "SYSLOG",
  "AUDIT_CONTROL",
  "AUDIT_READ",
];

export interface ContainerNode {
  readonly name: string;
  /** The address that the first port gets with its next lease. */
  readonly address: string;
  readonly mac: string;
  /** The node's directory on the host. Its `var` and `state` subdirectories are the node's /var and /var/lib/corium. */
  readonly directory: string;
  /** Everything printed since the last `start`. */
  readonly console: SerialSession;
  /** Runs scripts as root inside the node. */
  readonly shell: GuestShell;
  /** The process that runs the node and outlives its reboots; undefined while the node is off. */
  launcherPid(): number | undefined;
  /** The host's PID of the node's systemd; undefined while the node is off or between two boots. */
  initPid(): number | undefined;
  /** Powers the node on, and returns once its systemd runs. */
  start(): Promise<void>;
  /** Kills every process at once. Unlike on a machine, writes that were not flushed survive. */
  cut(): Promise<void>;
  /** Shuts down cleanly. */
  powerOff(): Promise<void>;
  /** Shuts down cleanly, and returns once the next boot's systemd runs. */
  reboot(): Promise<void>;
  /** Changes the last octet of `address`, and the DHCP reservation. */
  setAddress(number: number): void;
  /** Plugs the first port into another of the lab's networks, for the next boot. cctl has an address in both. */
  plugInto(segment: "site" | "second"): void;
  /** Takes a service away until `provide`, also across boots. Withholding `ntp` takes effect at the next boot. */
  withhold(service: SiteService): Promise<void>;
  provide(service: SiteService): Promise<void>;
  /** Provides or withholds the carrier. */
  setLink(isUp: boolean): Promise<void>;
  /** Gives a node that has never started its document, as an installation would. */
  placeDocument(document: string): void;
  /** Runs `k0s kubectl` on this node, and throws if it fails. */
  kubectl(args: readonly string[], stdin?: string): Promise<string>;
}

export interface ContainerNodeOptions {
  readonly name: string;
  /** The last octet of the node's IP address. */
  readonly number: number;
  readonly directory: string;
  readonly root: string;
  /** An image bundle that k0s finds at every boot. */
  readonly images?: string | undefined;
  /** The factor by which the k0s simulator shortens its waits. Defaults to 1. */
  readonly simulatorSpeed?: number;
  readonly traits?: ContainerTraits;
  readonly network: BridgeNetwork;
  readonly isDetached: boolean;
}

function prepareDirectory({ directory, number, root, simulatorSpeed = 1, traits }: ContainerNodeOptions): void {
  for (const name of ["var/lib/corium", "state", "boot"]) mkdirSync(join(directory, name), { recursive: true });
  // A test's boot loader can point this link at another release.
  rmSync(join(directory, "root"), { force: true });
  symlinkSync(root, join(directory, "root"));
  const boot = join(directory, "boot");
  copyFileSync(join(import.meta.dir, "init.sh"), join(boot, "init"));
  copyFileSync(join(import.meta.dir, "../../iso/initramfs/scripts/corium"), join(boot, "boot-script"));
  writeFileSync(join(boot, "kept"), `${PERSISTENT_ETC_PATHS.join("\n")}\n`);
  const installation = randomUUID().replaceAll("-", "");
  const settings = {
    tunnel_address: traits?.hasTunnel === true ? `10.8.0.${number}/24` : "",
    installation,
    simulator_speed: simulatorSpeed,
  };
  const lines = Object.entries(settings).map(([name, value]) => `${name}=${value}\n`);
  writeFileSync(join(boot, "settings"), lines.join(""));
}

/** run-node.sh and init.sh read this file at every boot. Only the first port can lack its carrier. */
function writePortsFile(directory: string, ports: readonly NodePort[], hasCarrier: boolean): void {
  const lines = ports.map(
    ({ name, mac, peer, segment }, index) =>
      `${name} ${mac} ${peer} ${segment.bridge} ${hasCarrier || index > 0 ? "up" : "down"}\n`,
  );
  const path = join(directory, "boot/ports");
  writeFileSync(`${path}.new`, lines.join(""));
  renameSync(`${path}.new`, path);
}

function nspawnArguments(
  { directory, number, images }: ContainerNodeOptions,
  ports: readonly NodePort[],
): readonly string[] {
  const escaped = (path: string): string => path.replaceAll(/[\\:]/g, "\\$&");
  return [
    `--directory=${directory}/root`,
    "--read-only",
    `--machine=node${number}`,
    "--hostname=localhost",
    // With --network-bridge, the ports would have a carrier before run-node.sh could withhold it.
    ...ports.map(({ name, peer }) => `--network-veth-extra=${peer}:${name}`),
    `--bind=${escaped(directory)}/var:/var`,
    `--bind=${escaped(directory)}/state:/var/lib/corium`,
    `--bind-ro=${escaped(directory)}/boot:/run/container`,
    ...(images === undefined ? [] : [`--bind-ro=${escaped(images)}:/run/images.tar`]),
    "--capability=all",
    `--drop-capability=${DROPPED_CAPABILITIES.map((name) => `CAP_${name}`).join(",")}`,
    // runc needs these for each container.
    "--system-call-filter=@keyring bpf",
    "--console=read-only",
    "--quiet",
    "--register=no",
    "--keep-unit",
    "--settings=no",
    "--link-journal=no",
    "--resolv-conf=off",
    "--timezone=off",
    "/run/container/init",
  ];
}

const readBootPid = (directory: string): number => Number(readFileOrEmpty(join(directory, "boot.pid")));

/**
 * Simulates a power loss by killing the node. Between two boots there is no process to kill, so this retries until the
 * launcher has exited.
 */
export async function cutContainerPower(directory: string, launcherPid: () => number | undefined): Promise<void> {
  await until(`the node in ${directory} to lose power`, async () => {
    const [launcher, boot] = [launcherPid(), readBootPid(directory)];
    if (launcher !== undefined && readChildPids(launcher).includes(boot)) killIfPresent(boot);
    return launcher === undefined;
  });
}

/** Creates a node that is powered off. */
export function createContainerNode(options: ContainerNodeOptions): ContainerNode {
  const { name, number, directory, network } = options;
  const [firstPort, ...otherPorts] = listNodePorts(number, options.traits ?? {});
  const { mac, peer } = firstPort;
  let ports = [firstPort, ...otherPorts];
  let [isAtSite, lastOctet] = [true, number];
  const setAddress = (next: number): void => {
    lastOctet = next;
    for (const { prefix } of [LAB_SEGMENTS.site, NEW_ROUTER_SEGMENT]) network.reserve(mac, `${prefix}.${next}`);
  };
  prepareDirectory(options);
  writePortsFile(directory, ports, true);
  setAddress(number);
  for (const port of otherPorts) network.reserve(port.mac, `${port.segment.prefix}.${number}`);
  const consoleLog = join(directory, "console.log");
  let launcher: Bun.Subprocess | undefined;
  let serial: SerialSession | undefined;

  const launcherPid = (): number | undefined =>
    launcher?.exitCode === null && launcher.signalCode === null ? launcher.pid : undefined;
  const initPid = (): number | undefined =>
    readChildPids(readBootPid(directory))
      .flatMap(readChildPids)
      .find((pid) => readFileOrEmpty(`/proc/${pid}/comm`) === "systemd\n");
  const inside = (argv: readonly string[]): readonly string[] => {
    const pid = initPid();
    if (pid === undefined) throw new Error(`${name} is not running`);
    const environment = ["HOME=/root", "PATH=/usr/local/bin:/usr/sbin:/usr/bin", "LC_ALL=C"];
    return ["nsenter", "--all", `--target=${pid}`, "/usr/bin/env", "-i", ...environment, ...argv];
  };
  const waitReady = async (limitMs: number): Promise<void> => {
    const isUp = async (): Promise<boolean> => {
      if (launcherPid() === undefined) throw new Error(`${name} failed to boot:\n${readFileOrEmpty(consoleLog)}`);
      // The socket appears right after sysinit.target, and checking for it starts no process.
      const pid = initPid();
      if (pid === undefined || !existsSync(`/proc/${pid}/root/run/dbus/system_bus_socket`)) return false;
      return (await runOnSandboxHost(inside(["systemctl", "is-active", "--quiet", "sysinit.target"]))).exitCode === 0;
    };
    await until(`systemd to start on ${name}`, isUp, { limitMs, everyMs: 100 });
  };
  const shell = addRunOrThrowMethod(name, {
    waitReady,
    run: async (script, timeoutMs) => await runOnSandboxHost(inside(["sh", "-c", script]), timeoutMs),
  });
  const waitUntilOff = async (): Promise<void> => {
    await until(`${name} to power off`, async () => launcherPid() === undefined, { limitMs: SHUTDOWN_TIMEOUT_MS });
  };
  const setAvailable: Readonly<Record<SiteService, (isAvailable: boolean) => Promise<void>>> = {
    carrier: async (isUp) => {
      writePortsFile(directory, ports, isUp);
      if (initPid() !== undefined)
        await runProgramOrThrow([...network.enter, "ip", "link", "set", peer, isUp ? "up" : "down"]);
    },
    dhcp: (isAvailable) => network.setBlocked(mac, DHCP_PORT, !isAvailable),
    dns: (isAvailable) => network.setBlocked(mac, DNS_PORT, !isAvailable),
    // A container has no clock of its own, so only the file with which timesyncd reports a response comes late.
    ntp: async (isAvailable) => {
      const marker = join(directory, "boot/no-ntp");
      if (!isAvailable) return writeFileSync(marker, "");
      rmSync(marker, { force: true });
      if (initPid() !== undefined) await shell.must("touch /run/systemd/timesync/synchronized");
    },
  };
  return {
    name,
    get address() {
      return `${(isAtSite ? network.getSiteSegment() : LAB_SEGMENTS.second).prefix}.${lastOctet}`;
    },
    setAddress,
    plugInto: (segment) => {
      isAtSite = segment === "site";
      ports = [{ ...firstPort, segment: LAB_SEGMENTS[segment] }, ...otherPorts];
      network.reserve(mac, `${LAB_SEGMENTS[segment].prefix}.${lastOctet}`);
      writePortsFile(directory, ports, true);
    },
    mac,
    directory,
    shell,
    launcherPid,
    initPid,
    get console() {
      if (serial === undefined) throw new Error(`${name} was never started`);
      return serial;
    },
    start: async () => {
      if (launcherPid() !== undefined) throw new Error(`${name} is already running`);
      const offset = Bun.file(consoleLog).size;
      const argv = [
        ...network.enter,
        join(import.meta.dir, "run-node.sh"),
        directory,
        ...nspawnArguments(options, ports),
      ];
      launcher = startBackgroundProcess(argv, consoleLog, options.isDetached);
      const follow = ["--follow", `--pid=${launcher.pid}`, `--bytes=+${offset + 1}`, consoleLog];
      serial = attachSerial(spawn("tail", follow, { stdio: ["ignore", "pipe", "ignore"] }).stdout, name);
      await waitReady(BOOT_TIMEOUT_MS);
    },
    cut: () => cutContainerPower(directory, launcherPid),
    powerOff: async () => {
      await shell.run("systemctl poweroff");
      await waitUntilOff();
    },
    reboot: async () => {
      const before = initPid();
      await shell.run("systemctl reboot");
      await until(`${name} to shut down`, async () => initPid() !== before, { limitMs: SHUTDOWN_TIMEOUT_MS });
      await waitReady(BOOT_TIMEOUT_MS);
    },
    withhold: (service) => setAvailable[service](false),
    provide: (service) => setAvailable[service](true),
    setLink: setAvailable.carrier,
    placeDocument: (document) => {
      mkdirSync(join(directory, "state/etc/corium"), { recursive: true });
      writeFileSync(join(directory, "state/etc/corium/config.yaml"), document, { mode: 0o600 });
    },
    kubectl: async (args, stdin) => await runProgramOrThrow(inside(["k0s", "kubectl", ...args]), 180_000, stdin),
  };
}
