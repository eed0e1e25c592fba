/** Formats the text output of `cctl status`. All values come from a node, so they must be escaped. */
import type { NodeAnswer } from "../../api/wire.ts";
import { formatSize } from "../../disks/describe.ts";
import { type AppError, formatError } from "../../lib/core/app-error.ts";
import { type Paint, duration, printable, printableValue } from "./printable.ts";
import { cureOf, memberLines, percent, withLevel } from "./arrays.ts";
import { automaticRows } from "./automatic.ts";
import { standingText } from "./backup.ts";
import { careRows } from "./care.ts";
import { usageRows } from "./usage.ts";
import { countMembers } from "../../raid/report.ts";
import { describeQuorum } from "../../supervisor/status/etcd-health.ts";
import { releaseLines } from "../../supervisor/status/upgrade-lines.ts";

const indent = 13;

type Row = readonly [label: string, text: string];

const formatRows = (rows: readonly Row[]): string =>
  rows.map(([label, text]) => `${label.padEnd(indent)}${text}\n`).join("");

/** Formats the placeholder shown for a node that gave no status, when several nodes are listed. */
export function absenceText(localName: string, error: AppError, paint: Paint): string {
  const [reason = "", ...more] = printable(formatError(error), "line-feeds").split("\n");
  return formatRows([
    ["node", paint(printable(localName), "bold")],
    ["health", paint(`not known: ${reason}`, "red")],
    ...more.map((line): Row => ["", line.trim()]),
  ]);
}

/**
 * Formats a node's status. `localName` is used in suggested commands, and is also shown when several nodes are listed
 * and it differs from the host name.
 */
export const statusText = (node: NodeAnswer, paint: Paint, localName?: string, isAmongSeveral?: boolean): string =>
  formatRows(statusRows(printableValue(node) as NodeAnswer, paint, localName, isAmongSeveral));

/** Builds the label and text rows of a node's status. A row with an empty label continues the previous one. */
export function statusRows(node: NodeAnswer, paint: Paint, localName = "NODE", isAmongSeveral = false): readonly Row[] {
  const rows: Row[] = [];
  const add = (label: string, ...parts: readonly (string | undefined | false)[]): void => {
    const text = parts.filter((part) => typeof part === "string" && part !== "").join(", ");
    if (text !== "") rows.push([label, text]);
  };
  const identity = [
    node.role,
    node.cluster === undefined ? undefined : `cluster ${printable(node.cluster)}`,
    node.phase,
  ];
  const localNameNote = isAmongSeveral && localName !== node.hostname && `called ${printable(localName)} here`;
  add("node", paint(printable(node.hostname), "bold"), localNameNote, ...identity);
  add("health", formatVerdict(node, paint), `up ${duration(node.health.uptimeSeconds)}`);
  const failed = node.health.checks.filter(({ ok }) => !ok);
  for (const check of failed) {
    const colour = check.name === "node" && node.kubernetes?.nodeStarting === true ? "yellow" : "red";
    const array = node.storage.arrays.find(({ name }) => check.name === `array ${name}`);
    const message = `${check.name}: ${check.message ?? "not ok"}`;
    add("", paint(printable(array === undefined ? message : withLevel(message, array)), colour));
    if (array === undefined) continue;
    for (const line of [...memberLines(array), cureOf(array, localName)])
      add("", line === undefined ? "" : `  ${line}`);
  }
  const { kubernetes } = node;
  if (kubernetes !== undefined) {
    add(
      "kubernetes",
      printable(kubernetes.version),
      `${printable(kubernetes.service)} ${kubernetes.active ? "active" : paint("not active", "red")}`,
      formatNodeReadiness(kubernetes, paint),
      kubernetes.standIn === true && paint("STAND-IN for tests, not Kubernetes", "yellow"),
    );
  }
  add("etcd", node.etcd === undefined ? undefined : printable(describeQuorum(node.etcd)));
  add("endpoint", node.endpoint === undefined ? undefined : printable(node.endpoint));
  const { booted, kernel, name } = node.os;
  add("system", printable(name), `kernel ${printable(kernel)}`, printable(booted.version), slot(booted.slot));
  for (const [label, text] of node.upgrade === undefined ? [] : releaseLines(node.upgrade)) {
    add(label, label === "target" || label === "failed" ? paint(printable(text), "yellow") : printable(text));
  }
  rows.push(...automaticRows(node.automatic, paint));
  rows.push(...usageRows(node.usage, paint));
  const { claimedBy, unauthenticated } = node.management;
  add(
    "managed by",
    claimedBy === undefined ? paint("nobody yet", "yellow") : printable(claimedBy),
    unauthenticated === true && paint("claimed without a code", "yellow"),
  );
  const driftReasons = unsaidReasons(node);
  const configState = node.config.state === "in-sync" ? "in-sync" : paint(node.config.state, "yellow");
  add("config", configState, driftReasons.length < node.config.reasons.length && "see health");
  for (const reason of driftReasons) add("", printable(reason));
  add("backup", node.backup !== undefined && standingText(node.backup));
  const { handover } = node;
  if (handover !== undefined) {
    add("hand-over", `${printable(handover.reason)}: ${printable(handover.message)}`);
    if (handover.warning !== undefined) add("", paint(printable(handover.warning), "yellow"));
  }
  for (const { name: addon, state, namespace, version, problem } of node.addons ?? []) {
    const what = [printable(addon), printable(version ?? "")].join(" ").trim();
    // The add-on's problem itself is shown among the health checks.
    const stateText = problem === undefined && state === "released" ? state : paint(printable(state), "yellow");
    add("add-on", what, namespace === undefined ? undefined : `in ${printable(namespace)}`, stateText);
  }
  const { operation } = node;
  if (operation !== undefined) {
    const activity = operation.message ?? operation.step;
    add(
      "operation",
      printable(operation.kind),
      activity === undefined ? undefined : printable(activity),
      printable(operation.id),
    );
  }
  for (const array of node.storage.arrays) {
    // A failed array is fully described among the health checks.
    if (failed.some((check) => check.name === `array ${array.name}`)) continue;
    const members = countMembers(array);
    add(
      "array",
      `${printable(array.name)} ${printable(array.level)} ${printable(array.state)}`,
      array.active < array.expected ? paint(members, "red") : members,
      percent(array.progressPercent),
    );
    for (const line of memberLines(array)) add("", line);
  }
  for (const { name: volume, unlock, state, hasRecoveryKey } of node.storage.volumes ?? []) {
    add(
      "volume",
      `${printable(volume)} ${state === "open" ? "open" : paint(printable(state), "red")}`,
      unlock === "tpm2" ? "opened by the TPM" : "opened by its passphrase",
      unlock === "tpm2" && hasRecoveryKey === false && paint("no recovery key", "yellow"),
    );
  }
  for (const { path, source, filesystem, mounted, sizeBytes, availableBytes } of node.storage.mounts) {
    add(
      "mount",
      // An unmounted filesystem may not have a source yet.
      [printable(path), source === "" ? "" : `from ${printable(source)}`, printable(filesystem)]
        .join(" ")
        .replace(/ +/g, " ")
        .trim(),
      !mounted && paint("not mounted", "red"),
      sizeBytes === undefined || availableBytes === undefined
        ? undefined
        : `${formatSize(availableBytes)} of ${formatSize(sizeBytes)} free`,
    );
  }
  rows.push(...careRows(node.storage.care, paint));
  for (const { name: link, up, addresses, listenPort, publicKey, peers } of node.overlay) {
    add(
      "overlay",
      `${printable(link)} ${up ? "up" : paint("down", "red")}`,
      ...addresses.map((address) => printable(address)),
      listenPort === undefined ? undefined : `port ${listenPort}`,
      publicKey === undefined ? undefined : `key ${printable(publicKey)}`,
    );
    for (const peer of peers) {
      const handshakeText =
        peer.lastHandshake === undefined ? "no handshake yet" : `handshake ${printable(peer.lastHandshake)}`;
      const at = peer.endpoint === undefined ? undefined : `at ${printable(peer.endpoint)}`;
      const traffic =
        peer.receivedBytes === undefined || peer.sentBytes === undefined
          ? undefined
          : `received ${formatSize(peer.receivedBytes)}, sent ${formatSize(peer.sentBytes)}`;
      add("", `peer ${printable(peer.publicKey)}`, at, handshakeText, traffic);
      if (peer.cause !== undefined) {
        const text = `${printable(peer.state ?? "not heard")}: ${printable(peer.cause)}`;
        add("", `  ${isQuiet(peer.state) ? text : paint(text, "red")}`);
      }
    }
  }
  if (node.ha !== undefined) {
    add("address", `${printable(node.ha.vip)}`, formatVipHolder(node.ha, paint));
  }
  for (const text of formatExpiringCertificates(node)) add("certificate", paint(text, "yellow"));
  add("next", awaitsDocument(node) && `it has no document yet: cctl apply ${printable(localName)} --file FILE`);
  return rows;
}

/**
 * Returns the drift reasons that no failed health check already shows. A failed array, mount or overlay also counts as
 * drift, but is reported only once.
 */
export function unsaidReasons({ config, health }: NodeAnswer): readonly string[] {
  const failedChecks = health.checks.filter(({ ok, name }) => !ok && /^(array|mount|overlay) /.test(name));
  return config.reasons.filter(
    (reason) => !failedChecks.some(({ name }) => reason.startsWith(`${name.replace(/^mount /, "")} `)),
  );
}

/**
 * Checks whether a claimed node is still waiting for its document. A document without a role does not count, because it
 * only configures how the node is claimed.
 */
export const awaitsDocument = ({ management, role, config, operation, health, phase }: NodeAnswer): boolean =>
  management.claimedBy !== undefined &&
  role === undefined &&
  config.state === "unconfigured" &&
  config.givenRole === undefined &&
  phase !== "degraded" &&
  operation === undefined &&
  !health.checks.some(({ name, ok }) => name === "bootstrap" && !ok);

const EXPIRY_WARNING_DAYS = 60;

/**
 * Lists the certificates that expire soon. Those with the same expiry share a line, because k0s creates a dozen at
 * once. The API certificate is skipped, because it is pinned.
 */
function formatExpiringCertificates({ certificates = [] }: NodeAnswer): readonly string[] {
  const groups = new Map<string, string[]>();
  for (const { name, notAfter, daysLeft, renewal } of certificates) {
    if (daysLeft >= EXPIRY_WARNING_DAYS || name === "api") continue;
    const when = daysLeft < 0 ? "ended" : `in ${daysLeft} days`;
    const key = `${when} (${printable(notAfter.slice(0, 10))}): ${printable(renewal)}`;
    groups.set(key, [...(groups.get(key) ?? []), printable(name)]);
  }
  return [...groups].map(([end, names]) => `${names.join(", ")} ${end}`);
}

function formatVipHolder({ holder, others, state }: NonNullable<NodeAnswer["ha"]>, paint: Paint): string | undefined {
  const machines = (others ?? []).map((mac) => printable(mac)).join(" and ");
  if (state === "contested") {
    return paint(`MORE THAN ONE HOLDER: ${holder === true ? `this node and ${machines}` : machines}`, "red");
  }
  if (state === "unheld") return paint("held by nobody", "red");
  if (holder === undefined) return undefined;
  if (holder) return "held here";
  return machines === "" ? "not held here" : `held by ${machines}`;
}

/**
 * Checks whether a WireGuard peer's silence is expected: there is no traffic for it, or it has to initiate the
 * connection.
 */
export const isQuiet = (state: string | undefined): boolean => state === "idle" || state === "waiting";

function formatNodeReadiness(
  { nodeReady, nodeStarting }: NonNullable<NodeAnswer["kubernetes"]>,
  paint: Paint,
): string | undefined {
  if (nodeStarting === true) return paint("node starting", "yellow");
  if (nodeReady === undefined) return undefined;
  return nodeReady ? "node ready" : paint("node not ready", "red");
}

function formatVerdict(node: NodeAnswer, paint: Paint): string {
  const colours = { healthy: "green", degraded: "yellow", unhealthy: "red" } as const;
  const failed = node.health.checks.filter(({ ok }) => !ok);
  const isStarting = node.kubernetes?.nodeStarting === true && failed.every(({ name }) => name === "node");
  return paint(isStarting ? "starting" : node.health.verdict, colours[node.health.verdict]);
}

function slot(name: string | undefined): string | undefined {
  return name === undefined ? undefined : `slot ${printable(name)}`;
}

/** Checks that a node is in service, healthy and in sync with its document, as `cctl status --check` requires. */
export function isAsWished(node: NodeAnswer): boolean {
  return node.phase === "in-service" && node.health.verdict === "healthy" && node.config.state === "in-sync";
}

/** Returns a message for each cluster whose controllers have different cluster-wide settings. */
export function clusterDifferences(nodes: readonly NodeAnswer[]): readonly string[] {
  const byCluster = new Map<string, Map<string, string[]>>();
  for (const { cluster = "", hostname, config } of nodes) {
    if (config.clusterDigest === undefined) continue;
    const digests = byCluster.get(cluster) ?? new Map<string, string[]>();
    digests.set(config.clusterDigest, [...(digests.get(config.clusterDigest) ?? []), printable(hostname)]);
    byCluster.set(cluster, digests);
  }
  return [...byCluster].flatMap(([cluster, digests]) => {
    if (digests.size < 2) return [];
    const groups = [...digests.values()].map((names) => names.join(", ")).join("; ");
    return [
      `the controllers of cluster ${printable(cluster)} do not say the same of it (alike: ${groups}): what it runs depends on who leads; cctl apply to all of them`,
    ];
  });
}
