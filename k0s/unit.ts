import { EXEC_START, escapeWord } from "./exec-start.ts";
import type { UnitCommand } from "./model.ts";
import { readFlags } from "./parse.ts";
import { K0S_BINARY, K0S_DATA } from "./paths.ts";

/** What k0s may spell out although nobody asked for it: its own defaults. */
const DEFAULT_FLAGS: ReadonlyMap<string, string> = new Map([
  ["data-dir", K0S_DATA],
  ["kubelet-root-dir", `${K0S_DATA}/kubelet`],
  ["status-socket", "/run/k0s/status.sock"],
  ["config", "/etc/k0s/k0s.yaml"],
]);

/** Lists in which the order says nothing. k0s sorts labels as whole texts, and leaves the others as they were given. */
const SETS: readonly string[] = ["labels", "taints", "disable-components"];

/** A flag by what k0s does, not by how it is written. A label without a value is one with an empty value. */
function meaningOf(name: string, value: string | undefined): string | undefined {
  if (value === undefined || !SETS.includes(name)) return value;
  const items = value.split(",").filter((item) => item !== "");
  const whole = name === "labels" ? items.map((item) => (item.includes("=") ? item : `${item}=`)) : items;
  return [...new Set(whole)].toSorted().join(",");
}

/** The command that `k0s install` makes of these arguments. */
export function wantedCommand(installArgv: readonly string[]): UnitCommand {
  const [, command = "", ...flags] = installArgv;
  return { binary: K0S_BINARY, command, flags: readFlags(flags) };
}

/** An existing unit that does the same is kept; `--force` is for one that does not. */
export const isSameCommand = (found: UnitCommand, wanted: UnitCommand): boolean =>
  doesAllOf(found, wanted) && doesAllOf(wanted, found);

/** `one` has every argument of `other`, and may have more. */
export function doesAllOf(one: UnitCommand, other: UnitCommand): boolean {
  if (one.binary !== other.binary || one.command !== other.command) return false;
  const isDefault = (name: string, value: string): boolean => DEFAULT_FLAGS.get(name) === value;
  return [...other.flags].every(
    ([name, value]) =>
      meaningOf(name, one.flags.get(name)) === meaningOf(name, value) ||
      (!one.flags.has(name) && isDefault(name, value)),
  );
}

/** The line of a unit, as k0s writes it: by name, `--name=value`. */
export function execStart({ binary, command, flags }: UnitCommand): string {
  const byName = [...flags].toSorted(([a], [b]) => (a < b ? -1 : 1));
  const words = [binary, command, ...byName.map(([name, value]) => `--${name}=${value}`)];
  return `ExecStart=${words.map((word) => escapeWord(word).replaceAll(" ", String.raw`\x20`)).join(" ")}`;
}

/** The unit that k0s has installed, with another command in it. All else of the unit stays. */
export const withCommand = (unit: string, command: UnitCommand): string =>
  unit.replace(EXEC_START, () => execStart(command));

/** The same command with other addresses for the kubelet. What somebody has added by hand stays. */
export function withNodeIps(command: UnitCommand, ips: readonly string[]): UnitCommand {
  const flag = "kubelet-extra-args";
  const others = (command.flags.get(flag) ?? "").split(" ").filter((word) => !/^(?:$|--node-ip=)/.test(word));
  return {
    ...command,
    flags: new Map([...command.flags, [flag, [`--node-ip=${ips.join(",")}`, ...others].join(" ")]]),
  };
}
