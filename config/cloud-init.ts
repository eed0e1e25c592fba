/** What cloud-init would read of the kernel command line and the firmware. Nothing here does, and that has to be said. */
import { shownUrl } from "../lib/core/shown-url.ts";
import type { KernelArgument } from "./cmdline.ts";

/** Where a hypervisor puts `ds=nocloud;s=…` when it does not choose the kernel's arguments. */
export const FIRMWARE_SERIAL = "/sys/class/dmi/id/product_serial";

/** One line for each that names a place of a document. `ds=nocloud` alone means seed media, and those are read. */
export function unusedForCloudInit(list: readonly KernelArgument[], serial = ""): readonly string[] {
  const given = list.flatMap(({ name, value = "" }) => {
    if (name === "ds" || name === "ci.ds") return unusedSeed(`${name}=`, value, "on the kernel command line");
    if (name === "cloud-config-url") return [unused(`${name}=${shownUrl(value)}`, "on the kernel command line", value)];
    return [];
  });
  const ofFirmware = /^ds=(.*)$/s.exec(serial.trim())?.[1];
  return [
    ...given,
    ...(ofFirmware === undefined ? [] : unusedSeed("ds=", ofFirmware, "in the firmware's serial number")),
  ];
}

function unusedSeed(key: string, value: string, where: string): readonly string[] {
  const [source = "", ...settings] = value.replace(/^'|'$/g, "").split(";");
  const from = settings.map((each) => /^(?:s|seedfrom)=(.+)$/.exec(each)?.[1]).find((each) => each !== undefined);
  if (from !== undefined) return [unused(`${key}${source};s=${shownUrl(from)}`, where, `${from}user-data`)];
  // Another source than NoCloud: a cloud's own service.
  return /^(?:nocloud(?:-net)?|none|)$/i.test(source) ? [] : [unused(`${key}${source}`, where)];
}

function unused(what: string, where: string, url?: string): string {
  const shown = url !== undefined && /^(?:https?:|\/)/.test(url) ? shownUrl(url) : "URL";
  const pin = shown.startsWith("http:") ? " with corium.config.sha256=" : "";
  return `${what} ${where} is not used: there is no cloud-init here; give corium.config=${shown}${pin} instead`;
}
