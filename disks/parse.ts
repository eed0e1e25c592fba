/** Parses util-linux and udev output for disks/inventory.ts. No parser here assumes that a tool prints valid JSON. */
import { z } from "zod";
import type { AppError } from "../lib/core/app-error.ts";
import { fail } from "../lib/core/app-error.ts";
import type { Result } from "../lib/core/result.ts";
import { ok } from "../lib/core/result.ts";
import type { LsblkDevice, PartitionIdentity, ProbedSignature } from "./model.ts";
import { parseJson } from "../lib/core/json.ts";

const text = z.union([z.string(), z.number()]).nullish();
/** Before version 2.33, util-linux prints "1" and "512" as strings. Later versions print true and 512. */
const flag = z.union([z.boolean(), z.string()]).nullish();
const count = z.union([z.number(), z.string()]).nullish();

const lsblkNodeSchema = z.looseObject({
  path: z.string(),
  kname: z.string().nullish(),
  name: z.string().nullish(),
  type: z.string().nullish(),
  size: count,
  "log-sec": count,
  "phy-sec": count,
  tran: text,
  subsystems: text,
  serial: text,
  wwn: text,
  model: text,
  rm: flag,
  hotplug: flag,
  ro: flag,
  rota: flag,
  mountpoints: z.array(z.string().nullable()).nullish(),
  partn: count,
  partuuid: text,
  partlabel: text,
  fstype: text,
  label: text,
  "disk-seq": text,
  children: z.array(z.unknown()).nullish(),
});

const lsblkOutputSchema = z.looseObject({ blockdevices: z.array(z.unknown()) });

/**
 * Parses `lsblk --json -b -O`. The output must have been decoded leniently, because util-linux prints a DDF member's
 * UUID as raw bytes that are not valid UTF-8.
 */
export function parseLsblk(stdout: string): Result<readonly LsblkDevice[], AppError> {
  const parsed = parseJson(stdout);
  const top = lsblkOutputSchema.safeParse(parsed);
  if (!top.success) return fail("lsblk", "unexpected output from lsblk: expected a list of block devices");
  return ok(top.data.blockdevices.flatMap((each) => toNode(each) ?? []));
}

function toNode(raw: unknown): LsblkDevice | undefined {
  const parsed = lsblkNodeSchema.safeParse(raw);
  if (!parsed.success) return undefined;
  const { data } = parsed;
  const logical = toNumber(data["log-sec"]) || 512;
  return {
    path: data.path,
    kernelName: data.kname ?? data.name ?? data.path.replace(/^\/dev\//, ""),
    type: data.type ?? "unknown",
    sizeBytes: toNumber(data.size),
    logicalSectorBytes: logical,
    physicalSectorBytes: toNumber(data["phy-sec"]) || logical,
    subsystems: trimFirmwareString(data.subsystems)?.split(":") ?? [],
    isRemovable: isSet(data.rm),
    isHotplug: isSet(data.hotplug),
    isReadOnly: isSet(data.ro),
    isRotational: isSet(data.rota),
    mountPoints: (data.mountpoints ?? []).filter((point) => point !== null),
    children: (data.children ?? []).flatMap((each) => toNode(each) ?? []),
    ...optional("transport", trimFirmwareString(data.tran)),
    ...optional("serial", trimFirmwareString(data.serial)),
    ...optional("wwn", trimFirmwareString(data.wwn)),
    ...optional("model", trimFirmwareString(data.model)),
    ...optional("partUuid", trimFirmwareString(data.partuuid)),
    ...optional("partLabel", trimFirmwareString(data.partlabel)),
    ...optional("filesystem", trimFirmwareString(data.fstype)),
    ...optional("label", trimFirmwareString(data.label)),
    ...optional("sequence", trimFirmwareString(data["disk-seq"])),
    ...(data.partn === null || data.partn === undefined ? {} : { partitionNumber: toNumber(data.partn) }),
  };
}

const wipefsSignatureSchema = z.looseObject({
  offset: z.string().nullish(),
  type: z.string(),
  uuid: z.string().nullish(),
  label: z.string().nullish(),
});

const wipefsOutputSchema = z.looseObject({ signatures: z.array(wipefsSignatureSchema) });

/**
 * Parses `wipefs -J DEVICE`, which lists the signatures on that device only. For a blank device it prints nothing or an
 * empty list.
 */
export function parseWipefs(stdout: string): Result<readonly ProbedSignature[], AppError> {
  if (stdout.trim() === "") return ok([]);
  const parsed = wipefsOutputSchema.safeParse(parseJson(stdout));
  if (!parsed.success) return fail("wipefs", "unexpected output from wipefs: expected a list of signatures");
  return ok(
    parsed.data.signatures.map(({ offset, type, uuid, label }) => ({
      type,
      ...(offset === null || offset === undefined ? {} : { offsetBytes: Number(offset) }),
      ...optional("uuid", trimFirmwareString(uuid)),
      ...optional("label", trimFirmwareString(label)),
    })),
  );
}

/**
 * Parses the `KEY=value` lines of `blkid -p -o export` (which escapes spaces with a backslash) and `udevadm info -q
 * property`.
 */
export function parseKeyValueLines(stdout: string): ReadonlyMap<string, string> {
  const values = new Map<string, string>();
  for (const line of stdout.split("\n")) {
    const at = line.indexOf("=");
    if (at > 0) values.set(line.slice(0, at), line.slice(at + 1));
  }
  return values;
}

/** Parses `blkid -p -o export`, which reports the single content type that libblkid chose, plus the partition table. */
export function parseBlkid(stdout: string): readonly ProbedSignature[] {
  const values = parseKeyValueLines(stdout);
  const read = (key: string): string | undefined => trimFirmwareString(values.get(key)?.replace(/\\(.)/g, "$1"));
  const found: ProbedSignature[] = [];
  const type = read("TYPE");
  if (type !== undefined) found.push({ type, ...optional("uuid", read("UUID")), ...optional("label", read("LABEL")) });
  const table = read("PTTYPE");
  if (table !== undefined) found.push({ type: table, ...optional("uuid", read("PTUUID")) });
  return found;
}

/**
 * Parses a partition's UUID and name from `blkid -p -o export PARTITION`. blkid reads them from the disk, whereas lsblk
 * gets them from udev.
 */
export function parsePartitionIdentity(stdout: string): PartitionIdentity {
  const values = parseKeyValueLines(stdout);
  const read = (key: string): string | undefined => trimFirmwareString(values.get(key)?.replace(/\\(.)/g, "$1"));
  return { ...optional("partUuid", read("PART_ENTRY_UUID")), ...optional("partLabel", read("PART_ENTRY_NAME")) };
}

/**
 * Merges the signatures from wipefs and blkid without duplicates. Each tool misses some, and only wipefs reports
 * offsets.
 */
export function mergeDiskSignatures(
  wipefs: readonly ProbedSignature[],
  blkid: readonly ProbedSignature[],
): readonly ProbedSignature[] {
  const hasTable = wipefs.some((each) => each.type === "gpt");
  const extra = blkid.filter((each) => !wipefs.some((other) => other.type === each.type));
  // A protective MBR is part of a GPT, so it is not listed separately.
  return [...wipefs.filter((each) => !(hasTable && each.type === "PMBR")), ...extra];
}

/** Removes the spaces and NULs that firmware pads identity strings with. Returns undefined if nothing is left. */
export function trimFirmwareString(value: string | number | null | undefined): string | undefined {
  if (value === null || value === undefined) return undefined;
  const bare = String(value).replace(/\0/g, " ").replace(/\s+/g, " ").trim();
  return bare === "" ? undefined : bare;
}

const isSet = (value: boolean | string | null | undefined): boolean => value === true || value === "1";

const toNumber = (value: number | string | null | undefined): number => {
  const number = Number(value ?? 0);
  return Number.isFinite(number) ? number : 0;
};

function optional<K extends string>(key: K, value: string | undefined): { readonly [P in K]?: string } {
  return value === undefined ? {} : ({ [key]: value } as { readonly [P in K]: string });
}
