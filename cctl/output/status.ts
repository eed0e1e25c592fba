/** Formats the text output of `cctl status`. All values come from a node, so they must be escaped. */
import { fillNodeNamePlaceholders } from "./insert-node-name.ts";
import { formatFault, hasFault, listFaults, listOtherDriftReasons } from "../../api/checks/faults.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import { formatSize } from "../../lib/core/size.ts";
import { type AppError, formatError } from "../../lib/core/app-error.ts";
import { formatColumns, type LabeledRow } from "../../lib/core/columns.ts";
import { type Colorizer, formatShortDuration, escapeControlChars, escapeControlCharsDeep } from "./printable.ts";
import { findFaultyArray, formatInactiveRaidMembers, formatPercent, withArrayLevelAndProgress } from "./arrays.ts";
import { formatClusterLabel } from "./cluster-label.ts";
import { formatAutoUpgradeRows } from "./auto-upgrade.ts";
import { formatBackupStatus, formatWorkerBackupStatus } from "./backup.ts";
import { formatVolumeBackupStatus } from "./volume-backup.ts";
import { formatBootloaderRows } from "./bootloader.ts";
import { formatDiskHealthRows } from "./disk-health.ts";
import { formatEncryptionRows, formatSecureBootRows } from "./encryption.ts";
import { formatImageBuildDate } from "./image-age.ts";
import { formatResourceUsageRows } from "./usage.ts";
import { formatRaidMemberCount } from "../../raid/report.ts";
import { describeDatastore } from "../../api/messages/datastore.ts";
import { describeEtcdQuorum } from "../../api/messages/etcd-health.ts";
import { describeHealth } from "../../api/messages/health.ts";
import { describeRehearsal } from "../../api/messages/rehearsal.ts";
import { formatKernelArgsLines, formatReleaseLines } from "../../api/messages/upgrade-lines.ts";
import { describeSecretEncryption } from "../../api/messages/secret-encryption.ts";

export const formatStatusRows = (rows: readonly LabeledRow[]): string => formatColumns(rows, { width: 13 });

/** Formats the placeholder shown for a node that gave no status, when several nodes are listed. */
export function formatStatusUnavailable(localName: string, error: AppError, paint: Colorizer): string {
  const [reason = "", ...more] = escapeControlChars(formatError(error), "line-feeds").split("\n");
  return formatStatusRows([
    ["node", paint(escapeControlChars(localName), "bold")],
    ["health", paint(`unknown: ${reason}`, "red")],
    ...more.map((line): LabeledRow => ["", line.trim()]),
  ]);
}

/**
 * Formats a node's status. `localName` is used in suggested commands, and is also shown when several nodes are listed
 * and it differs from the host name.
 */
export const formatNodeStatus = (
  node: NodeAnswer,
  paint: Colorizer,
  localName?: string,
  isAmongSeveral?: boolean,
): string =>
  formatStatusRows(buildStatusRows(escapeControlCharsDeep(node) as NodeAnswer, paint, localName, isAmongSeveral));

/** Builds the label and text rows of a node's status. A row with an empty label continues the previous one. */
export function buildStatusRows(
  node: NodeAnswer,
  paint: Colorizer,
  localName = "NODE",
  isAmongSeveral = false,
): readonly LabeledRow[] {
  const rows: LabeledRow[] = [];
  const add = (label: string, ...parts: readonly (string | undefined | false)[]): void => {
    const text = parts.filter((part) => typeof part === "string" && part !== "").join(", ");
    if (text !== "") rows.push([label, text]);
  };
  const identity = [
    node.role,
    node.cluster === undefined ? undefined : `cluster ${escapeControlChars(formatClusterLabel(node.cluster, [node]))}`,
    node.phase,
  ];
  const localNameNote = isAmongSeveral && localName !== node.hostname && `local name ${escapeControlChars(localName)}`;
  add("node", paint(escapeControlChars(node.hostname), "bold"), localNameNote, ...identity);
  add("rehearsal", node.rehearsal && paint(escapeControlChars(describeRehearsal(node.rehearsal)), "yellow"));
  add("health", formatVerdict(node, paint), `up ${formatShortDuration(node.health.uptimeSeconds)}`);
  const faults = listFaults(node);
  for (const fault of faults) {
    const array = findFaultyArray(node, fault);
    const text = array === undefined ? formatFault(fault) : withArrayLevelAndProgress(formatFault(fault), array);
    add("", paint(escapeControlChars(text), fault.code === "node-starting" ? "yellow" : "red"));
    for (const line of array === undefined ? [] : formatInactiveRaidMembers(array)) add("", `  ${line}`);
    add("", `  fix: ${escapeControlChars(fillNodeNamePlaceholders(fault.fix, localName))}`);
  }
  const { setup, kubernetes } = node;
  if (setup?.state === "waiting" && setup.message !== undefined) {
    add(setup.isLive ? "installer" : "first boot", paint(escapeControlChars(setup.message), "yellow"));
    for (const line of setup.details ?? []) add("", escapeControlChars(line));
  }
  if (kubernetes !== undefined) {
    add(
      "kubernetes",
      escapeControlChars(kubernetes.version),
      `${escapeControlChars(kubernetes.service)} ${kubernetes.active ? "active" : paint("not active", "red")}`,
      kubernetes.held !== undefined && escapeControlChars(kubernetes.held),
      formatNodeReadiness(kubernetes, paint),
      kubernetes.standIn === true && paint("SIMULATOR for tests, not Kubernetes", "yellow"),
    );
  }
  add("etcd", node.etcd === undefined ? undefined : escapeControlChars(describeEtcdQuorum(node.etcd)));
  add("datastore", node.datastore && escapeControlChars(describeDatastore(node.datastore)));
  add("secrets", node.secretEncryption && describeSecretEncryption(node.secretEncryption));
  add("endpoint", node.endpoint === undefined ? undefined : escapeControlChars(node.endpoint));
  const { booted, kernel, name } = node.os;
  add(
    "system",
    escapeControlChars(name),
    `kernel ${escapeControlChars(kernel)}`,
    !name.endsWith(` ${booted.version}`) && escapeControlChars(booted.version),
    booted.variant !== undefined && `variant ${escapeControlChars(booted.variant)}`,
    slot(booted.slot),
    formatImageBuildDate(booted),
  );
  for (const [label, text] of node.upgrade === undefined ? [] : formatReleaseLines(node.upgrade)) {
    add(
      label,
      label === "target" || label === "failed" ? paint(escapeControlChars(text), "yellow") : escapeControlChars(text),
    );
  }
  for (const [label, text] of node.upgrade?.kernelArgs?.pending ? formatKernelArgsLines(node.upgrade) : [])
    add(label, paint(escapeControlChars(text), "yellow"));
  rows.push(...formatBootloaderRows(node.bootloader, paint, localName));
  rows.push(...formatAutoUpgradeRows(node.automatic, paint));
  rows.push(...formatSecureBootRows(node), ...formatEncryptionRows(node, paint, localName));
  rows.push(...formatResourceUsageRows(node.usage, paint));
  const { claimedBy, unauthenticated } = node.management;
  add(
    "managed by",
    claimedBy === undefined ? paint("not claimed yet", "yellow") : escapeControlChars(claimedBy),
    unauthenticated === true && paint("claimed without a code", "yellow"),
  );
  const driftReasons = listOtherDriftReasons(node);
  const configState = node.config.state === "in-sync" ? "in-sync" : paint(node.config.state, "yellow");
  add("config", configState, driftReasons.length < node.config.reasons.length && "see health");
  for (const reason of driftReasons) add("", escapeControlChars(reason));
  add("backup", node.backup ? formatBackupStatus(node.backup) : formatWorkerBackupStatus(node.volumeBackup));
  add("volumes", formatVolumeBackupStatus(node.volumeBackup));
  const { handover } = node;
  if (handover !== undefined) {
    add("handover", `${escapeControlChars(handover.reason)}: ${escapeControlChars(handover.message)}`);
    if (handover.warning !== undefined) add("", paint(escapeControlChars(handover.warning), "yellow"));
  }
  for (const { name: addon, state, namespace, version, problem, note, waitingFor = [], hookLog } of node.addons ?? []) {
    const what = [escapeControlChars(addon), escapeControlChars(version ?? "")].join(" ").trim();
    // The add-on's problem itself is shown among the health checks.
    const stateText =
      problem === undefined && state === "released" ? state : paint(escapeControlChars(state), "yellow");
    add("add-on", what, namespace === undefined ? undefined : `in ${escapeControlChars(namespace)}`, stateText);
    if (problem === undefined) for (const line of waitingFor.concat(note ?? [])) add("", escapeControlChars(line));
    for (const line of hookLog ?? []) add("", `hook log: ${escapeControlChars(line)}`);
  }
  const { operation } = node;
  if (operation !== undefined) {
    const activity = operation.message ?? operation.step;
    add(
      "operation",
      escapeControlChars(operation.kind),
      activity === undefined ? undefined : escapeControlChars(activity),
      activity?.includes(operation.id) !== true && escapeControlChars(operation.id),
    );
  }
  for (const array of node.storage.arrays) {
    // A failed array is fully described among the health checks.
    if (faults.some((fault) => findFaultyArray(node, fault) === array)) continue;
    const members = formatRaidMemberCount(array);
    add(
      "array",
      `${escapeControlChars(array.name)} ${escapeControlChars(array.level)} ${escapeControlChars(array.state)}`,
      array.active < array.expected ? paint(members, "red") : members,
      formatPercent(array.progressPercent),
    );
    for (const line of formatInactiveRaidMembers(array)) add("", line);
  }
  for (const { name: volume, unlock, state } of node.storage.volumes ?? []) {
    add(
      "volume",
      `${escapeControlChars(volume)} ${state === "open" ? "open" : paint(escapeControlChars(state), "red")}`,
      unlock === "tpm2" ? "unlocked by TPM" : "unlocked by passphrase",
    );
  }
  for (const { path, source, filesystem, mounted, sizeBytes, availableBytes } of node.storage.mounts) {
    add(
      "mount",
      // An unmounted filesystem may not have a source yet.
      [
        escapeControlChars(path),
        source === "" ? "" : `from ${escapeControlChars(source)}`,
        escapeControlChars(filesystem),
      ]
        .join(" ")
        .replace(/ +/g, " ")
        .trim(),
      !mounted && paint("not mounted", "red"),
      sizeBytes === undefined || availableBytes === undefined
        ? undefined
        : `${formatSize(availableBytes)} of ${formatSize(sizeBytes)} free`,
    );
  }
  rows.push(...formatDiskHealthRows(node.storage.care, paint));
  for (const { name: link, up, addresses, listenPort, publicKey, peers } of node.overlay) {
    add(
      "overlay",
      `${escapeControlChars(link)} ${up ? "up" : paint("down", "red")}`,
      ...addresses.map((address) => escapeControlChars(address)),
      listenPort === undefined ? undefined : `port ${listenPort}`,
      publicKey === undefined ? undefined : `key ${escapeControlChars(publicKey)}`,
    );
    for (const peer of peers) {
      const handshakeText =
        peer.lastHandshake === undefined ? "no handshake yet" : `handshake ${escapeControlChars(peer.lastHandshake)}`;
      const at = peer.endpoint === undefined ? undefined : `at ${escapeControlChars(peer.endpoint)}`;
      const traffic =
        peer.receivedBytes === undefined || peer.sentBytes === undefined
          ? undefined
          : `received ${formatSize(peer.receivedBytes)}, sent ${formatSize(peer.sentBytes)}`;
      add("", `peer ${escapeControlChars(peer.publicKey)}`, at, handshakeText, traffic);
      if (peer.cause !== undefined) {
        const text = `${escapeControlChars(peer.state)}: ${escapeControlChars(peer.cause)}`;
        add("", `  ${isWireguardPeerIdle(peer.state) ? text : paint(text, "red")}`);
      }
    }
  }
  if (node.firewall !== undefined) {
    const { enabled, state, isApiOpen } = node.firewall;
    add(
      "firewall",
      enabled ? "enabled" : "protects only the overlay addresses",
      state === "loaded" ? "rules loaded" : paint(`rules ${state.replace("-", " ")}`, "red"),
      isApiOpen === true && paint("API port temporarily open to all addresses", "yellow"),
    );
  }
  if (node.ha !== undefined) {
    add("virtual IP", `${escapeControlChars(node.ha.vip)}`, formatVipHolder(node.ha, paint));
  }
  for (const text of formatExpiringCertificates(node)) add("certificate", paint(text, "yellow"));
  add(
    "next",
    isAwaitingDocument(node) &&
      `the node has no document yet; run cctl apply ${escapeControlChars(localName)} --file FILE`,
  );
  return rows;
}

/**
 * Checks whether a claimed node is still waiting for its document. A document without a role does not count, because it
 * only configures how the node is claimed.
 */
export const isAwaitingDocument = (node: NodeAnswer): boolean =>
  node.management.claimedBy !== undefined &&
  node.role === undefined &&
  node.config.state === "unconfigured" &&
  node.config.givenRole === undefined &&
  node.phase !== "degraded" &&
  node.operation === undefined &&
  !hasFault(node, "bootstrap-failed");

const EXPIRY_WARNING_DAYS = 60;
const CA_EXPIRY_WARNING_DAYS = 365;

/**
 * Lists the certificates that expire soon. Those with the same expiry share a line, because k0s creates a dozen at
 * once. The API certificate is skipped, because it is pinned.
 */
function formatExpiringCertificates({ certificates }: NodeAnswer): readonly string[] {
  const groups = new Map<string, string[]>();
  for (const { name, notAfter, daysLeft, renewal } of certificates) {
    if (daysLeft >= (/\bca$/i.test(name) ? CA_EXPIRY_WARNING_DAYS : EXPIRY_WARNING_DAYS) || name === "api") continue;
    const when = daysLeft < 0 ? "expired" : `expiring in ${daysLeft} days`;
    const key = `${when} (${escapeControlChars(notAfter.slice(0, 10))}): ${escapeControlChars(renewal)}`;
    groups.set(key, [...(groups.get(key) ?? []), escapeControlChars(name)]);
  }
  return [...groups].map(([end, names]) => `${names.join(", ")} ${end}`);
}

function formatVipHolder(
  { holder, others, state }: NonNullable<NodeAnswer["ha"]>,
  paint: Colorizer,
): string | undefined {
  const machines = (others ?? []).map((mac) => escapeControlChars(mac)).join(" and ");
  if (state === "contested") {
    return paint(`MORE THAN ONE HOLDER: ${holder === true ? `this node and ${machines}` : machines}`, "red");
  }
  if (state === "unheld") return paint("not held by any node", "red");
  if (holder === undefined) return undefined;
  if (holder) return "held by this node";
  return machines === "" ? "not held by this node" : `held by ${machines}`;
}

/**
 * Checks whether a WireGuard peer's silence is expected: there is no traffic for it, or it has to initiate the
 * connection.
 */
export const isWireguardPeerIdle = (state: string | undefined): boolean => state === "idle" || state === "waiting";

function formatNodeReadiness(
  { nodeReady, nodeStarting }: NonNullable<NodeAnswer["kubernetes"]>,
  paint: Colorizer,
): string | undefined {
  if (nodeStarting === true) return paint("node starting", "yellow");
  if (nodeReady === undefined) return undefined;
  return nodeReady ? "node ready" : paint("node not ready", "red");
}

function formatVerdict(node: NodeAnswer, paint: Colorizer): string {
  const colours = { healthy: "green", pending: "yellow", degraded: "yellow", unhealthy: "red" } as const;
  const isStarting =
    node.kubernetes?.nodeStarting === true && listFaults(node).every(({ code }) => code === "node-starting");
  const health = describeHealth(node);
  return paint(isStarting ? "starting" : health, colours[health]);
}

function slot(name: string | undefined): string | undefined {
  return name === undefined ? undefined : `slot ${escapeControlChars(name)}`;
}

/** Checks that a node is in service, healthy and in sync with its document, as `cctl status --check` requires. */
export function isHealthyAndInSync(node: NodeAnswer): boolean {
  return node.phase === "in-service" && node.health.verdict === "healthy" && node.config.state === "in-sync";
}

/** Returns a message for each cluster whose controllers have different cluster-wide settings. */
export function describeControllerMismatches(nodes: readonly NodeAnswer[]): readonly string[] {
  const byCluster = new Map<string, Map<string, string[]>>();
  for (const node of nodes) {
    const { hostname, config } = node;
    if (config.clusterDigest === undefined) continue;
    // A node that reports no cluster ID is grouped with the nodes that have the same cluster name and endpoint.
    const alike = nodes.filter(({ cluster, endpoint }) => cluster === node.cluster && endpoint === node.endpoint);
    const cluster = formatClusterLabel(node.cluster ?? "", [node, ...alike]);
    const digests = byCluster.get(cluster) ?? new Map<string, string[]>();
    digests.set(config.clusterDigest, [...(digests.get(config.clusterDigest) ?? []), escapeControlChars(hostname)]);
    byCluster.set(cluster, digests);
  }
  return [...byCluster].flatMap(([cluster, digests]) => {
    if (digests.size < 2) return [];
    const groups = [...digests.values()].map((names) => names.join(", ")).join("; ");
    return [
      `the controllers of cluster ${escapeControlChars(cluster)} have different cluster-wide settings (matching groups: ${groups}), so the active settings depend on which one is the leader; cctl apply to all of them together fixes this`,
    ];
  });
}
