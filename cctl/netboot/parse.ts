/** Parses the log of dnsmasq, the kernel's network tables and HTTP ranges. */
import { type AppError, appError } from "../../lib/core/app-error.ts";
import type { ByteRange } from "../../lib/core/byte-stream.ts";

/** Returns the MAC address in a log line about a PXE request, whether or not dnsmasq answered it. */
export const parsePxeClientMac = (line: string): string | undefined =>
  /\bPXE\([^)]*\) (?:[\d.]+ )?((?:[0-9a-f]{2}:){5}[0-9a-f]{2}) /.exec(line)?.[1];

/** dnsmasq logs this line after it has bound all of its sockets. */
export const isDnsmasqReadyLine = (line: string): boolean => line.includes("TFTP root is ");

/** Explains why dnsmasq exited, given its last lines. */
export function parseDnsmasqFailure(lines: readonly string[], status: string): AppError {
  const reason = lines.findLast((line) => line.trim() !== "")?.replace(/^dnsmasq(\[\d+\])?: /, "") ?? status;
  if (/Address already in use/.test(reason)) {
    return appError("netboot", `a port for network boot is already in use: ${reason}`, {
      hint: "stop the DHCP or TFTP server on this machine; `sudo ss -ulpn` shows what uses UDP ports 67, 69 and 4011",
    });
  }
  if (/missing required capability|socket.*: (Permission denied|Operation not permitted)/.test(reason)) {
    return appError("netboot", `network boot needs root to answer DHCP and TFTP requests: ${reason}`, {
      hint: "run the same command with sudo",
    });
  }
  return appError("netboot", `dnsmasq stopped (${status})`, { details: lines.filter((line) => line !== "").slice(-5) });
}

/** Returns the MAC address that /proc/net/arp lists for an IP address on an interface. */
export function parseNeighbourMac(table: string, address: string, interfaceName: string): string | undefined {
  return table
    .split("\n")
    .map((line) => line.trim().split(/\s+/))
    .find(([ip, , flags, , , device]) => ip === address && device === interfaceName && flags !== "0x0")?.[3];
}

/** Lists the interfaces in /proc/net/dev, which includes those that are down. */
export const parseInterfaceNames = (table: string): string[] =>
  [...table.matchAll(/^\s*([^\s:|]+):/gm)].map((match) => match[1] ?? "");

/** Parses a Range header with one closed range. A server may ignore any other and send the whole file. */
export function parseByteRange(header: string | undefined, fileBytes: number): ByteRange | undefined {
  const match = /^bytes=(\d+)-(\d+)$/.exec(header ?? "");
  if (match === null) return undefined;
  const [offset, last] = [Number(match[1]), Math.min(Number(match[2]), fileBytes - 1)];
  return offset <= last ? { offset, sizeBytes: last - offset + 1 } : undefined;
}
