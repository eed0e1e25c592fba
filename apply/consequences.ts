/**
 * Describes an apply plan in sentences: the effects that an operator would notice, and what a rollback would revert.
 */
import type { Addon, Document } from "../config/document.ts";
import {
  getKernelModuleName,
  listDocumentKernelArgs,
  listRemovedKernelArgNames,
} from "../config/kernel/kernel-args.ts";
import { getAutoUpgradeAction } from "../config/auto-upgrade-action.ts";
import { usableAgeRecipients } from "../config/values/age-key.ts";
import { describeChangedDataLocations } from "../config/storage/data-locations.ts";
import type { DocumentDiff } from "../diff/classify.ts";
import { isSameJson } from "../lib/core/canonical-json.ts";
import { isSameFieldValue } from "../diff/fields.ts";
import { stackNameOfPath } from "../diff/objects.ts";
import { listImageBundlesToImport, isSameImageBundle } from "../lib/images/bundle.ts";
import { valuesFromField } from "../config/secrets/secret-content.ts";
import { listConfigPartsForFiles, type NodeConfigPart } from "../render/parts.ts";
import { findPeerByKey } from "../wireguard/peer-changes.ts";
import { isSameChart } from "../config/kubernetes/chart-reference.ts";
import { isExactChartVersion } from "../k0s/charts/model.ts";
import { isStartupTaint } from "../k0s/labels/model.ts";
import { describeDroppedClaims, describeVolumesChange } from "../k0s/volumes/plan.ts";
import { changesWorkerProfile } from "../k0s/worker-profile/model.ts";
import { describeVolumeBackups } from "./volume-backup-consequences.ts";

const findByName = <T extends { readonly name: string }>(list: readonly T[], name: string): T | undefined =>
  list.find((one) => one.name === name);

function describeAddon(
  addon: Addon,
  before: Addon | undefined,
  { hasNewSecrets, hasVolumes }: Readonly<Record<"hasNewSecrets" | "hasVolumes", boolean>>,
): readonly string[] {
  const { name, chart, namespace } = addon;
  if (before === undefined) {
    const version = addon.version === undefined ? "" : ` ${addon.version}`;
    return [`helm installs ${name}${version} (${chart}) in namespace ${namespace}`];
  }
  if (namespace !== before.namespace || !isSameChart(before.chart, chart))
    return [`helm reinstalls ${name} (${chart}) in namespace ${namespace}; the old release is already uninstalled`];
  const upgrade = describeAddonUpgrade(addon, before, hasNewSecrets);
  const claims = describeDroppedClaims(name, hasVolumes);
  const hasNewUrl = addon.repository?.url !== before.repository?.url;
  const hasNewAddress = addon.sha256 === undefined && chart !== before.chart;
  if (!hasNewUrl && !hasNewAddress) return upgrade === undefined ? [] : [upgrade, claims];
  // k0s does not compare addresses, but at each start it upgrades every add-on that has no exact version.
  const effect = isExactChartVersion(addon.version)
    ? `helm does not upgrade ${name} until its version or values change, so the new address is not tried yet`
    : `helm upgrades ${name} from ${chart}`;
  const caution = `add-on ${name} now comes from ${chart}; check that this is the same chart, because an upgrade deletes the objects that it lacks`;
  const isUpgraded = upgrade !== undefined || !isExactChartVersion(addon.version);
  return [...(hasNewAddress ? [caution] : []), upgrade ?? effect, ...(isUpgraded ? [claims] : [])];
}

function describeAddonUpgrade(
  { name, chart, version, sha256, values }: Addon,
  before: Addon,
  hasNewSecrets: boolean,
): string | undefined {
  if (version !== before.version)
    return `helm changes ${name} from ${before.version ?? "the newest version"} to ${version ?? "the newest version"}`;
  if (sha256 !== before.sha256) return `helm upgrades ${name} from ${chart}`;
  return isSameJson(values, before.values) && !hasNewSecrets
    ? undefined
    : `helm upgrades ${name} with its changed settings`;
}

const describeStartupTaints = (running: Document, { node }: Document): readonly string[] =>
  node.taints
    .filter((taint) => isStartupTaint(taint) && !running.node.taints.some((old) => isSameJson(old, taint)))
    .map(({ key }) => `the startup taint ${key} is set only when the Node registers, not by this apply`);

function describePeers(running: Document, proposal: Document): readonly string[] {
  return proposal.wireguard.flatMap(({ name, peers }) => {
    const before = findByName(running.wireguard, name)?.peers ?? [];
    return [...new Set([...before, ...peers].map(({ publicKey }) => publicKey))].flatMap((key) => {
      const [old, next] = [findPeerByKey(before, key), findPeerByKey(peers, key)];
      const what = old === undefined ? "added" : next === undefined ? "removed" : "changed";
      return isSameFieldValue("wireguard[].peers[]", old, next) ? [] : [`overlay ${name}: peer ${key} is ${what}`];
    });
  });
}

/**
 * Lists the changed parts that could cut the node off. If no overlay field has changed, an overlay's file differs only
 * in the order of its peers and ranges, and rewriting it changes no peer. If no firewall field has changed, the rules
 * only follow a port that k0s.patch moves, and the API stays reachable.
 */
export function listLockoutParts(
  files: readonly { readonly path: string }[],
  { fields }: Pick<DocumentDiff, "fields">,
): readonly NodeConfigPart[] {
  const isChanged = (prefix: string): boolean => fields.some(({ path }) => path.startsWith(prefix));
  const isHarmless = (name: string): boolean =>
    (name === "overlay" && !isChanged("wireguard[")) || (name === "firewall" && !isChanged("firewall."));
  return listConfigPartsForFiles(files).filter(({ name, canDisconnectNode }) => canDisconnectNode && !isHarmless(name));
}

export const describeLockoutRisks = (parts: readonly NodeConfigPart[]): readonly string[] =>
  parts.map(
    ({ name }) =>
      `changing the ${name} may make the node unreachable; the change rolls back unless confirmed (--confirm-within)`,
  );

function describeUpgrades(running: Document, proposal: Document): readonly string[] {
  const { schedule, source } = proposal.upgrades;
  const timerSettings = ({ upgrades }: Document) => ({ ...upgrades, maxDownloadRate: "" });
  if (isSameJson(timerSettings(running), timerSettings(proposal))) return [];
  const duty = getAutoUpgradeAction(proposal.upgrades);
  if (duty === undefined)
    return getAutoUpgradeAction(running.upgrades) === undefined ? [] : ["the upgrade timer is removed"];
  const action = {
    look: "reports which release it would upgrade to",
    download: "stages the newest allowed release",
    apply: "stages the newest allowed release and reboots into it",
  }[duty === "apply" && proposal.role === "worker" ? "download" : duty];
  return [
    `the upgrade timer runs at "${schedule}": the node ${source === undefined ? "has no release source to check" : action}`,
  ];
}

function describeBackups(running: Document, { backup, role }: Document): readonly string[] {
  if (isSameFieldValue("backup", running.backup, backup)) return [];
  if (backup === undefined) return ["backups are disabled; existing backups are kept"];
  const { length } = usableAgeRecipients(backup.recipients);
  if (length === 0) return ["no backups are made: backup.recipients has no operator key"];
  const { path, s3, receiver } = backup;
  const local = (s3 ?? receiver) === undefined ? `${path} (on this node only)` : path;
  const destinations = [local, s3 && `the bucket ${s3.bucket}`, receiver && `the node ${receiver.address}`]
    .filter(Boolean)
    .join(" and ");
  const keys = length === 1 ? "1 key" : `${length} keys`;
  const volumes = describeVolumeBackups(running, backup);
  if (role === "worker") return volumes;
  return [
    `backups are encrypted for ${keys} and sent to ${destinations} on schedule "${backup.schedule}"; only the newest ${backup.keep} are kept`,
    ...volumes,
  ];
}

function describeImages(running: Document, proposal: Document): readonly string[] {
  const onlyIn = (one: Document, other: Document) =>
    listImageBundlesToImport(one).filter(
      (bundle) => !listImageBundlesToImport(other).some((each) => isSameImageBundle(each, bundle)),
    );
  return [
    ...onlyIn(proposal, running).map(({ name }) => `image bundle ${name} is downloaded if missing, and k0s imports it`),
    ...onlyIn(running, proposal).map(
      ({ name }) => `the old image bundle ${name} stays on the node until you run cctl images remove`,
    ),
  ];
}

function describeBackupStore(running: Document, { backupStore }: Document): readonly string[] {
  if (isSameFieldValue("backupStore", running.backupStore, backupStore)) return [];
  const senders = backupStore?.senders.map(({ name }) => name).join(", ") ?? "";
  if (senders === "") return ["this node stops accepting backups from other nodes; existing backups are kept"];
  return [`backups from ${senders} are accepted and stored in ${backupStore?.path}`];
}

function describeRegistries(running: Document, proposal: Document, { fields }: DocumentDiff): readonly string[] {
  if (!fields.some(({ path }) => path.startsWith("registries["))) return [];
  if (proposal.role === "controller") return ["registries has no effect here: a controller runs no containerd"];
  const isSwitched = [running, proposal].some(({ registries = [] }) => registries.length === 0);
  return [
    ...(isSwitched
      ? ["k0s restarts containerd when the first registry is added or the last is removed; pods keep running"]
      : []),
    "containerd uses the changed registries from its next image pull",
  ];
}

function describeHost(running: Document, { node, access, logs }: Document): readonly string[] {
  const kept = (node.modules ?? []).map(getKernelModuleName);
  const gone = (running.node.modules ?? []).map(getKernelModuleName).filter((name) => !kept.includes(name));
  const lines = gone.map((name) => `kernel module ${name} stays loaded until the next boot`);
  if ([listDocumentKernelArgs, listRemovedKernelArgNames].some((list) => !isSameJson(list(running.node), list(node)))) {
    lines.push(
      "the running kernel keeps its arguments and module options; to reboot with the document's, run `cctl upgrade NODE --kernel-args`",
    );
  }
  if (!isSameJson(running.access?.ssh, access?.ssh)) {
    lines.push(
      access?.ssh === undefined
        ? "the SSH daemon stops, and its sessions end"
        : "the keys in access.ssh can log in as root on port 22; removing a key ends all SSH sessions",
    );
  }
  if (running.logs?.upload !== logs?.upload)
    lines.push(
      logs?.upload === undefined ? "the journal is no longer uploaded" : `the journal is uploaded to ${logs.upload}`,
    );
  return lines;
}

function describeFirewall(running: Document, { firewall }: Document): readonly string[] {
  if (isSameFieldValue("firewall", running.firewall, firewall)) return [];
  if (firewall === undefined) return ["the firewall is turned off: every port that the node listens on is reachable"];
  return ["the firewall filters new connections; connections that are already open continue"];
}

/** Lists, in sentences, the effects that an operator would notice from an accepted change. */
export function describeApplyEffects(running: Document, proposal: Document, diff: DocumentDiff): readonly string[] {
  const lines: string[] = [];
  if (diff.restarts.length > 0) {
    lines.push(
      proposal.role === "worker"
        ? "k0sworker restarts: the kubelet is briefly unavailable; pods keep running"
        : "k0scontroller restarts: this node's Kubernetes API is unavailable for about a minute; pods keep running",
    );
  }
  if (changesWorkerProfile(running, proposal)) {
    lines.push(
      "the worker profile takes effect at the next k0s restart of each node that runs pods; `cctl cluster apply` restarts them, `cctl apply` does not",
    );
  }
  const changes = (prefix: string): boolean => diff.fields.some(({ path }) => path.startsWith(prefix));
  for (const addon of proposal.addons) {
    const facts = { hasNewSecrets: changes(valuesFromField(addon.name)), hasVolumes: running.volumes !== undefined };
    lines.push(...describeAddon(addon, findByName(running.addons, addon.name), facts));
  }
  for (const { name } of running.addons) {
    if (findByName(proposal.addons, name) === undefined) {
      lines.push(
        `add-on ${name} is removed from k0s.yaml; it is already uninstalled, so nothing is deleted from the cluster`,
      );
    }
  }
  for (const stack of proposal.manifests) {
    if (!isSameJson(stack, findByName(running.manifests, stack.name)) || changes(`manifests[${stack.name}].`))
      lines.push(`k0s applies the manifests of ${stack.name}`);
  }
  lines.push(...describePeers(running, proposal), ...describeUpgrades(running, proposal));
  lines.push(...describeBackups(running, proposal), ...describeBackupStore(running, proposal));
  lines.push(...describeRegistries(running, proposal, diff));
  lines.push(...describeImages(running, proposal), ...describeVolumesChange(running, proposal));
  lines.push(...describeChangedDataLocations(running, proposal), ...describeStartupTaints(running, proposal));
  lines.push(...describeHost(running, proposal), ...describeFirewall(running, proposal));
  for (const override of diff.overrides) {
    lines.push(
      `the change to k0s.patch affects ${override}, which Corium manages; you are responsible for the effect on the running cluster`,
    );
  }
  for (const field of diff.fields) {
    if (field.class === "spent") lines.push(`${field.path} has no effect: it applies only to the first boot`);
    const stack = stackNameOfPath(field.path) ?? "";
    if (field.path === `manifests[${stack}]` && field.new === undefined && !diff.pruned.includes(stack)) {
      lines.push(
        `${field.path} is removed from the document; it was handed over to GitOps, so nothing is deleted from the node`,
      );
    }
  }
  lines.push(...describeApi(diff, proposal));
  return lines;
}

export function describeApplyRollback(
  diff: DocumentDiff,
  { fileCount, isConfirmed }: { readonly fileCount: number; readonly isConfirmed: boolean },
): readonly string[] {
  const doesRestart = diff.restarts.length > 0;
  if (!doesRestart && !isConfirmed) return [];
  const when = [doesRestart ? "k0s fails to restart" : "", isConfirmed ? "the change is not confirmed in time" : ""];
  const files =
    fileCount === 0
      ? "the previous state is restored"
      : `${fileCount} ${fileCount === 1 ? "file is" : "files are"} restored`;
  const restart = doesRestart ? ` and ${diff.restarts.join(", ")} starts with the previous files` : "";
  const lines = [`if ${when.filter((part) => part !== "").join(", or ")}, ${files}${restart}`];
  for (const field of diff.fields) {
    const [, name] = /^addons\[([^\]]+)\]$/.exec(field.path) ?? [];
    if (name === undefined) continue;
    lines.push(
      field.new === undefined
        ? `a rollback would reinstall ${name}`
        : `a rollback would uninstall ${name} and delete any data it has created`,
    );
  }
  return lines;
}

function describeApi({ fields }: DocumentDiff, { api }: Document): readonly string[] {
  if (!fields.some(({ path }) => path.startsWith("api."))) return [];
  const lines = ["the node rolls back a change to api unless you confirm it (--confirm-within)"];
  if (api?.enabled === false) {
    lines.push(
      "once confirmed, the node's API is disabled: only the console remains, and a reset enables the API again",
    );
  } else if (fields.some(({ path }) => path.startsWith("api.operatorCA"))) {
    lines.push(
      "confirm with a certificate from the new operator CA; both CAs are trusted until then, and only the new one afterward",
    );
  }
  return lines;
}
