/** Lists the contents of a support archive: the node's records, journal, files and tool output. */
import { runK0sCommand } from "../../k0s/call.ts";
import { K0S_CONFIG_PATH, K0S_JOIN_TOKEN_PATH, K0S_MANIFESTS_DIR } from "../../k0s/paths.ts";
import type { ExecResult, Host } from "../../lib/core/ports.ts";
import { WIREGUARD_KEY_DIRECTORY } from "../../wireguard/render.ts";
import type { JournalSelector } from "../logs/argv.ts";
import { JOURNAL_PAGE_LINES, readJournalPage } from "../logs/journal.ts";
import { KERNEL_LOG_SOURCE } from "../../api/activity.ts";
import {
  KERNEL_PANIC_LOG_PATH,
  KERNEL_PANIC_PART_NAME,
  type SupportPartContent,
  SUPPORT_PART_BUDGET_BYTES,
  type SupportArchivePart,
  type SupportArchiveDependencies,
} from "./model.ts";
import { redactDocumentForSupport, redactK0sConfigForSupport } from "./redact.ts";
import { isAtOrBelow } from "../../lib/core/paths.ts";

const TOOL_TIMEOUT_MS = 10_000;
const JOURNAL_LINES = 10_000;
const JOURNAL_TIMEOUT_MS = 10_000;
const FILE_BYTES = 1024 * 1024;
const [MAX_OPERATIONS, MAX_ENTRIES] = [200, 5_000];

/** No tool here prints command lines or environments, because those of pods are private. `wg show` hides its keys. */
const TOOLS: Readonly<Record<string, string>> = {
  lsblk: "lsblk --output=NAME,SIZE,TYPE,FSTYPE,MOUNTPOINTS,MODEL,SERIAL,STATE,RO",
  df: "df --human-readable --print-type --local --exclude-type=overlay --exclude-type=tmpfs",
  wg: "wg show all",
  addresses: "ip -details -statistics address",
  routes: "ip route show table all",
  resolver: "resolvectl status",
  time: "timedatectl timesync-status",
  units: "systemctl list-units --no-pager --full --type=service,mount,timer,target",
  jobs: "systemctl list-jobs --no-pager",
  boots: "journalctl --list-boots --no-pager",
};

const K0S_COMMANDS: Readonly<Record<string, string>> = { status: "status" };
const K0S_CONTROLLER_COMMANDS: Readonly<Record<string, string>> = {
  nodes: "kubectl get nodes --output=wide",
  pods: "kubectl get pods --all-namespaces --output=wide",
};

const KERNEL_FILES = ["mdstat", "cmdline", "meminfo", "loadavg", "uptime", "version"];

/** Each source is read separately, so that a verbose k0s does not crowd out the others. */
const JOURNALS: Readonly<Record<string, JournalSelector>> = {
  corium: { units: ["corium-*", "rauc.service"] },
  k0s: { units: ["k0scontroller.service", "k0sworker.service"] },
  kernel: { units: KERNEL_LOG_SOURCE, boot: 0 },
  "kernel-previous": { units: KERNEL_LOG_SOURCE, boot: -1 },
  boot: { units: [], boot: 0 },
  "boot-previous": { units: [], boot: -1 },
};

const partsFromTable = <T>(
  table: Readonly<Record<string, T>>,
  part: (name: string, row: T) => SupportArchivePart,
): SupportArchivePart[] => Object.entries(table).map(([name, row]) => part(name, row));

/** Returns the support archive parts that need no database: kernel files, journals and tool output. */
export function listMachineSupportParts(
  { host, paths }: SupportArchiveDependencies,
  isController: boolean,
): readonly SupportArchivePart[] {
  const limits = { timeoutMs: TOOL_TIMEOUT_MS, maxOutputBytes: FILE_BYTES };
  return [
    ...KERNEL_FILES.map((name) => ({ name: `machine/${name}.txt`, read: () => fileText(host, `/proc/${name}`) })),
    { name: "machine/boot.json", read: () => fileText(host, paths.bootFacts) },
    ...partsFromTable(JOURNALS, (name, source) => ({
      name: `journal/${name}.log`,
      read: () => journalText(host, source),
    })),
    { name: KERNEL_PANIC_PART_NAME, read: () => kernelPanicText(host) },
    ...partsFromTable(TOOLS, (name, line) => ({
      name: `machine/${name}.txt`,
      read: async () => toolText(await host.exec({ argv: line.split(" "), ...limits })),
    })),
    ...partsFromTable({ ...K0S_COMMANDS, ...(isController && K0S_CONTROLLER_COMMANDS) }, (name, line) => ({
      name: `k0s/${name}.txt`,
      read: async () => toolText(await runK0sCommand(host, line.split(" "), limits)),
    })),
  ];
}

export function listDatabaseSupportParts({
  host,
  state,
  paths,
}: SupportArchiveDependencies): readonly SupportArchivePart[] {
  const document = async (): Promise<SupportPartContent> => {
    const known = state.baseline.get()?.document ?? state.documents.latest();
    return { text: redactDocumentForSupport((known ?? (await fileText(host, paths.config))).text) };
  };
  return [
    { name: "operations.json", read: () => ({ json: state.operations.list(MAX_OPERATIONS) }) },
    { name: "events.json", read: () => ({ json: state.events.last(MAX_ENTRIES) }) },
    { name: "audit.json", read: () => ({ json: state.audit.last(MAX_ENTRIES) }) },
    { name: "document.yaml", read: document },
  ];
}

const isPrivate = (path: string): boolean =>
  path === K0S_JOIN_TOKEN_PATH ||
  [WIREGUARD_KEY_DIRECTORY.path, K0S_MANIFESTS_DIR].some((directory) => isAtOrBelow(path, directory));

/**
 * Returns the rendered files as they are on the node, including manual changes. Keys, the join token and manifests are
 * never included.
 */
export function listConfigFileSupportParts({ host, state }: SupportArchiveDependencies): readonly SupportArchivePart[] {
  const baseline = state.baseline.get();
  if (baseline === undefined) return [];
  const read = async (path: string): Promise<SupportPartContent> => {
    const { text } = await fileText(host, path);
    if (path !== K0S_CONFIG_PATH) return { text };
    if (state.operations.running()?.kind === "apply") throw new Error("an apply is changing this file");
    return { text: redactK0sConfigForSupport(text, baseline.document.text) };
  };
  return Object.keys(baseline.rendered)
    .filter((path) => path.startsWith("/") && !isPrivate(path))
    .map((path) => ({ name: `files${path}`, read: () => read(path) }));
}

async function fileText({ files }: Host, path: string): Promise<{ readonly text: string }> {
  const text = await files.readText(path, { maxBytes: FILE_BYTES });
  if (!text.ok) throw new Error(text.error.message);
  return { text: text.value };
}

async function kernelPanicText(host: Host): Promise<SupportPartContent> {
  const stat = await host.files.stat(KERNEL_PANIC_LOG_PATH);
  if (stat.ok && stat.value === null) return { text: "no kernel panic was recorded\n" };
  return fileText(host, KERNEL_PANIC_LOG_PATH);
}

/** Keeps the output of a failing tool, because on a broken node that output is the evidence. */
function toolText({ argv, stdout, stderr, exitCode, failure, timedOut, truncated }: ExecResult): SupportPartContent {
  if (failure !== undefined) throw new Error(`failed to run ${argv[0] ?? ""}: ${failure}`);
  // Drop a truncated last line, because the mask would not recognize half of a secret.
  const completeLines = (text: string): string =>
    truncated || timedOut ? text.slice(0, text.lastIndexOf("\n") + 1) : text;
  const text = completeLines(stdout) + completeLines(stderr);
  if (timedOut) return { text, note: `timed out after ${TOOL_TIMEOUT_MS / 1000} s` };
  if (exitCode !== 0) return { text, note: `exit status ${exitCode ?? "none"}` };
  return { text, note: truncated ? "output truncated" : undefined };
}

/** Reads the newest journal lines, up to the size and time limits. */
async function journalText(host: Host, source: JournalSelector): Promise<SupportPartContent> {
  const untilMs = host.clock.monotonicMs() + JOURNAL_TIMEOUT_MS;
  const lines: string[] = [];
  const toContent = (note?: string): SupportPartContent => ({ text: lines.toReversed().join(""), note });
  let bytes = 0;
  for (let from: string | undefined; ;) {
    const page = await readJournalPage(host, source, { direction: "older", from, count: JOURNAL_PAGE_LINES });
    if (!page.ok && page.error.code === "no-boot") return { text: `${page.error.message}\n` };
    if (!page.ok) return toContent(page.error.message);
    for (const { at, unit, level, message } of page.value.lines) {
      const line = `${at} ${unit} ${level} ${message}\n`;
      bytes += Buffer.byteLength(line);
      if (bytes > SUPPORT_PART_BUDGET_BYTES || lines.length === JOURNAL_LINES) return toContent();
      lines.push(line);
    }
    from = page.value.lines.at(-1)?.cursor;
    if (!page.value.hasMore || from === undefined) return toContent();
    if (host.clock.monotonicMs() > untilMs) return toContent(`timed out after reading ${lines.length} lines`);
  }
}
