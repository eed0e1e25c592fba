/**
 * Fills in the settings that are safe by default, but could break a running site if they changed by themselves. A
 * document's own value comes first, then the one that its cluster has inherited, then the default
 * (docs/adr/0431-safe-defaults.md).
 */
import { isSameJson } from "../lib/core/canonical-json.ts";
import { STANDARD_KUBELET_DIRECTORY } from "./kubernetes/kubelet-directory.ts";
import { type ApiServerField, findDefeatingArgument, findOwnApiServerFile } from "./kubernetes/patch-arguments.ts";
import { getValueAtPath } from "./path.ts";
import type { DocumentBeforeDefaults } from "./schema/root.ts";
import { isInAnyRange } from "./values/ip.ts";
import { copiesVolumes } from "./schema/volume-coverage.ts";

/** The values that a cluster keeps from before the defaults changed, by the path of their field. */
export type InheritedSettings = Readonly<Record<string, unknown>>;

interface Setting {
  /** Returns true if the setting has any effect on this node. */
  readonly applies: (written: DocumentBeforeDefaults) => boolean;
  /** Returns undefined if the field stays absent. */
  readonly getDefault: (written: DocumentBeforeDefaults) => unknown;
  /** The value that turns the setting on. Absent if it cannot change. */
  readonly on?: unknown;
}

const apiServerSetting = (field: ApiServerField, value: unknown): Setting => ({
  applies: ({ role, k0s }) =>
    role !== "worker" &&
    (findOwnApiServerFile(k0s?.patch, field) ?? findDefeatingArgument(k0s?.patch, field)) === undefined,
  getDefault: () => value,
  on: value,
});

/**
 * Returns true if the other nodes can connect only through the overlay, or if there are none. In a cluster file, cctl
 * also knows the machines' addresses (cluster/firewall.ts).
 */
function areMembersKnown({ role, cluster, wireguard = [] }: DocumentBeforeDefaults): boolean {
  const subnets = wireguard.flatMap(({ nodeAddress, address }) => (nodeAddress === true ? address : []));
  const endpoint = cluster?.endpoint;
  return role === "single" || (endpoint === undefined ? subnets.length > 0 : isInAnyRange(subnets, endpoint));
}

const SETTINGS = {
  "cluster.kubeletDirectory": { applies: () => true, getDefault: () => STANDARD_KUBELET_DIRECTORY },
  "kubernetes.encryptSecrets": apiServerSetting("encryptSecrets", true),
  "kubernetes.audit": apiServerSetting("audit", true),
  "kubernetes.podSecurity": apiServerSetting("podSecurity", { level: "baseline" }),
  "node.kubelet.seccompDefault": { applies: ({ role }) => role !== "controller", getDefault: () => true, on: true },
  firewall: {
    applies: () => true,
    getDefault: (written) => (areMembersKnown(written) ? {} : undefined),
    on: { enabled: true },
  },
  // The schema supplies this default, because it depends on the rest of the block.
  "backup.volumes": {
    applies: copiesVolumes,
    getDefault: () => undefined,
    on: { enabled: true },
  },
} satisfies Record<string, Setting>;

export type InheritablePath = keyof typeof SETTINGS;

export const INHERITABLE_PATHS = Object.keys(SETTINGS) as readonly InheritablePath[];

export const readSetting = (document: unknown, path: string): unknown => getValueAtPath(document, path.split("."));

/** Lists the settings that have an effect on this node, and that its document does not name. */
const listUnnamedSettings = (written: DocumentBeforeDefaults): readonly InheritablePath[] =>
  written.role === undefined
    ? []
    : INHERITABLE_PATHS.filter((path) => readSetting(written, path) === undefined && SETTINGS[path].applies(written));

function withValueAt(block: unknown, [key, ...rest]: readonly string[], value: unknown): unknown {
  if (key === undefined) return value;
  return { ...(block as object | undefined), [key]: withValueAt(getValueAtPath(block, [key]), rest, value) };
}

export const withInheritedOrDefaultSettings = (
  written: DocumentBeforeDefaults,
  inherited: InheritedSettings,
): DocumentBeforeDefaults =>
  listUnnamedSettings(written).reduce((document, path) => {
    const value = inherited[path] ?? SETTINGS[path].getDefault(written);
    return value === undefined ? document : (withValueAt(document, path.split("."), value) as DocumentBeforeDefaults);
  }, written);

/** Returns true if `named` has every field of `kept`, as `{ enabled: false, allow: [] }` has those of `{ enabled: false }`. */
const repeatsValue = (named: unknown, kept: unknown): boolean =>
  typeof kept === "object" && kept !== null
    ? Object.entries(kept).every(([key, value]) => isSameJson(getValueAtPath(named, [key]), value))
    : named === kept;

/** Drops each setting to which the document gives another value, so that it stays changed if that line is deleted. */
export const withoutChangedSettings = (inherited: InheritedSettings, written: unknown): InheritedSettings =>
  Object.fromEntries(
    Object.entries(inherited).filter(([path, kept]) => repeatsValue(readSetting(written, path) ?? kept, kept)),
  );

const formatFlowYaml = (value: unknown): string =>
  typeof value === "object" && value !== null ? `{ ${formatFields(value)} }` : String(value);

const formatFields = (block: object): string =>
  Object.entries(block)
    .map(([key, value]) => `${key}: ${formatFlowYaml(value)}`)
    .join(", ");

const formatLine = (path: string, value: unknown): string =>
  formatFields(withValueAt({}, path.split("."), value) as object);

/** Describes each inherited value that is in force on a node with this document, with the line that changes it. */
export const describeInheritedSettings = (
  written: DocumentBeforeDefaults,
  inherited: InheritedSettings,
): readonly string[] =>
  listUnnamedSettings(written).flatMap((path) => {
    const [kept, { on }]: [unknown, Setting] = [inherited[path], SETTINGS[path]];
    if (kept === undefined) return [];
    const change = on === undefined ? "it cannot change" : `to turn it on, write \`${formatLine(path, on)}\``;
    return `\`${formatLine(path, kept)}\`; ${change}`;
  });
