/** Turns the offloads and the energy-efficient Ethernet of physical interfaces off with ethtool, and back on. */
import { z } from "zod";
import type { AppError } from "../../lib/core/app-error.ts";
import type { FileChangeHooks } from "../../lib/core/change-hooks.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import {
  ETHERNET_FEATURES,
  ETHERNET_SETTINGS_FILE,
  type EthernetFeature,
  parseEthernetSettings,
} from "../../render/ethernet.ts";
import { isPhysicalNic } from "../machine/facts.ts";
import { linkMatchesId } from "./parse.ts";
import { readNetwork } from "./read.ts";

/** This file lists, by interface and feature, the kernel's flags that Corium has turned off during this boot. */
const TURNED_OFF_FILE = "/run/corium/ethernet.json";
const turnedOffSchema = z.record(z.string(), z.array(z.string()));

/** The names under which `ethtool --show-features` lists the offloads. */
const OFFLOAD_HEADINGS: Readonly<Record<Exclude<EthernetFeature, "eee">, string>> = {
  tso: "tcp-segmentation-offload",
  gso: "generic-segmentation-offload",
  gro: "generic-receive-offload",
  lro: "large-receive-offload",
  rx: "rx-checksumming",
  tx: "tx-checksumming",
  sg: "scatter-gather",
  rxvlan: "rx-vlan-offload",
  txvlan: "tx-vlan-offload",
};

export interface EthernetProblem {
  readonly link: string;
  readonly message: string;
}

/**
 * Returns the flags of a feature that are on, or undefined if the output does not show the feature. Turning a whole
 * offload on would also enable flags that the driver leaves off. A flag that is off only for lack of another counts as on.
 */
export function parseEnabledFlags(output: string, feature: EthernetFeature): readonly string[] | undefined {
  if (feature === "eee") {
    const status = /EEE status: (enabled|disabled)/.exec(output)?.[1];
    return status === undefined ? undefined : status === "enabled" ? ["eee"] : [];
  }
  const block = new RegExp(`^${OFFLOAD_HEADINGS[feature]}: .*(?:\n\t.*)*`, "m").exec(output)?.[0].split("\n");
  // Intel's 10 GbE drivers never turn off their offloads for FCoE, which no IP packet uses.
  const flags = block?.length === 1 ? block : block?.slice(1).filter((line) => !line.includes("fcoe"));
  return flags?.flatMap((line) => /^\t?(\S+): (?:on|off \[requested on\])/.exec(line)?.[1] ?? []);
}

const ethtool = (host: Host, ...args: readonly string[]) =>
  host.exec({ argv: ["ethtool", ...args], timeoutMs: 30_000 });

async function readEnabledFlags(host: Host, link: string, feature: EthernetFeature) {
  const shown = await ethtool(host, feature === "eee" ? "--show-eee" : "--show-features", link);
  const reason = shown.failure ?? (lastLine(shown.stderr) || "the driver does not support it");
  return { flags: parseEnabledFlags(shown.stdout, feature), reason };
}

const lastLine = (text: string): string => text.trim().split("\n").at(-1) ?? "";

const setFlags = (host: Host, link: string, flags: readonly string[], value: "on" | "off") =>
  ethtool(host, flags.includes("eee") ? "--set-eee" : "--features", link, ...flags.flatMap((flag) => [flag, value]));

async function readTurnedOff(host: Host): Promise<Record<string, string[]>> {
  const text = await host.files.readText(TURNED_OFF_FILE);
  return turnedOffSchema.safeParse(text.ok ? parseJson(text.value) : {}).data ?? {};
}

const writeTurnedOff = (host: Host, record: Record<string, readonly string[]>) =>
  host.files.write(TURNED_OFF_FILE, JSON.stringify(record), { mode: 0o600 });

/** Returns the reason if the feature is not known to be off afterwards. */
async function turnOff(host: Host, link: string, feature: EthernetFeature): Promise<string | undefined> {
  const before = await readEnabledFlags(host, link, feature);
  if (before.flags === undefined) return before.reason;
  // Each change may reset the link, so nothing is set that is already right.
  if (before.flags.length === 0) return undefined;
  const saved = await writeTurnedOff(host, { [`${link} ${feature}`]: before.flags, ...(await readTurnedOff(host)) });
  if (!saved.ok) return saved.error.message;
  const set = await setFlags(host, link, [feature], "off");
  const after = await readEnabledFlags(host, link, feature);
  return after.flags?.length === 0 ? undefined : lastLine(set.stderr) || "the driver keeps it on";
}

async function turnBackOn(host: Host, link: string, feature: EthernetFeature): Promise<string | undefined> {
  const { [`${link} ${feature}`]: flags = [], ...others } = await readTurnedOff(host);
  const set = await setFlags(host, link, flags, "on");
  const after = await readEnabledFlags(host, link, feature);
  if (!flags.every((flag) => after.flags?.includes(flag))) return lastLine(set.stderr) || "the driver keeps it off";
  const saved = await writeTurnedOff(host, others);
  return saved.ok ? undefined : saved.error.message;
}

/** Makes the interfaces match the rendered settings, and returns what their drivers refused. It is safe to run again. */
export async function applyEthernetSettings(host: Host): Promise<Result<readonly EthernetProblem[], AppError>> {
  const text = await host.files.readText(ETHERNET_SETTINGS_FILE);
  if (!text.ok && text.error.code !== "ENOENT") return text;
  const wanted = parseEthernetSettings(text.ok ? text.value : "");
  const turnedOff = Object.keys(await readTurnedOff(host));
  if (wanted.length + turnedOff.length === 0) return ok([]);
  const network = await readNetwork(host);
  if (!network.ok) return network;
  const problems: EthernetProblem[] = [];
  for (const nic of network.value.links.filter(isPhysicalNic)) {
    const link = nic.name;
    for (const feature of ETHERNET_FEATURES) {
      if (wanted.some((each) => each.feature === feature && linkMatchesId(nic, each.id))) {
        const reason = await turnOff(host, link, feature);
        const hint = feature === "eee" ? "remove disableEEE" : "remove it from disableOffloads";
        if (reason !== undefined)
          problems.push({ link, message: `failed to turn ${feature} off on ${link}: ${reason}; ${hint} in links` });
      } else if (turnedOff.includes(`${link} ${feature}`)) {
        const reason = await turnBackOn(host, link, feature);
        if (reason !== undefined)
          problems.push({
            link,
            message: `failed to turn ${feature} back on for ${link}: ${reason}; a reboot restores it`,
          });
      }
    }
  }
  return ok(problems);
}

/** A driver's refusal does not fail the change, because one document may serve machines with different interfaces. */
export const ethernetChangeHooks: FileChangeHooks = {
  async after(_files, { host, warn }) {
    const problems = await applyEthernetSettings(host);
    if (!problems.ok) return problems;
    for (const { message } of problems.value) warn(message);
    return ok(undefined);
  },
};
