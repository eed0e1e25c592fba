/** Reads the state of the running system's RAID 1 mirror. */
import { readBlockDeviceTree } from "../../disks/read-inventory.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { BootloaderHost } from "../esp.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import type { SystemMirror, MirrorArray, MirrorMember } from "./model.ts";
import { toSystemMirrorStatus, parseMirrorMemberState, findSystemArrayRole } from "./parse.ts";

/** Reads the system arrays from sysfs alone, which is cheap enough to poll every few seconds. */
export async function readMirrorArrays(
  host: Pick<Host, "files">,
  installation: string,
): Promise<readonly MirrorArray[]> {
  const names = await host.files.list("/sys/block");
  const arrays: MirrorArray[] = [];
  for (const name of names.ok ? names.value.filter((each) => /^md\d+$/.test(each)) : []) {
    const uuid = await host.files.readText(`/sys/block/${name}/md/uuid`);
    const role = uuid.ok ? findSystemArrayRole(installation, uuid.value) : undefined;
    if (role === undefined) continue;
    const state = await host.files.readText(`/sys/block/${name}/md/array_state`);
    const isAutoReadOnly = state.ok && state.value.trim() === "read-auto";
    arrays.push({ role, path: `/dev/${name}`, isAutoReadOnly, members: await readMembers(host, name) });
  }
  return arrays;
}

async function readMembers(host: Pick<Host, "files">, array: string): Promise<readonly MirrorMember[]> {
  const listed = await host.files.list(`/sys/block/${array}/md`);
  const members: MirrorMember[] = [];
  for (const entry of listed.ok ? listed.value.filter((each) => each.startsWith("dev-")) : []) {
    const kernelName = entry.slice("dev-".length);
    const state = await host.files.readText(`/sys/block/${array}/md/${entry}/state`);
    const node = await host.files.stat(`/sys/class/block/${kernelName}`);
    if (state.ok)
      members.push({ kernelName, state: parseMirrorMemberState(state.value, !node.ok || node.value !== null) });
  }
  return members;
}

export async function readSystemMirror(
  host: BootloaderHost,
  installation: string,
): Promise<Result<SystemMirror, AppError>> {
  const arrays = await readMirrorArrays(host, installation);
  const tree = await readBlockDeviceTree(host);
  return tree.ok ? ok(toSystemMirrorStatus(arrays, tree.value)) : tree;
}
