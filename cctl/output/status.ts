/** `cctl status` for people: what it is, how it is, what it is doing. Everything in it came from a node. */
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

const rowsText = (rows: readonly Row[]): string =>
  rows.map(([label, text]) => `${label.padEnd(indent)}${text}\n`).join("");

/** In place of the status of one among several. */
export function absenceText(called: string, error: AppError, paint: Paint): string {
  const [why = "", ...more] = printable(formatError(error), "line-feeds").split("\n");
  return rowsText([
    ["node", paint(printable(called), "bold")],
    ["health", paint(`not known: ${why}`, "red")],
    ...more.map((line): Row => ["", line.trim()]),
  ]);
}

/** `called`: its name here, for the commands that are suggested. Among several it is said where the host name is another. */
export const statusText = (node: NodeAnswer, paint: Paint, called?: string, isAmongSeveral?: boolean): string =>
  rowsText(statusRows(printableValue(node) as NodeAnswer, paint, called, isAmongSeveral));

/** A row without a label goes on with the one before it. */
export function statusRows(node: NodeAnswer, paint: Paint, called = "NODE", isAmongSeveral = false): readonly Row[] {
  const rows: Row[] = [];
  const add = (label: string, ...parts: readonly (string | undefined | false)[]): void => {
    const text = parts.filter((part) => typeof part === "string" && part !== "").join(", ");
    if (text !== "") rows.push([label, text]);
  };
  const is = [node.role, node.cluster === undefined ? undefined : `cluster ${printable(node.cluster)}`, node.phase];
  const here = isAmongSeveral && called !== node.hostname && `called ${printable(called)} here`;
  add("node", paint(printable(node.hostname), "bold"), here, ...is);
  add("health", verdict(node, paint), `up ${duration(node.health.uptimeSeconds)}`);
  const failed = node.health.checks.filter(({ ok }) => !ok);
  for (const check of failed) {
    const colour = check.name === "node" && node.kubernetes?.nodeStarting === true ? "yellow" : "red";
    const array = node.storage.arrays.find(({ name }) => check.name === `array ${name}`);
    const said = `${check.name}: ${check.message ?? "not ok"}`;
    add("", paint(printable(array === undefined ? said : withLevel(said, array)), colour));
    if (array === undefined) continue;
    for (const line of [...memberLines(array), cureOf(array, called)]) add("", line === undefined ? "" : `  ${line}`);
  }
  const { kubernetes } = node;
  if (kubernetes !== undefined) {
    add(
      "kubernetes",
      printable(kubernetes.version),
      `${printable(kubernetes.service)} ${kubernetes.active ? "active" : paint("not active", "red")}`,
      nodeStanding(kubernetes, paint),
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
  const unsaid = unsaidReasons(node);
  const standing = node.config.state === "in-sync" ? "in-sync" : paint(node.config.state, "yellow");
  add("config", standing, unsaid.length < node.config.reasons.length && "see health");
  for (const reason of unsaid) add("", printable(reason));
  add("backup", node.backup !== undefined && standingText(node.backup));
  const { handover } = node;
  if (handover !== undefined) {
    add("hand-over", `${printable(handover.reason)}: ${printable(handover.message)}`);
    if (handover.warning !== undefined) add("", paint(printable(handover.warning), "yellow"));
  }
  for (const { name: addon, state, namespace, version, problem } of node.addons ?? []) {
    const what = [printable(addon), printable(version ?? "")].join(" ").trim();
    // What is wrong with it stands among the checks.
    const is = problem === undefined && state === "released" ? state : paint(printable(state), "yellow");
    add("add-on", what, namespace === undefined ? undefined : `in ${printable(namespace)}`, is);
  }
  const { operation } = node;
  if (operation !== undefined) {
    const doing = operation.message ?? operation.step;
    add(
      "operation",
      printable(operation.kind),
      doing === undefined ? undefined : printable(doing),
      printable(operation.id),
    );
  }
  for (const array of node.storage.arrays) {
    // All that is to say of it stands among the checks.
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
      // What is not mounted may come from nowhere yet.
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
      const seen = peer.lastHandshake === undefined ? "no handshake yet" : `handshake ${printable(peer.lastHandshake)}`;
      const at = peer.endpoint === undefined ? undefined : `at ${printable(peer.endpoint)}`;
      const traffic =
        peer.receivedBytes === undefined || peer.sentBytes === undefined
          ? undefined
          : `received ${formatSize(peer.receivedBytes)}, sent ${formatSize(peer.sentBytes)}`;
      add("", `peer ${printable(peer.publicKey)}`, at, seen, traffic);
      if (peer.cause !== undefined) {
        const text = `${printable(peer.state ?? "not heard")}: ${printable(peer.cause)}`;
        add("", `  ${isQuiet(peer.state) ? text : paint(text, "red")}`);
      }
    }
  }
  if (node.ha !== undefined) {
    add("address", `${printable(node.ha.vip)}`, holding(node.ha, paint));
  }
  for (const text of endingCertificates(node)) add("certificate", paint(text, "yellow"));
  add("next", awaitsDocument(node) && `it has no document yet: cctl apply ${printable(called)} --file FILE`);
  return rows;
}

/** An array, mount or overlay that has failed its check is drift too, and is said once. */
export function unsaidReasons({ config, health }: NodeAnswer): readonly string[] {
  const said = health.checks.filter(({ ok, name }) => !ok && /^(array|mount|overlay) /.test(name));
  return config.reasons.filter(
    (reason) => !said.some(({ name }) => reason.startsWith(`${name.replace(/^mount /, "")} `)),
  );
}

/** A document without a role only says how the node is claimed. */
export const awaitsDocument = ({ management, role, config, operation, health, phase }: NodeAnswer): boolean =>
  management.claimedBy !== undefined &&
  role === undefined &&
  config.state === "unconfigured" &&
  config.givenRole === undefined &&
  phase !== "degraded" &&
  operation === undefined &&
  !health.checks.some(({ name, ok }) => name === "bootstrap" && !ok);

const SOON_DAYS = 60;

/** Those that are alike, in one line: k0s makes a dozen in one go. A pinned one does not matter. */
function endingCertificates({ certificates = [] }: NodeAnswer): readonly string[] {
  const groups = new Map<string, string[]>();
  for (const { name, notAfter, daysLeft, renewal } of certificates) {
    if (daysLeft >= SOON_DAYS || name === "api") continue;
    const when = daysLeft < 0 ? "ended" : `in ${daysLeft} days`;
    const key = `${when} (${printable(notAfter.slice(0, 10))}): ${printable(renewal)}`;
    groups.set(key, [...(groups.get(key) ?? []), printable(name)]);
  }
  return [...groups].map(([end, names]) => `${names.join(", ")} ${end}`);
}

function holding({ holder, others, state }: NonNullable<NodeAnswer["ha"]>, paint: Paint): string | undefined {
  const machines = (others ?? []).map((mac) => printable(mac)).join(" and ");
  if (state === "contested") {
    return paint(`MORE THAN ONE HOLDER: ${holder === true ? `this node and ${machines}` : machines}`, "red");
  }
  if (state === "unheld") return paint("held by nobody", "red");
  if (holder === undefined) return undefined;
  if (holder) return "held here";
  return machines === "" ? "not held here" : `held by ${machines}`;
}

/** Nothing is wrong with a peer that nobody sends to, or that has to call. */
export const isQuiet = (state: string | undefined): boolean => state === "idle" || state === "waiting";

function nodeStanding(
  { nodeReady, nodeStarting }: NonNullable<NodeAnswer["kubernetes"]>,
  paint: Paint,
): string | undefined {
  if (nodeStarting === true) return paint("node starting", "yellow");
  if (nodeReady === undefined) return undefined;
  return nodeReady ? "node ready" : paint("node not ready", "red");
}

function verdict(node: NodeAnswer, paint: Paint): string {
  const colours = { healthy: "green", degraded: "yellow", unhealthy: "red" } as const;
  const failed = node.health.checks.filter(({ ok }) => !ok);
  const isStarting = node.kubernetes?.nodeStarting === true && failed.every(({ name }) => name === "node");
  return paint(isStarting ? "starting" : node.health.verdict, colours[node.health.verdict]);
}

function slot(name: string | undefined): string | undefined {
  return name === undefined ? undefined : `slot ${printable(name)}`;
}

/** In service, healthy, and what was applied: what `status --check` waits for. */
export function isAsWished(node: NodeAnswer): boolean {
  return node.phase === "in-service" && node.health.verdict === "healthy" && node.config.state === "in-sync";
}

/** In words, for each cluster whose controllers do not all say the same of it. */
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
