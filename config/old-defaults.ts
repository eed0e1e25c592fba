/** The migration from the defaults of release 0.2. No other code knows them (docs/adr/0431-safe-defaults.md). */
import { isSameJson } from "../lib/core/canonical-json.ts";
import {
  INHERITABLE_PATHS,
  type InheritablePath,
  type InheritedSettings,
  readSetting,
  withoutChangedSettings,
} from "./inherited.ts";
import { K0S_KUBELET_DIRECTORY } from "./kubernetes/kubelet-directory.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "./load.ts";
import { isOlderVersion } from "../lib/bundle/upgrade-rules.ts";

/** The suffix makes the development builds of 0.3.0 count as that release. */
export const hasOldDefaults = (version: string): boolean => isOlderVersion(version, "0.3.0-0");

const OLD_DEFAULTS: Readonly<Record<InheritablePath, unknown>> = {
  "cluster.kubeletDirectory": K0S_KUBELET_DIRECTORY,
  "kubernetes.encryptSecrets": false,
  "kubernetes.audit": false,
  "kubernetes.podSecurity": { level: "privileged" },
  "node.kubelet.seccompDefault": false,
  firewall: { enabled: false },
  "backup.volumes": { enabled: false },
};

/** Release 0.2 requires each of these fields whenever its block is present. */
const FORMERLY_REQUIRED = ["ha.enabled", "backup.enabled", "firewall.operators", "kubernetes.podSecurity.level"];
/** Release 0.2 rejects these fields as unknown. */
const FORMERLY_UNKNOWN = ["firewall.enabled", "backup.volumes.enabled"];

const parse = (text: string, inherited: InheritedSettings = {}) =>
  parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT, inherited });

/** Returns the settings that a cluster inherits from a document that an earlier release has applied. */
export function migrateOldDefaults(text: string): InheritedSettings {
  const { written } = parse(text);
  const { "backup.volumes": _, ...withoutBackup } = OLD_DEFAULTS;
  // A cluster that turns backups on later has no old behavior to keep.
  return withoutChangedSettings(written?.backup?.enabled === true ? OLD_DEFAULTS : withoutBackup, written);
}

/** Returns the settings of a cluster whose join token has no record of them. */
export const migrateOldJoinToken = (kubeletDirectory: string): InheritedSettings =>
  withoutChangedSettings(OLD_DEFAULTS, { cluster: { kubeletDirectory } });

/** A backup without a record of its cluster's settings is from an earlier release. */
export const readBackedUpSettings = (backup: {
  readonly manifest: { readonly inherited?: InheritedSettings | undefined };
  readonly document: string;
}): InheritedSettings => backup.manifest.inherited ?? migrateOldDefaults(backup.document);

/** Takes the response of `GET /v1/config`. A node that reports no inherited settings runs an earlier release. */
export const readReportedSettings = (config: {
  readonly inherited?: InheritedSettings | undefined;
  readonly document: string;
}): InheritedSettings => config.inherited ?? migrateOldDefaults(config.document);

/** Lists the fields for which a release would refuse the document, or would silently use another value. */
export function listFieldsMisreadBy(version: string, text: string, inherited: InheritedSettings): readonly string[] {
  if (!hasOldDefaults(version)) return [];
  const [{ document, written }, old] = [parse(text, inherited), parse(text, OLD_DEFAULTS).document];
  const isNamed = (path: string): boolean => readSetting(written, path) !== undefined;
  const isInUse = (block: string): boolean => (block === "ha" ? document?.ha.enabled === true : isNamed(block));
  const isCopying = (each: typeof old): boolean => each?.backup?.volumes !== undefined;
  return [
    ...INHERITABLE_PATHS.filter((path) =>
      path === "backup.volumes"
        ? isCopying(document) !== isCopying(old)
        : !isSameJson(readSetting(document, path), readSetting(old, path)),
    ),
    ...FORMERLY_REQUIRED.filter((path) => !isNamed(path) && isInUse(path.replace(/\.\w+$/, ""))),
    ...FORMERLY_UNKNOWN.filter(isNamed),
  ];
}
