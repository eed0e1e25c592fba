/**
 * Renders the node's status as lines of plain ASCII without cursor control, so that a serial log, a screen reader and a
 * test all see the same text. The prefixes before the colon are stable, because tests and people search for them.
 */
import type { NodeAnswer } from "../../api/wire.ts";
import { SYSTEM_ARRAY_NAME } from "../../boot/mirror/report.ts";
import { RESTORE_COPY_HINT } from "../../state/model.ts";
import { formatMovedDiskBlockReason, MOVED_OR_CLONED_DISK_HINT } from "../node/lifecycle/machine-change-hold.ts";
import type { ConsoleView } from "./model.ts";
import { formatWarningLine } from "../node/lifecycle/bootstrap-status.ts";
import { isProvisioned } from "../../api/messages/health.ts";
import { formatReleaseLines } from "../../api/messages/upgrade-lines.ts";
import { type ConsoleProblem, describeVerdict, listConsoleProblems } from "./problems.ts";
import { MORE_LINE } from "./writer.ts";

/** Every terminal has at least this width and height. */
export const TERMINAL_COLUMNS = 80;
export const TERMINAL_ROWS = 24;

/** Renders the most useful keys. Each key is followed by Enter, and Enter alone redraws everything. */
export function renderKeyHelpLine(view: ConsoleView): string {
  if (view.isKeyRequired === true) return "keys: p power, Enter; with the recovery key: v details, l, d, n, c, r, t";
  if (isCopyOffered(view)) return "keys: k restore the database, d disks, n network, p power, ? all";
  if (view.diskMove !== undefined) return "keys: b moved or clone, l log, d disks, n network, p power, ? all";
  const more = view.boot?.mode === "live" ? " i install," : isNodeInService(view) ? " r previous," : "";
  // Only one of these keys is listed, so that the line fits in 80 columns.
  const usual = isNodeInService(view) ? " c config," : " e address,";
  const last = hasLockedVolume(view) ? " u unlock," : isClockWrong(view) ? " s set time," : usual;
  return `keys: l log, d disks, n network,${last}${more} t retry, p power, ? all`;
}

/** Returns true while an NTP server or an operator has to set the clock, for bootstrap or for the node's health. */
const isClockWrong = (view: ConsoleView): boolean =>
  listConsoleProblems(view).some(({ code }) => code === "clock-suspect");

const isCopyOffered = ({ node }: ConsoleView): boolean =>
  node?.health.checks?.some(({ fix }) => fix === RESTORE_COPY_HINT) ?? false;

export const hasLockedVolume = ({ node }: Pick<ConsoleView, "node">): boolean =>
  node?.storage.volumes?.some(({ state }) => state === "locked") ?? false;

export const isNodeInService = ({ node }: Pick<ConsoleView, "node">): boolean => isProvisioned(node);

/** Returns the node name that the console displays, which is also the name the operator types to confirm an action. */
export const displayedNodeName = ({ node, hostname }: Pick<ConsoleView, "node" | "hostname">): string =>
  toPrintableAscii(node?.hostname ?? hostname);

/** Renders the status that anyone at the machine may see. */
export const renderStatusLines = (view: ConsoleView): readonly string[] =>
  view.isKeyRequired === true ? renderPublicStatusLines(view) : renderFullStatusLines(view);

/**
 * Renders what identifies an encrypted node and shows its health. Messages, events and step titles are left out,
 * because they can quote the document, URLs and the addresses of peers.
 */
function renderPublicStatusLines(view: ConsoleView): readonly string[] {
  const { node, bootstrap, enrollment } = view;
  const addresses = view.addresses.filter(({ link }) => node?.overlay.some(({ name }) => name === link) !== true);
  const isUnclaimed = enrollment !== undefined && node?.management.claimedBy === undefined;
  return [
    ...renderIdentity({ ...view, addresses }, []),
    renderPublicHealth(view),
    ...renderDiskMove(view),
    ...(bootstrap === undefined || bootstrap.state === "done" ? [] : [`first boot: ${bootstrap.state}`]),
    ...(isCopyOffered(view) ? ["database: damaged; press k to restore it from its copy"] : []),
    ...(isClockWrong(view) ? ["clock: wrong; press s to set it"] : []),
    ...(node?.operation === undefined ? [] : [`operation: ${node.operation.kind}`]),
    ...(isUnclaimed ? ["unclaimed: press v and enter the recovery key to see the claim code"] : []),
    ...renderKubernetes(node).slice(0, 1),
    ...renderArrays(node),
    ...(isProvisioned(node) ? renderVolumes(node) : []),
    ...renderFirewall(node),
    ...(view.boot?.problems ?? []).map((problem) => `problem: ${problem}`),
    ...renderFingerprint(view),
  ].map(toPrintableAscii);
}

function renderPublicHealth(view: ConsoleView): string {
  const problems = listConsoleProblems(view);
  const names = [...new Set(problems.map(({ name }) => name))].join(", ");
  return `health: ${describeVerdict(view, problems)}${names === "" ? "" : ` (${names})`}`;
}

function renderHealth(view: ConsoleView, problems: readonly ConsoleProblem[]): string {
  const verdict = describeVerdict(view, problems);
  if (verdict === "healthy") return "health: healthy";
  const reason = verdict === "pending" ? "the node is not set up yet" : "the node has not reported its status";
  return truncateLongText(`health: ${verdict}: ${problems[0]?.summary ?? reason}`, TERMINAL_COLUMNS);
}

/** Renders the whole status with the most important lines first, because a screen cuts off the rest. */
export function renderFullStatusLines(view: ConsoleView): readonly string[] {
  const problems = listConsoleProblems(view);
  return [
    ...renderIdentity(view, renderRole(view.node)),
    renderHealth(view, problems),
    ...renderDiskMove(view),
    ...renderWork(view),
    ...renderClaim(view),
    ...problems.filter(({ code }) => code !== "disk-moved").map(({ text }) => `problem: ${text}`),
    ...renderWarnings(view),
    ...renderConfig(view.node),
    ...renderReleases(view.node),
    ...renderKubernetes(view.node),
    ...renderAddons(view.node),
    ...renderArrays(view.node),
    ...(isProvisioned(view.node)
      ? [...renderVolumes(view.node), ...renderMounts(view.node), ...renderNetwork(view.node)]
      : []),
    ...renderFirewall(view.node),
    ...renderFingerprint(view),
    ...view.events.slice(-4).map((event) => `event: ${formatTimeOfDay(event.atMs)} ${event.message}`),
  ].map(toPrintableAscii);
}

/** Renders the status for a fixed-size screen: wrapped, truncated, and with the key help on the last line. */
export function renderStatusScreen(
  view: ConsoleView,
  columns = TERMINAL_COLUMNS,
  rows = TERMINAL_ROWS,
): readonly string[] {
  const wrapped = renderStatusLines(view).flatMap((line) => wrapConsoleLine(line, columns));
  const body = wrapped.length < rows ? wrapped : [...wrapped.slice(0, rows - 2), MORE_LINE];
  while (body.length < rows - 1) body.push("");
  return [...body, renderKeyHelpLine(view).slice(0, columns)];
}

/**
 * Reuses the last node status for up to three missed API responses. A busy machine may respond late, which is no reason
 * to redraw the screen.
 */
export function fillInLastNodeStatus(view: ConsoleView, last: NodeAnswer | undefined, misses: number): ConsoleView {
  if (view.node !== undefined || last === undefined || misses >= 3) return view;
  const { apiProblem: _, ...rest } = view;
  return { ...rest, node: last };
}

export function displayedNodePhase(view: ConsoleView): string {
  if (view.node !== undefined) return view.node.phase;
  if (view.boot?.mode === "live") return "live";
  if (view.diskMove !== undefined) return "degraded";
  const state = view.bootstrap?.state;
  if (state === undefined) return "starting";
  if (state === "done") return "in-service";
  return state === "running" || state === "failed" ? "provisioning" : "maintenance";
}

function renderFirewall(node: NodeAnswer | undefined): readonly string[] {
  const { enabled = false, state = "loaded", isApiOpen = false } = node?.firewall ?? {};
  if (state !== "loaded") return [`firewall: rules ${state.replace("-", " ")}`];
  if (isApiOpen) return ["firewall: the API port is temporarily open to all addresses"];
  return enabled ? ["firewall: enabled; if it locks you out, press f"] : [];
}

const renderDiskMove = ({ diskMove }: ConsoleView): string[] =>
  diskMove === undefined
    ? []
    : [`board: ${formatMovedDiskBlockReason(diskMove)}`, `go on: ${MOVED_OR_CLONED_DISK_HINT}`];

const renderRole = (node: NodeAnswer | undefined): string[] =>
  node?.role === undefined
    ? []
    : [`role: ${node.role}${node.cluster === undefined ? "" : ` of cluster ${node.cluster}`}`];

function renderIdentity(view: ConsoleView, role: readonly string[]): string[] {
  const { node } = view;
  const addressList = view.addresses.map(({ link, address }) => `${link} ${address}`).join(", ");
  return [
    `Corium ${node?.os.booted.version ?? view.version}`,
    `name: ${displayedNodeName(view)}`,
    `address: ${addressList === "" ? "none yet" : addressList}`,
    `phase: ${displayedNodePhase(view)}${view.boot?.slot === undefined ? "" : ` (slot ${view.boot.slot})`}`,
    ...role,
    ...(node?.rehearsal === undefined
      ? []
      : ["rehearsal: this is an isolated copy of a cluster; only a reset ends it"]),
    ...(view.apiProblem === undefined ? [] : [`api: ${view.apiProblem}`]),
  ];
}

/**
 * Renders the running bootstrap step and its progress message. Falls back to the current operation when bootstrap is
 * not active.
 */
function renderWork({ bootstrap, node }: ConsoleView): string[] {
  const isOver = bootstrap === undefined || bootstrap.state === "done";
  // The node's status may be older than bootstrap's, and still name one of its steps.
  const operation = node?.operation?.kind === bootstrap?.kind ? undefined : node?.operation;
  const step = isOver ? operation?.step : bootstrap.step?.title;
  const message = isOver ? operation?.message : bootstrap.message;
  return [
    ...(step === undefined ? [] : [`step: ${step}`]),
    ...(message === undefined || message === step ? [] : [formatProgressLine(message)]),
    ...(bootstrap?.details ?? []).map((line) => `  ${line}`),
    ...(bootstrap?.error ?? []).map((line, at) => (at === 0 ? `error: ${line}` : `  ${line.trim()}`)),
  ];
}

/** Renders the steps that started and ended between two views, so that a serial log has every step. */
export function renderMissedSteps(
  before: ConsoleView | undefined,
  { bootstrap, isKeyRequired }: ConsoleView,
): string[] {
  if (isKeyRequired === true || (before === undefined && bootstrap?.state === "done")) return [];
  const shown = new Set([...(before?.bootstrap?.startedSteps ?? []), bootstrap?.step?.title]);
  return (bootstrap?.startedSteps ?? [])
    .filter((title) => !shown.has(title))
    .map((title) => toPrintableAscii(`step: ${title}`));
}

/** Warnings go below the claim code, because the operator cannot continue if the code is pushed off the screen. */
const renderWarnings = ({ bootstrap }: ConsoleView): string[] => [
  ...(bootstrap?.warnings ?? []).flatMap((text) => formatWarningLine(text).split("\n")),
  ...(bootstrap?.looked ?? []).map((line) => `no document: ${line}`),
];

/** Waiting is labelled differently from working, because a wait may need the operator to act. */
const formatProgressLine = (message: string): string =>
  /^waiting\b/.test(message) ? `waiting: ${message.replace(/^waiting (for )?/, "")}` : `doing: ${message}`;

const truncateLongText = (text: string, maxLength = 2 * TERMINAL_COLUMNS): string =>
  text.length <= maxLength ? text : `${text.slice(0, maxLength - 3)}...`;

/** Shows only the first reason. `cctl diff` lists all of them. */
function renderConfig(node: NodeAnswer | undefined): string[] {
  const { state, reasons } = node?.config ?? { state: "unconfigured", reasons: [] };
  if (state !== "pending" && state !== "drifted") return [];
  const [first, ...more] = reasons;
  return [
    `config: ${state}${first === undefined ? "" : `: ${first}`}${more.length === 0 ? "" : ` (and ${more.length} more)`}`,
  ];
}

/**
 * The first status line already shows the booted release, so the running release is listed only if there is also a
 * target or a failed one.
 */
function renderReleases(node: NodeAnswer | undefined): string[] {
  if (node?.upgrade === undefined) return [];
  // The screen is small, so it shows only the newest failure and the start of its reason.
  const lines = formatReleaseLines({ ...node.upgrade, failed: node.upgrade.failed.slice(0, 1) });
  return lines.length === 1 ? [] : lines.map(([label, text]) => truncateLongText(`${label} release: ${text}`));
}

function renderClaim({ enrollment, node, addresses }: ConsoleView): string[] {
  if (node?.management.unauthenticated === true) {
    return ["claimed by: the first client to connect, without a code (api.insecure)"];
  }
  if (node?.management.claimedBy !== undefined || enrollment === undefined) return [];
  const { code, fingerprint } = enrollment;
  const address = addresses[0]?.address.split("/")[0];
  const host = address?.includes(":") === true ? `[${address}]` : address;
  return [
    ...(code === undefined
      ? ["claim code: NOT REQUIRED (api.insecure): anyone on this network can claim this node"]
      : [`claim code: ${code}`]),
    ...(fingerprint === undefined ? [] : [`fingerprint: ${fingerprint}`]),
    ...(host === undefined || fingerprint === undefined
      ? []
      : [`claim with: cctl enroll ${host}${code === undefined ? "" : ` --code ${code}`} --fingerprint ${fingerprint}`]),
  ];
}

/** `cctl trust` has the operator compare this line. An unclaimed node shows it beside the claim code instead. */
const renderFingerprint = ({ node, fingerprint }: ConsoleView): string[] =>
  fingerprint === undefined || node?.management.claimedBy === undefined ? [] : [`fingerprint: ${fingerprint}`];

function renderKubernetes(node: NodeAnswer | undefined): string[] {
  const kubernetes = node?.kubernetes;
  if (kubernetes === undefined) return [];
  const { nodeReady, nodeStarting, nodeMessage } = kubernetes;
  const ready = nodeReady === undefined ? "" : nodeReady ? ", node ready" : ", node not ready";
  return [
    `k0s: ${kubernetes.version} ${kubernetes.active ? "active" : "not active"}${nodeStarting === true ? ", node starting" : ready}`,
    ...(nodeStarting === true && nodeMessage !== undefined ? [`node: ${nodeMessage}`] : []),
    ...(kubernetes.held === undefined ? [] : [`k0s: held back: ${kubernetes.held}`]),
    ...(kubernetes.ended === undefined ? [] : [`k0s: exited and is restarting (${kubernetes.ended})`]),
    ...(kubernetes.standIn === true ? ["k0s: THIS IS A SIMULATOR FOR TESTS, NOT KUBERNETES"] : []),
  ];
}

/** Lists only the add-ons that have a problem. */
const renderAddons = (node: NodeAnswer | undefined): string[] =>
  (node?.addons ?? []).flatMap(({ name, problem }) =>
    problem === undefined ? [] : [`add-on: ${name}: ${truncateLongText(problem)}`],
  );

/** The system array exists from installation onwards, so it is shown even before the node is provisioned. */
function renderArrays(node: NodeAnswer | undefined): string[] {
  const arrays = node?.storage.arrays ?? [];
  return arrays
    .filter(({ name, awaitsStart }) => isProvisioned(node) || name === SYSTEM_ARRAY_NAME || awaitsStart !== undefined)
    .map((array) => {
      const doing = array.state === "checking" ? "scrubbed" : "rebuilding";
      const progress = array.progressPercent === undefined ? "" : `, ${doing} ${Math.floor(array.progressPercent)} %`;
      const waits = array.awaitsStart === undefined ? "" : "; needs confirmation to start: press a";
      return `array: ${array.name} ${array.level} ${array.state} ${array.active}/${array.expected || "?"}${progress}${waits}`;
    });
}

const renderMounts = (node: NodeAnswer | undefined): string[] =>
  (node?.storage.mounts ?? [])
    .filter((mount) => !mount.mounted)
    .map(({ path, source }) => `mount: ${path} is not mounted${source === "" ? "" : ` (${source})`}`);

const renderVolumes = (node: NodeAnswer | undefined): string[] =>
  (node?.storage.volumes ?? [])
    .filter((volume) => volume.state !== "open")
    .map(({ name, state }) => `volume: ${name} is ${state}${state === "locked" ? "; press u to unlock it" : ""}`);

const CONNECTED_PEER_STATES = new Set(["up", "narrow"]);
/** A peer is not faulty if nothing is sent to it, or if it has to initiate the connection. */
const INACTIVE_PEER_STATES = new Set(["idle", "waiting"]);

function renderNetwork(node: NodeAnswer | undefined): string[] {
  const overlay = (node?.overlay ?? []).flatMap((link) => {
    const heard = link.peers.filter((peer) =>
      peer.state === undefined ? peer.lastHandshake !== undefined : CONNECTED_PEER_STATES.has(peer.state),
    ).length;
    const troubled = link.peers.filter(({ state, cause }) => cause !== undefined && !INACTIVE_PEER_STATES.has(state));
    return [
      `overlay: ${link.name} ${link.up ? "up" : "down"} ${link.addresses.join(" ")}, ${heard} of ${link.peers.length} peers connected`,
      // The network view (key `n`) lists the remaining peers.
      ...troubled.slice(0, 2).map((peer) => `peer: ${peer.endpoint ?? peer.publicKey} ${peer.cause ?? ""}`),
    ];
  });
  return [...overlay, ...(node?.ha === undefined ? [] : [`vip: ${node.ha.vip}${formatVipHolder(node.ha)}`])];
}

/** Formats who holds the virtual IP as a suffix such as `, held here`. Returns an empty string if that is unknown. */
export function formatVipHolder({ holder, others = [], state }: NonNullable<NodeAnswer["ha"]>): string {
  const machines = others.join(" and ");
  if (state === "contested")
    return `, MORE THAN ONE HOLDER: ${holder === true ? `this node and ${machines}` : machines}`;
  if (state === "unheld") return ", not held by any node";
  if (holder === undefined) return "";
  if (holder) return ", held by this node";
  return machines === "" ? ", not held by this node" : `, held by ${machines}`;
}

const formatTimeOfDay = (atMs: number): string => new Date(atMs).toISOString().slice(11, 19);

/**
 * Replaces everything but printable ASCII with `?`. Names from documents and disks can contain anything, and no control
 * character may reach a terminal. The ellipsis, which Corium's own messages use, is spelled out instead.
 */
export const toPrintableAscii = (text: string): string =>
  [...text.replaceAll("…", "...")].map((char) => (char >= " " && char <= "~" ? char : "?")).join("");

/** Wraps a line at spaces where possible and indents the continuation lines. */
export function wrapConsoleLine(line: string, columns: number): string[] {
  const lines: string[] = [];
  let rest = line;
  while (rest.length > columns) {
    const space = rest.lastIndexOf(" ", columns);
    const at = space > columns / 2 ? space : columns;
    lines.push(rest.slice(0, at));
    rest = `  ${rest.slice(at).trimStart()}`;
  }
  return [...lines, rest];
}
