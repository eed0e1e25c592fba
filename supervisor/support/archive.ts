/**
 * Builds the support archive within fixed time and size limits, however broken the node is. All secret masking happens
 * here.
 */
import { promisify } from "node:util";
import { zstdCompress } from "node:zlib";
import { fitsUstarNameFields, type InMemoryTarFile, packTar } from "../../lib/archive/tar.ts";
import type { SecretMasker } from "../logs/mask.ts";
import { createNodeSecretMasker } from "../logs/node-secrets.ts";
import { withTimeoutFallback } from "../node/deadline.ts";
import {
  type SupportPartContent,
  SUPPORT_PART_BUDGET_BYTES,
  type SupportArchivePart,
  type SupportArchiveDependencies,
} from "./model.ts";
import { formatTooLarge } from "../../lib/core/size.ts";

export const SUPPORT_ARCHIVE_LIMITS = { partMs: 30_000, wholeMs: 120_000, wholeBytes: 32 * 1024 * 1024 };
/** Concurrency is low, because a node that needs a support archive is often short of memory and CPU. */
const CONCURRENT_PARTS = 3;
const ROOT_DIRECTORY = "corium-support";
const MODE = 0o600;

export async function buildSupportArchive(
  ports: SupportArchiveDependencies,
  parts: readonly SupportArchivePart[],
  limits = SUPPORT_ARCHIVE_LIMITS,
): Promise<Uint8Array> {
  const { clock } = ports.host;
  const untilMs = clock.monotonicMs() + limits.wholeMs;
  const masker = createNodeSecretMasker(ports, { isWary: true });
  // Collect the secrets both before and after reading, because an apply may replace one in between.
  await masker();
  const contents = new Map<SupportArchivePart, SupportPartContent | string>();
  const queue = parts.values();
  const work = async (): Promise<void> => {
    for (const part of queue) {
      const timeMs = Math.min(part.timeoutMs ?? limits.partMs, untilMs - clock.monotonicMs());
      contents.set(part, await readPart(part, timeMs));
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_PARTS }, work));

  const mask = await masker();
  const members: InMemoryTarFile[] = [];
  const faults: string[] = [];
  let remainingBytes = limits.wholeBytes;
  for (const part of parts) {
    const name = `${ROOT_DIRECTORY}/${part.name}`;
    const read = fitsUstarNameFields(name)
      ? (contents.get(part) ?? "")
      : "the file name is too long for a tar archive, whose limit is 100 bytes after a directory of 155";
    const content = typeof read === "string" ? undefined : Buffer.from(await renderMasked(read, mask, ports));
    const limitBytes = Math.min(remainingBytes, 2 * SUPPORT_PART_BUDGET_BYTES);
    const fits = content !== undefined && content.length <= limitBytes;
    const tooLarge = `missing: ${formatTooLarge("the part", content?.length, limitBytes)}`;
    const fault = typeof read === "string" ? `missing: ${read}` : fits ? read.note : tooLarge;
    if (fault !== undefined) faults.push(`${part.name}: ${mask(fault).replace(/\s+/g, " ")}`);
    if (!fits) continue;
    remainingBytes -= content.length;
    members.push({ name, mode: MODE, content });
  }
  const nowMs = clock.nowMs();
  const index = {
    name: `${ROOT_DIRECTORY}/CONTENTS.txt`,
    mode: MODE,
    content: renderIndex(ports.version, nowMs, members, faults),
  };
  return promisify(zstdCompress)(packTar([index, ...members], nowMs));
}

/** Returns the part's content, or a string that says why it is missing. */
async function readPart({ read }: SupportArchivePart, timeMs: number): Promise<SupportPartContent | string> {
  if (timeMs <= 0) return "skipped because the archive's time limit was reached";
  const reading = Promise.try(read).catch((thrown) => (thrown instanceof Error ? thrown.message : String(thrown)));
  return withTimeoutFallback(reading, timeMs, `timed out after ${Math.ceil(timeMs / 1000)} s`);
}

/** Masking yields to other requests after this many lines. */
const LINES_PER_YIELD = 500;

async function renderMasked(
  content: SupportPartContent,
  mask: SecretMasker,
  { host }: SupportArchiveDependencies,
): Promise<string> {
  if ("json" in content) {
    // A diff shows lines of files that are left out here, or shown only in part.
    const masked = (key: string, value: unknown): unknown =>
      key === "diff" ? undefined : typeof value === "string" ? mask(value) : value;
    return `${JSON.stringify(content.json, masked, 2)}\n`;
  }
  const lines = content.text.split("\n");
  const maskedLines: string[] = [];
  for (let at = 0; at < lines.length; at += LINES_PER_YIELD) {
    if (at > 0) await host.clock.sleep(0);
    maskedLines.push(...lines.slice(at, at + LINES_PER_YIELD).map(mask));
  }
  return maskedLines.join("\n");
}

function renderIndex(
  version: string,
  nowMs: number,
  members: readonly InMemoryTarFile[],
  faults: readonly string[],
): Uint8Array {
  const lines = [
    `Corium ${version}, ${new Date(nowMs).toISOString()} by the node's clock`,
    "",
    "Secrets are replaced by <secret>. Keys, the join token, manifests, add-on values and patches are omitted.",
    "Names, addresses and serial numbers are included. Journals contain only their newest lines.",
    "",
    faults.length === 0 ? "All parts were collected." : "Parts that are missing or incomplete:",
    ...faults.map((fault) => `  ${fault}`),
    "",
    ...members.map(
      ({ name, content }) => `${String(content.length).padStart(9)}  ${name.slice(ROOT_DIRECTORY.length + 1)}`,
    ),
  ];
  return Buffer.from(`${lines.join("\n")}\n`);
}
