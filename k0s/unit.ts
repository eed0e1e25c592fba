import { EXEC_START_PATTERN, escapeSystemdArgument } from "./exec-start.ts";
import type { K0sUnitCommand } from "./model.ts";
import { parseK0sFlags } from "./parse.ts";
import { K0S_BINARY, K0S_DATA_DIR } from "./paths.ts";

/** The default values that k0s may write into its unit although they were not passed. */
const DEFAULT_FLAGS: ReadonlyMap<string, string> = new Map([
  ["data-dir", K0S_DATA_DIR],
  ["kubelet-root-dir", `${K0S_DATA_DIR}/kubelet`],
  ["status-socket", "/run/k0s/status.sock"],
  ["config", "/etc/k0s/k0s.yaml"],
]);

/** The list flags whose order does not matter. k0s sorts labels by their whole text and keeps the others as given. */
const UNORDERED_LIST_FLAGS: readonly string[] = ["labels", "taints", "disable-components"];

/** Normalizes a flag's value for comparison. A label without a value equals one with an empty value. */
function normalizeFlag(name: string, value: string | undefined): string | undefined {
  if (value === undefined || !UNORDERED_LIST_FLAGS.includes(name)) return value;
  const items = value.split(",").filter((item) => item !== "");
  const whole = name === "labels" ? items.map((item) => (item.includes("=") ? item : `${item}=`)) : items;
  return [...new Set(whole)].toSorted().join(",");
}

/** Returns the unit command that `k0s install` produces from these arguments. */
export function unitCommandFromInstallArgv(installArgv: readonly string[]): K0sUnitCommand {
  const [, command = "", ...flags] = installArgv;
  return { binary: K0S_BINARY, command, flags: parseK0sFlags(flags) };
}

/**
 * Returns true if two unit commands are equivalent. An equivalent unit is kept, and a different one needs `--force`.
 */
export const isSameUnitCommand = (found: K0sUnitCommand, wanted: K0sUnitCommand): boolean =>
  includesAllK0sArguments(found, wanted) && includesAllK0sArguments(wanted, found);

/** Returns true if `one` has every argument of `other`. It may have more, and disable more components. */
export function includesAllK0sArguments(one: K0sUnitCommand, other: K0sUnitCommand): boolean {
  if (one.binary !== other.binary || one.command !== other.command) return false;
  const isDefault = (name: string, value: string): boolean => DEFAULT_FLAGS.get(name) === value;
  const disabled = one.flags.get("disable-components")?.split(",") ?? [];
  return [...other.flags].every(
    ([name, value]) =>
      normalizeFlag(name, one.flags.get(name)) === normalizeFlag(name, value) ||
      (name === "disable-components" && value.split(",").every((component) => disabled.includes(component))) ||
      (!one.flags.has(name) && isDefault(name, value)),
  );
}

/** Formats an ExecStart line as k0s writes it, with the flags sorted by name in `--name=value` form. */
export function formatExecStart({ binary, command, flags }: K0sUnitCommand): string {
  const byName = [...flags].toSorted(([a], [b]) => (a < b ? -1 : 1));
  const words = [binary, command, ...byName.map(([name, value]) => `--${name}=${value}`)];
  return `ExecStart=${words.map((word) => escapeSystemdArgument(word).replaceAll(" ", String.raw`\x20`)).join(" ")}`;
}

/** Returns the text of a k0s unit file with its command replaced and everything else unchanged. */
export const replaceUnitCommand = (unit: string, command: K0sUnitCommand): string =>
  unit.replace(EXEC_START_PATTERN, () => formatExecStart(command));

/** Returns the command with the kubelet's --node-ip replaced. Arguments that were added by hand are kept. */
export function withKubeletNodeIps(command: K0sUnitCommand, ips: readonly string[]): K0sUnitCommand {
  const flag = "kubelet-extra-args";
  const others = (command.flags.get(flag) ?? "").split(" ").filter((word) => !/^(?:$|--node-ip=)/.test(word));
  return {
    ...command,
    flags: new Map([...command.flags, [flag, [`--node-ip=${ips.join(",")}`, ...others].join(" ")]]),
  };
}

/** Returns the command with the labels and taints of another. Arguments that were added by hand are kept. */
export function withLabelsAndTaintsOf(command: K0sUnitCommand, source: K0sUnitCommand): K0sUnitCommand {
  const isReplaced = ([name]: readonly [string, string]): boolean => name === "labels" || name === "taints";
  const kept = [...command.flags].filter((flag) => !isReplaced(flag));
  return { ...command, flags: new Map([...kept, ...[...source.flags].filter(isReplaced)]) };
}
