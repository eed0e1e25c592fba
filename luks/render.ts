/**
 * Renders /etc/crypttab. Corium keeps its lines between two markers, sorted by name, and leaves everything else
 * unchanged. `headless=1` prevents a prompt on a console that may not exist. `nofail` lets the node boot and serve its
 * API with a volume locked. `token-timeout=10s` is how long a TPM may take to appear.
 */
import { luksMappingName, luksPassphrasePath } from "./argv.ts";
import type { Unlock } from "./model.ts";

export const CRYPTTAB_PATH = "/etc/crypttab";
const BEGIN_MARKER = "# corium: volumes of this node, written by corium";
const END_MARKER = "# corium: end";

export interface CrypttabVolume {
  readonly name: string;
  readonly uuid: string;
  readonly unlock: Unlock;
}

export function renderCrypttabLine({ name, uuid, unlock }: CrypttabVolume): string {
  const [key, unlockOption] = unlock === "tpm2" ? ["none", ",tpm2-device=auto"] : [luksPassphrasePath(name), ""];
  return `${luksMappingName(name)} UUID=${uuid} ${key} luks${unlockOption},headless=1,nofail,token-timeout=10s`;
}

const mappingNameOf = (line: string): string => line.split(/\s/)[0] ?? "";

/** Splits crypttab into the lines between Corium's markers and the remaining text. */
function splitManagedLines(text: string): { readonly ours: readonly string[]; readonly others: string } {
  const lines = text.split("\n");
  const begin = lines.indexOf(BEGIN_MARKER);
  const end = begin === -1 ? -1 : lines.indexOf(END_MARKER, begin);
  const hasBothMarkers = begin !== -1 && end !== -1;
  const outside = hasBothMarkers ? [...lines.slice(0, begin), ...lines.slice(end + 1)] : lines;
  const ours = hasBothMarkers ? lines.slice(begin + 1, end).filter((line) => line !== "") : [];
  return { ours, others: outside.join("\n").replace(/\n+$/, "") };
}

function joinManagedLines(others: string, ours: readonly string[]): string {
  const block = ours.length === 0 ? [] : [BEGIN_MARKER, ...ours.toSorted(), END_MARKER];
  return [...(others === "" ? [] : [others]), ...block].map((line) => `${line}\n`).join("");
}

/** Returns the crypttab text with `line` added to Corium's block, replacing any line for the same mapping. */
export function withCrypttabLine(text: string, line: string): string {
  const { ours, others } = splitManagedLines(text);
  return joinManagedLines(others, [...ours.filter((each) => mappingNameOf(each) !== mappingNameOf(line)), line]);
}

/** Returns the crypttab text with the lines for these mappings removed from Corium's block. */
export function withoutCrypttabLines(text: string, mappings: readonly string[]): string {
  const { ours, others } = splitManagedLines(text);
  return joinManagedLines(
    others,
    ours.filter((line) => !mappings.includes(mappingNameOf(line))),
  );
}

/** Returns the mapping names in Corium's block of crypttab. */
export const listManagedCrypttabNames = (text: string): readonly string[] =>
  splitManagedLines(text).ours.map(mappingNameOf);

/** Renders a complete crypttab that has only Corium's lines. Returns undefined if there are no volumes. */
export function renderCrypttab(volumes: readonly CrypttabVolume[]): string | undefined {
  if (volumes.length === 0) return undefined;
  return volumes.reduce((text, volume) => withCrypttabLine(text, renderCrypttabLine(volume)), "");
}
