/** Reads optional values from untyped configuration, and looks up this machine's network interfaces. */
import { existsSync, readFileSync } from "node:fs";
import { isIP } from "node:net";
import { networkInterfaces } from "node:os";
import { isRecord } from "./schema.ts";

export const valueAtPath = (value: unknown, ...path: readonly string[]): unknown =>
  path.reduce<unknown>((each, key) => (isRecord(each) ? each[key] : undefined), value);

export const stringAtPath = (value: unknown, ...path: readonly string[]): string => {
  const found = valueAtPath(value, ...path);
  return typeof found === "string" ? found : "";
};

export const numberAtPath = (value: unknown, fallback: number, ...path: readonly string[]): number => {
  const found = valueAtPath(value, ...path);
  return typeof found === "number" ? found : fallback;
};

export const listAtPath = (value: unknown, ...path: readonly string[]): readonly unknown[] => {
  const found = valueAtPath(value, ...path);
  return Array.isArray(found) ? found : [];
};

export function findDefaultRouteNic(): string | undefined {
  if (!existsSync("/proc/net/route")) return undefined;
  const rows = readFileSync("/proc/net/route", "utf8").split("\n").slice(1);
  return rows.map((row) => row.split("\t")).find((row) => row[1] === "00000000")?.[0];
}

export const findNicByMac = (mac: string): string | undefined =>
  Object.entries(networkInterfaces()).find(([, rows]) => rows?.some((row) => row.mac === mac))?.[0];

/** Returns the host part of `HOST` or `HOST:PORT`. A bare IPv6 address is returned unchanged. */
export const stripPortFromAddress = (address: string): string =>
  isIP(address) === 0 ? address.replace(/:\d+$/, "").replaceAll(/[[\]]/g, "") : address;
