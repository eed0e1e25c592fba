/** One archive of all parts, within a time and a size, whatever is wrong with the node. Everything in it is masked here. */
import { promisify } from "node:util";
import { zstdCompress } from "node:zlib";
import { fitsTar, type Member, packTar } from "../../lib/archive/tar.ts";
import type { Mask } from "../logs/mask.ts";
import { secretMasker } from "../logs/node-secrets.ts";
import { withDeadline } from "../node/deadline.ts";
import { type Content, PART_BYTES, type SupportPart, type SupportPorts } from "./model.ts";

export const LIMITS = { partMs: 30_000, wholeMs: 120_000, wholeBytes: 32 * 1024 * 1024 };
/** A node that is asked for this is often short of memory and of processors. */
const AT_ONCE = 3;
const FOLDER = "corium-support";
const MODE = 0o600;

export async function supportArchive(
  ports: SupportPorts,
  parts: readonly SupportPart[],
  limits = LIMITS,
): Promise<Uint8Array> {
  const { clock } = ports.host;
  const untilMs = clock.monotonicMs() + limits.wholeMs;
  const masker = secretMasker(ports, { isWary: true });
  // Before and after: an apply may replace a secret meanwhile.
  await masker();
  const contents = new Map<SupportPart, Content | string>();
  const waiting = parts.values();
  const work = async (): Promise<void> => {
    for (const part of waiting) {
      contents.set(part, await contentOf(part, Math.min(limits.partMs, untilMs - clock.monotonicMs())));
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, work));

  const mask = await masker();
  const members: Member[] = [];
  const faults: string[] = [];
  let room = limits.wholeBytes;
  for (const part of parts) {
    const name = `${FOLDER}/${part.name}`;
    const read = fitsTar(name) ? (contents.get(part) ?? "") : "its name is too long for an archive";
    const content = typeof read === "string" ? undefined : Buffer.from(await maskedText(read, mask, ports));
    const fits = content !== undefined && content.length <= Math.min(room, 2 * PART_BYTES);
    const fault = typeof read === "string" ? `missing: ${read}` : fits ? read.note : "missing: it is too large";
    if (fault !== undefined) faults.push(`${part.name}: ${mask(fault).replace(/\s+/g, " ")}`);
    if (!fits) continue;
    room -= content.length;
    members.push({ name, mode: MODE, content });
  }
  const nowMs = clock.nowMs();
  const index = { name: `${FOLDER}/CONTENTS.txt`, mode: MODE, content: indexOf(ports.version, nowMs, members, faults) };
  return promisify(zstdCompress)(packTar([index, ...members], nowMs));
}

/** A text is the reason why there is none. */
async function contentOf({ read }: SupportPart, timeMs: number): Promise<Content | string> {
  if (timeMs <= 0) return "no time was left for it";
  const reading = Promise.try(read).catch((thrown) => (thrown instanceof Error ? thrown.message : String(thrown)));
  return withDeadline(reading, timeMs, `no answer in ${Math.ceil(timeMs / 1000)} s`);
}

/** So many lines are masked before other requests have their turn. */
const TURN_LINES = 500;

async function maskedText(content: Content, mask: Mask, { host }: SupportPorts): Promise<string> {
  if ("json" in content) {
    // A diff shows lines of files that are left out here, or shown only in part.
    const masked = (key: string, value: unknown): unknown =>
      key === "diff" ? undefined : typeof value === "string" ? mask(value) : value;
    return `${JSON.stringify(content.json, masked, 2)}\n`;
  }
  const lines = content.text.split("\n");
  const pieces: string[] = [];
  for (let at = 0; at < lines.length; at += TURN_LINES) {
    if (at > 0) await host.clock.sleep(0);
    pieces.push(...lines.slice(at, at + TURN_LINES).map(mask));
  }
  return pieces.join("\n");
}

function indexOf(version: string, nowMs: number, members: readonly Member[], faults: readonly string[]): Uint8Array {
  const lines = [
    `Corium ${version}, ${new Date(nowMs).toISOString()} by the node's clock`,
    "",
    "Secrets are replaced by <secret>. Keys, the join token, manifests, add-on values and patches are left out.",
    "Names, addresses and serial numbers are not. Journals have their newest lines.",
    "",
    faults.length === 0 ? "Every part could be read." : "Parts that are missing or incomplete:",
    ...faults.map((fault) => `  ${fault}`),
    "",
    ...members.map(({ name, content }) => `${String(content.length).padStart(9)}  ${name.slice(FOLDER.length + 1)}`),
  ];
  return Buffer.from(`${lines.join("\n")}\n`);
}
