/**
 * Boots the machines of a cluster file over the network. dnsmasq points their firmware to iPXE, and iPXE loads the rest
 * from an HTTP server in this process. Neither writes a file, and dnsmasq ends with cctl, however that ends.
 */
import { spawn } from "node:child_process";
import { type Server, createServer } from "node:http";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import { buildDnsmasqArgv, buildSetprivArgv } from "./argv.ts";
import { NETBOOT_CONNECTION_LIMITS, limitConnections } from "./connections.ts";
import { findPxeDirectories } from "./image.ts";
import { createLeaseTracker } from "./leases.ts";
import {
  LOADER_DIRECTORY,
  NETBOOT_HTTP_PORT,
  NETBOOT_STAGES,
  type NetbootInterface,
  type NetbootOptions,
  type NetbootServer,
} from "./model.ts";
import { isDnsmasqReadyLine, parseDnsmasqFailure, parseInterfaceNames, parsePxeClientMac } from "./parse.ts";
import { selectNetbootInterface } from "./select.ts";
import { type BootingMachine, type NetbootSite, handleNetbootRequest } from "./serve.ts";

export type { NetbootOptions, NetbootServer } from "./model.ts";

type NetbootContext = Pick<CctlContext, "files"> & { readonly io: Pick<CctlContext["io"], "env"> };

/** Limits what other hosts on the network can make cctl remember and print. */
const MAX_REPORTED_LINES = 1000;

interface NetbootResources extends Pick<NetbootSite, "directories" | "network"> {
  readonly dnsmasqProgram: string;
  readonly setprivProgram: string;
}

/** Finds all that the network boot needs on this computer, and starts nothing. */
export async function findNetbootResources(
  context: NetbootContext,
  options: Pick<NetbootOptions, "image" | "interfaceName" | "acknowledgesPcr7">,
): Promise<Result<NetbootResources, AppError>> {
  if (process.platform !== "linux") {
    return fail("netboot", "--netboot works only on Linux", {
      hint: "boot the machines from an ISO instead; see `cctl iso customize --help`",
    });
  }
  const isDnsmasqRoot = process.geteuid?.() === 0;
  const directories = await findPxeDirectories(context.files, options.image, { isDnsmasqRoot });
  if (!directories.ok) return directories;
  const network = await findInterface(context, options.interfaceName);
  if (!network.ok) return network;
  const dnsmasqProgram = await findProgram(context, "dnsmasq", "dnsmasq-base");
  if (!dnsmasqProgram.ok) return dnsmasqProgram;
  const setprivProgram = await findProgram(context, "setpriv", "util-linux");
  if (!setprivProgram.ok) return setprivProgram;
  return ok({
    directories: directories.value,
    network: network.value,
    dnsmasqProgram: dnsmasqProgram.value,
    setprivProgram: setprivProgram.value,
  });
}

export async function startNetboot(
  context: NetbootContext,
  options: NetbootOptions,
): Promise<Result<NetbootServer, AppError>> {
  const resources = await findNetbootResources(context, options);
  if (!resources.ok) return resources;
  const { directories, network, dnsmasqProgram, setprivProgram } = resources.value;
  const [firstDirectory = ""] = directories.values();
  const machines = new Map<string, BootingMachine>(options.machines.map(({ name, mac }) => [mac, { name, mac }]));
  const unknownMacs = new Set<string>();
  const reported = new Set<string>();
  const reportOnce = (line: string): void => {
    if (reported.has(line) || reported.size >= MAX_REPORTED_LINES) return;
    reported.add(line);
    options.report(line);
  };
  const onPxeRequest = (mac: string): void => {
    const machine = machines.get(mac);
    if (machine !== undefined) machine.stage = NETBOOT_STAGES.offered;
    else if (unknownMacs.size < MAX_REPORTED_LINES) {
      unknownMacs.add(mac);
      reportOnce(`ignored a network boot request from ${mac}, which is not in the cluster file`);
    }
  };

  const { files } = context;
  const leases = createLeaseTracker();
  const site = { files, directories, network, machines, leases, options, reportOnce };
  const http = await startHttpServer(site);
  if (!http.ok) return http;
  const argv = [
    ...buildSetprivArgv(setprivProgram, findSudoUser()),
    ...buildDnsmasqArgv({
      program: dnsmasqProgram,
      network,
      loaderDirectory: join(firstDirectory, LOADER_DIRECTORY),
      macs: [...machines.keys()],
    }),
  ];
  const dnsmasq = await startDnsmasq(argv, onPxeRequest);
  if (!dnsmasq.ok) {
    await closeHttpServer(http.value);
    return dnsmasq;
  }
  return ok({
    addressesOf: leases.listInstallerAddresses,
    stageOf: (mac) =>
      machines.get(mac)?.stage ?? (options.prefersDisk(mac) ? NETBOOT_STAGES.waitingForDisk : NETBOOT_STAGES.waiting),
    unknownMacs: () => [...unknownMacs],
    failure: dnsmasq.value.failure,
    close: async () => {
      await Promise.all([dnsmasq.value.stop(), closeHttpServer(http.value)]);
    },
  });
}

/** Returns the user that this process acts as, if root started it for that user (sudo.main.ts). */
function findSudoUser(): { readonly uid: number; readonly gid: number } | undefined {
  const [uid = 0, gid = 0] = [process.geteuid?.(), process.getegid?.()];
  return process.getuid?.() === 0 && uid !== 0 ? { uid, gid } : undefined;
}

async function findInterface({ files }: NetbootContext, name: string): Promise<Result<NetbootInterface, AppError>> {
  const table = await files.readText("/proc/net/dev");
  return selectNetbootInterface(name, networkInterfaces(), table.ok ? parseInterfaceNames(table.value) : []);
}

async function findProgram(
  { files, io }: NetbootContext,
  name: string,
  debianPackage: string,
): Promise<Result<string, AppError>> {
  // The PATH of an ordinary user lacks the sbin directories on Debian.
  const directories = [...(io.env["PATH"] ?? "").split(":"), "/usr/sbin", "/sbin"];
  for (const directory of directories.filter((each) => each.startsWith("/"))) {
    const stat = await files.stat(join(directory, name));
    if (stat.ok && stat.value?.kind === "file") return ok(join(directory, name));
  }
  return fail("netboot", `--netboot needs ${name}, which is not installed`, {
    hint: `on Debian or Ubuntu, run: sudo apt-get install ${debianPackage}`,
  });
}

function startHttpServer(site: NetbootSite): Promise<Result<Server, AppError>> {
  const server = createServer((request, response) => {
    // A machine that is reset during a download closes the connection, which is not an error of ours.
    handleNetbootRequest(site, request, response).catch(() => response.destroy());
  });
  limitConnections(server, NETBOOT_CONNECTION_LIMITS);
  server.on("drop", () => site.reportOnce(`refused a connection, because ${server.maxConnections} are already open`));
  const { address } = site.network;
  return new Promise((settle) => {
    server.on("error", ({ code }: NodeJS.ErrnoException) =>
      settle(
        code === "EADDRINUSE"
          ? fail("netboot", `TCP port ${NETBOOT_HTTP_PORT} on ${address} is already in use`, {
              hint: "network boot may already be running on this interface; `sudo ss -tlpn` shows the program",
            })
          : fail("netboot", `failed to listen on ${address}:${NETBOOT_HTTP_PORT} (${code})`),
      ),
    );
    server.listen(NETBOOT_HTTP_PORT, address, () => settle(ok(server)));
  });
}

function closeHttpServer(server: Server): Promise<void> {
  return new Promise((settle) => {
    server.close(() => settle());
    server.closeAllConnections();
  });
}

interface RunningDnsmasq {
  readonly failure: () => AppError | undefined;
  readonly stop: () => Promise<void>;
}

/** Starts dnsmasq and waits until it is serving or has exited. */
function startDnsmasq(
  [program = "", ...args]: readonly string[],
  onPxeRequest: (mac: string) => void,
): Promise<Result<RunningDnsmasq, AppError>> {
  // In a session of its own, dnsmasq does not get the terminal's Ctrl-C and is not reported as having failed.
  const child = spawn(program, args, { env: { LC_ALL: "C" }, stdio: ["ignore", "ignore", "pipe"], detached: true });
  let lastLines: readonly string[] = [];
  let failure: AppError | undefined;
  let isStopping = false;
  const exited = new Promise<AppError>((settle) => {
    child.on("error", ({ message }) => settle(appError("netboot", `failed to start dnsmasq: ${message}`)));
    child.on("close", (code, signal) => settle(parseDnsmasqFailure(lastLines, signal ?? `exit status ${code}`)));
  });
  const stop = async (): Promise<void> => {
    isStopping = true;
    child.kill("SIGKILL");
    await exited;
  };
  return new Promise((settle) => {
    createInterface({ input: child.stderr }).on("line", (line) => {
      lastLines = [...lastLines.slice(-9), line];
      if (isDnsmasqReadyLine(line)) settle(ok({ failure: () => failure, stop }));
      const mac = parsePxeClientMac(line);
      if (mac !== undefined) onPxeRequest(mac);
    });
    void exited.then((error) => {
      if (!isStopping) failure = error;
      return settle(err(error));
    });
  });
}
