/** Shows the simulated block layer in a fake host's /sys, /dev and /proc. */
import { formatHexAsGuid } from "../../../boot/uuids.ts";
import type { FakeHost } from "../fake-host.ts";
import type { SimulatedBlockLayer } from "./block-layer.ts";

const published = new WeakMap<SimulatedBlockLayer, Map<string, string>>();

export const formatMdUuidAsGuid = (uuid: string): string => formatHexAsGuid(uuid.replaceAll(":", ""));

export function publishDevices(machine: SimulatedBlockLayer, host: FakeHost): void {
  const shown = new Map<string, string>();
  for (const { path, kernelName, type, partition } of machine.devices()) {
    shown.set(path, "").set(`/sys/class/block/${kernelName}/dev`, "8:0\n");
    if (type === "disk") shown.set(`/sys/block/${kernelName}/size`, "1\n");
    if (partition !== undefined) shown.set(`/dev/disk/by-partuuid/${partition.uuid}`, path);
  }
  for (const [path, { uuid }] of machine.luksHeaders) if (uuid) shown.set(`/dev/disk/by-uuid/${uuid}`, path);
  for (const { device, mapping } of machine.arrays) {
    shown.set(`/sys/class/block/${device.kernelName}/size`, `${device.sizeBytes / 512}\n`);
    if (mapping === undefined) continue;
    const node = `/dev/${mapping.kernelName}`;
    shown.set(node, "").set(mapping.path, node).set(`/dev/disk/by-uuid/${mapping.filesystem?.uuid}`, node);
    shown.set(`/sys/class/block/${device.kernelName}/holders/${mapping.kernelName}`, "");
    shown.set(`/sys/class/block/${mapping.kernelName}/dm/name`, `${mapping.path.slice("/dev/mapper/".length)}\n`);
  }
  const mdstat = machine.arrays.map(({ device: { path, kernelName }, uuid, members, isAutoReadOnly }) => {
    shown.set(`/dev/disk/by-id/md-uuid-${uuid}`, path);
    shown.set(`/sys/block/${kernelName}/md/array_state`, isAutoReadOnly ? "read-auto\n" : "clean\n");
    shown.set(`/sys/block/${kernelName}/md/uuid`, `${formatMdUuidAsGuid(uuid)}\n`);
    for (const [name, state] of members) {
      shown.set(`/sys/block/${kernelName}/md/dev-${name}/state`, `${state}\n`);
      if (shown.has(`/dev/${name}`)) shown.set(`/sys/class/block/${name}/holders/${kernelName}`, "");
    }
    const list = [...members.keys()].map((name, at) => `${name}[${at}]`).join(" ");
    return `${kernelName} : active raid1 ${list}\n      1 blocks super 1.2 [2/${members.size}] [UU]\n      \n`;
  });
  shown.set("/proc/mdstat", `Personalities : [raid1]\n${mdstat.join("")}unused devices: <none>\n`);
  for (const path of published.get(machine)?.keys() ?? []) if (!shown.has(path)) host.drop(path);
  for (const [path, text] of shown) {
    const content = encoded.getOrInsertComputed(text, encode);
    if (host.node(path)?.content === content) continue;
    host.put(path, content, text.startsWith("/dev/") ? { kind: "symlink", target: text } : {});
  }
  published.set(machine, shown);
}

/** Equal texts share their bytes, so that an unchanged file is recognized without reading it. */
const encoded = new Map<string, Uint8Array>();
const encode = (text: string): Uint8Array => Buffer.from(text);
