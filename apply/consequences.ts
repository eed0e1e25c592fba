/**
 * Describes an apply plan in sentences: the effects that an operator would notice, and what a rollback would revert.
 */
import type { Addon, Document } from "../config/document.ts";
import { getAutoUpgradeAction } from "../config/auto-upgrade-action.ts";
import { usableAgeRecipients } from "../config/age-key.ts";
import type { DocumentDiff } from "./classify.ts";
import { isSameJson } from "./canonical.ts";
import { listBundlesToImport, isSameBundle } from "../provision/images/model.ts";
import type { NodeConfigPart } from "../provision/parts/table.ts";
import { findPeerByKey } from "../wireguard/peer-changes.ts";

const findByName = <T extends { readonly name: string }>(list: readonly T[], name: string): T | undefined =>
  list.find((one) => one.name === name);

function describeAddon(addon: Addon, before: Addon | undefined): string | undefined {
  const { name } = addon;
  if (before === undefined) {
    const version = addon.version === undefined ? "" : ` ${addon.version}`;
    return `helm installs ${name}${version} (${addon.chart}) in namespace ${addon.namespace}`;
  }
  if (addon.namespace !== before.namespace || addon.chart !== before.chart) {
    return `helm installs ${name} anew (${addon.chart}) in namespace ${addon.namespace}; the old release is uninstalled already`;
  }
  if (addon.version !== before.version) {
    return `helm moves ${name} from ${before.version ?? "the newest version"} to ${addon.version ?? "the newest version"}`;
  }
  return isSameJson(addon, before) ? undefined : `helm upgrades ${name} with its changed settings`;
}

function describePeers(running: Document, proposal: Document): readonly string[] {
  return proposal.wireguard.flatMap(({ name, peers }) => {
    const before = findByName(running.wireguard, name)?.peers ?? [];
    return [...new Set([...before, ...peers].map(({ publicKey }) => publicKey))].flatMap((key) => {
      const [old, next] = [findPeerByKey(before, key), findPeerByKey(peers, key)];
      const what = old === undefined ? "added" : next === undefined ? "removed" : "changed";
      return isSameJson(old, next) ? [] : [`overlay ${name}: peer ${key} is ${what}`];
    });
  });
}

export const describeLockoutRisks = (parts: readonly NodeConfigPart[]): readonly string[] =>
  parts
    .filter(({ mayCutOff }) => mayCutOff)
    .map(
      ({ name }) =>
        `a change of the ${name} may cut the node off: it is taken back unless somebody confirms it (--confirm-within)`,
    );

function describeUpgrades(running: Document, proposal: Document): readonly string[] {
  const { schedule, source } = proposal.upgrades;
  if (isSameJson(running.upgrades, proposal.upgrades)) return [];
  const duty = getAutoUpgradeAction(proposal.upgrades);
  if (duty === undefined)
    return getAutoUpgradeAction(running.upgrades) === undefined ? [] : ["the upgrade timer goes away"];
  const action = {
    look: "says which release it would take",
    download: "stages the newest release that it may take",
    apply: "stages the newest release that it may take, and restarts into it",
  }[duty === "apply" && proposal.role === "worker" ? "download" : duty];
  return [
    `the upgrade timer runs at "${schedule}": the node ${source === undefined ? "has no source to look at" : action}`,
  ];
}

function describeBackups(running: Document, { backup }: Document): readonly string[] {
  if (isSameJson(running.backup, backup)) return [];
  if (backup === undefined) return ["no more backups are made; those that are there stay"];
  const { length } = usableAgeRecipients(backup.recipients);
  if (length === 0) return ["no backup is made: backup.recipients has no operator's key"];
  const { path, s3, receiver } = backup;
  const destinations = [path, s3 && `the bucket ${s3.bucket}`, receiver && `the node ${receiver.address}`]
    .filter(Boolean)
    .join(" and ");
  const keys = length === 1 ? "1 key" : `${length} keys`;
  return [
    `backups for ${keys} go to ${destinations} at "${backup.schedule}", and all but the newest ${backup.keep} are removed`,
  ];
}

function describeImages(running: Document, proposal: Document): readonly string[] {
  const onlyIn = (one: Document, other: Document) =>
    listBundlesToImport(one).filter((bundle) => !listBundlesToImport(other).some((each) => isSameBundle(each, bundle)));
  return [
    ...onlyIn(proposal, running).map(
      ({ name }) => `image bundle ${name} is fetched unless it is there, and k0s imports it`,
    ),
    ...onlyIn(running, proposal).map(({ name }) => `the former image bundle ${name} stays until cctl images remove`),
  ];
}

function describeBackupStore(running: Document, { backupStore }: Document): readonly string[] {
  if (isSameJson(running.backupStore, backupStore)) return [];
  const senders = backupStore?.senders.map(({ name }) => name).join(", ") ?? "";
  if (senders === "") return ["no other node may keep backups here; those that are there stay"];
  return [`backups of ${senders} are taken and kept in ${backupStore?.path}`];
}

function describeRegistries(running: Document, proposal: Document, { fields }: DocumentDiff): readonly string[] {
  if (!fields.some(({ path }) => path.startsWith("registries["))) return [];
  if (proposal.role === "controller") return ["registries has no effect here: a controller runs no containerd"];
  const isSwitched = [running, proposal].some(({ registries = [] }) => registries.length === 0);
  return [
    ...(isSwitched
      ? ["k0s starts containerd anew, for the first registry and after the last; running pods go on"]
      : []),
    "containerd goes by the changed registries from its next pull on",
  ];
}

function describeHost(running: Document, { node, access, logs }: Document): readonly string[] {
  const gone = (running.node.modules ?? []).filter((name) => node.modules?.includes(name) !== true);
  const lines = gone.map((name) => `the module ${name} stays loaded until the next boot`);
  if (!isSameJson(running.access?.ssh, access?.ssh)) {
    lines.push(
      access?.ssh === undefined
        ? "the SSH daemon stops, and its sessions end"
        : "the keys of access.ssh log in as root on port 22; if a key is taken away, all sessions end",
    );
  }
  if (running.logs?.upload !== logs?.upload)
    lines.push(logs?.upload === undefined ? "the journal is sent nowhere" : `the journal is sent to ${logs.upload}`);
  return lines;
}

/** Lists, in sentences, the effects that an operator would notice from an accepted change. */
export function describeApplyEffects(running: Document, proposal: Document, diff: DocumentDiff): readonly string[] {
  const lines: string[] = [];
  if (diff.restarts.length > 0) {
    lines.push(
      proposal.role === "worker"
        ? "k0sworker restarts: the kubelet is away for a moment, running pods go on"
        : "k0scontroller restarts: the Kubernetes API of this node does not answer for about a minute, running pods go on",
    );
  }
  for (const addon of proposal.addons) {
    const line = describeAddon(addon, findByName(running.addons, addon.name));
    if (line !== undefined) lines.push(line);
  }
  for (const { name } of running.addons) {
    if (findByName(proposal.addons, name) === undefined) {
      lines.push(`${name} leaves k0s.yaml; it is uninstalled already, so the cluster loses nothing`);
    }
  }
  for (const stack of proposal.manifests) {
    if (!isSameJson(stack, findByName(running.manifests, stack.name)))
      lines.push(`k0s applies the manifests of ${stack.name}`);
  }
  lines.push(...describePeers(running, proposal), ...describeUpgrades(running, proposal));
  lines.push(...describeBackups(running, proposal), ...describeBackupStore(running, proposal));
  lines.push(...describeRegistries(running, proposal, diff));
  lines.push(...describeImages(running, proposal));
  lines.push(...describeHost(running, proposal));
  for (const override of diff.overrides) {
    lines.push(`k0s.patch now decides ${override}: what becomes of the running cluster is yours to know`);
  }
  for (const field of diff.fields) {
    if (field.class === "spent") lines.push(`${field.path} has no effect: it was for the first boot`);
    if (field.path.startsWith("manifests[") && field.new === undefined) {
      lines.push(`${field.path} leaves the document; it was handed over, so the node has nothing of it to lose`);
    }
  }
  lines.push(...describeApi(diff, proposal));
  return lines;
}

export function describeRollback(
  diff: DocumentDiff,
  { fileCount, isConfirmed }: { readonly fileCount: number; readonly isConfirmed: boolean },
): readonly string[] {
  const doesRestart = diff.restarts.length > 0;
  if (!doesRestart && !isConfirmed) return [];
  const when = [doesRestart ? "k0s does not come back" : "", isConfirmed ? "nobody confirms it in time" : ""];
  const files =
    fileCount === 0 ? "everything is as before" : `${fileCount} ${fileCount === 1 ? "file is" : "files are"} put back`;
  const restart = doesRestart ? ` and ${diff.restarts.join(", ")} starts with the old ones` : "";
  const lines = [`if ${when.filter((part) => part !== "").join(", or ")}, ${files}${restart}`];
  for (const field of diff.fields) {
    const [, name] = /^addons\[([^\]]+)\]$/.exec(field.path) ?? [];
    if (name === undefined) continue;
    lines.push(
      field.new === undefined
        ? `that would install ${name} again`
        : `that would uninstall ${name} again, with the data it made meanwhile`,
    );
  }
  return lines;
}

function describeApi({ fields }: DocumentDiff, { api }: Document): readonly string[] {
  if (!fields.some(({ path }) => path.startsWith("api."))) return [];
  const lines = ["a change of api is taken back by the node itself unless somebody confirms it (--confirm-within)"];
  if (api?.enabled === false) {
    lines.push(
      "once that is confirmed the node has no API any more: only its console is left, and a reset brings it back",
    );
  } else if (fields.some(({ path }) => path.startsWith("api.operatorCA"))) {
    lines.push(
      "a new operator CA is confirmed with a certificate of its own; until then both are obeyed, and then it alone",
    );
  }
  return lines;
}
