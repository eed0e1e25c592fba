/**
 * Handles the HTTP requests of booting machines. A machine is identified by the MAC address that responses to it are
 * sent to, never by what its request claims. Only a host that forges that address can get another machine's overlay.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import { join } from "node:path";
import { formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import { ARCHITECTURE_NAMES, ARCHITECTURES } from "../../lib/core/architecture.ts";
import { StreamError } from "../../lib/core/byte-stream.ts";
import type { Files } from "../../lib/core/ports.ts";
import { NETBOOT_CONNECTION_LIMITS, sendChunks } from "./connections.ts";
import { type PxeDirectories, listPxeFiles } from "./image.ts";
import type { LeaseTracker } from "./leases.ts";
import {
  LOADER_DIRECTORY,
  NETBOOT_STAGES,
  type NetbootInterface,
  type NetbootMachine,
  type NetbootOptions,
  OVERLAY_FILE,
  START_SCRIPT,
  formatNetbootUrl,
} from "./model.ts";
import { parseByteRange, parseNeighbourMac } from "./parse.ts";
import { renderStartScript } from "./render.ts";

/** A listed machine and how far it has come. */
export interface BootingMachine extends NetbootMachine {
  /** Absent until the machine sends a request, which one that boots straight from its disk never does. */
  stage?: string;
}

export interface NetbootSite {
  readonly files: Files;
  readonly directories: PxeDirectories;
  readonly network: NetbootInterface;
  /** The listed machines, by MAC address. */
  readonly machines: ReadonlyMap<string, BootingMachine>;
  readonly leases: LeaseTracker;
  readonly options: Pick<NetbootOptions, "overlayFor" | "prefersDisk" | "acknowledgesPcr7">;
  /** Reports a line, unless it has been reported before. */
  readonly reportOnce: (line: string) => void;
}

export async function handleNetbootRequest(
  site: NetbootSite,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const address = request.socket.remoteAddress ?? "";
  const neighbours = await site.files.readText("/proc/net/arp");
  const mac = neighbours.ok ? parseNeighbourMac(neighbours.value, address, site.network.name) : undefined;
  const machine = site.machines.get(mac ?? "");
  if (machine === undefined) {
    site.reportOnce(
      `refused a download by ${address} (${mac ?? "not on this network"}), which is not in the cluster file`,
    );
    return send(response, 403, "this machine is not in the cluster file\n");
  }
  if (request.method !== "GET" && request.method !== "HEAD") return send(response, 405, "method not allowed\n");
  const [, prefix, name = ""] = /^\/(\w+)\/(.*)$/.exec(request.url ?? "") ?? [];
  const architecture = ARCHITECTURE_NAMES.find((each) => each === prefix);
  if (architecture === undefined) return send(response, 404, "not found\n");
  site.leases.recordRequest(machine.mac, address, name);
  const directory = site.directories.get(architecture);
  if (directory === undefined) {
    machine.stage = `no PXE files for ${architecture}`;
    site.reportOnce(
      `${machine.name} is an ${architecture} machine; pass --netboot a directory that also contains pxe-${architecture}`,
    );
    return send(response, 404, `no PXE files for ${architecture}\n`);
  }
  if (name === START_SCRIPT) {
    const prefersDisk = site.options.prefersDisk(machine.mac);
    machine.stage = prefersDisk ? NETBOOT_STAGES.disk : NETBOOT_STAGES.kernel;
    const loader = join(directory, LOADER_DIRECTORY, ARCHITECTURES[architecture].ipxeUefiLoader);
    const isOwnLoader = await isShippedLoader(site.files, loader, request.headers["user-agent"] ?? "");
    const baseUrl = formatNetbootUrl(site.network, architecture);
    const { acknowledgesPcr7 = false } = site.options;
    return send(
      response,
      200,
      renderStartScript({ architecture, baseUrl, prefersDisk, isOwnLoader, acknowledgesPcr7 }),
    );
  }
  if (name === OVERLAY_FILE) {
    const overlay = await site.options.overlayFor(machine.mac);
    if (overlay.ok) return send(response, 200, overlay.value);
    site.reportOnce(`${machine.name} cannot boot the installer: ${formatErrorOnOneLine(overlay.error)}`);
    return send(response, 500, "failed to build the overlay\n");
  }
  if (!listPxeFiles(architecture).includes(name)) return send(response, 404, "not found\n");
  const path = join(directory, name);
  const stat = await site.files.stat(path);
  if (!stat.ok || stat.value === null) {
    site.reportOnce(`${machine.name} cannot boot the installer: ${path} is no longer readable`);
    return send(response, 500, "failed to read the file\n");
  }
  if (name === "boot.ipxe") machine.stage = NETBOOT_STAGES.kernel;
  if (name === "root.squashfs") machine.stage = NETBOOT_STAGES.root;
  // The initramfs downloads this file last.
  if (name === "initrd") machine.stage = NETBOOT_STAGES.starting;
  const { sizeBytes } = stat.value;
  // iPXE reads a disk image in ranges.
  const range = parseByteRange(request.headers.range, sizeBytes);
  if (range !== undefined)
    response.setHeader("content-range", `bytes ${range.offset}-${range.offset + range.sizeBytes - 1}/${sizeBytes}`);
  response.writeHead(range === undefined ? 200 : 206, { "content-length": range?.sizeBytes ?? sizeBytes });
  if (request.method === "HEAD") return void response.end();
  const { idleTimeoutMs } = NETBOOT_CONNECTION_LIMITS;
  await sendChunks(response, site.files.readChunks(path, range), idleTimeoutMs).catch((thrown: unknown) => {
    if (thrown instanceof StreamError)
      site.reportOnce(`${machine.name} cannot boot the installer: ${formatErrorOnOneLine(thrown.error)}`);
    throw thrown;
  });
}

/** iPXE sends its version as the user agent, and the UEFI loader contains the same text. */
async function isShippedLoader(files: Files, path: string, userAgent: string): Promise<boolean> {
  const loader = await files.read(path);
  return loader.ok && Buffer.from(loader.value).includes(`${userAgent.replace(/^iPXE\//, "")}\0`);
}

function send(response: ServerResponse, status: number, body: string | Uint8Array): void {
  response.writeHead(status, { "content-length": Buffer.byteLength(body), "cache-control": "no-store" });
  response.end(body);
}
