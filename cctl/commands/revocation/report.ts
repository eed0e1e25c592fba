/** Builds and formats the certificate list of `cctl pki show`. This module has no side effects. */
import { knownNodes, type PinnedNode } from "../../store/pins.ts";
import { printable, table } from "../../output/printable.ts";
import { type Entry, type Ledger, unheardBy, whoseText } from "../../store/revocation-model.ts";

interface IssuedCertificate extends Entry {
  readonly state: "valid" | "ended" | "revoked";
}

export interface Report {
  readonly issued: readonly IssuedCertificate[];
  /** False if certificates issued by an older cctl or from another store may be missing from the list. */
  readonly isListWhole: boolean;
  readonly unheard: readonly { readonly node: string; readonly of: string; readonly serials: readonly string[] }[];
}

export function reportOf(ledger: Ledger, pins: readonly PinnedNode[], nowMs: number): Report {
  const stateOf = ({ revoked, expires = "" }: Entry): IssuedCertificate["state"] =>
    revoked === undefined ? (Date.parse(expires) <= nowMs ? "ended" : "valid") : "revoked";
  return {
    issued: ledger.certificates.map((entry) => ({ ...entry, state: stateOf(entry) })),
    isListWhole: ledger.isWhole,
    unheard: knownNodes(pins).flatMap(({ label, fingerprint }) => {
      const missed = unheardBy(ledger, fingerprint);
      return missed.length === 0
        ? []
        : { node: label, of: whoseText(missed), serials: missed.map(({ serial }) => serial) };
    }),
  };
}

export const NOT_WHOLE =
  "certificates that were issued by an earlier release, or from another store, are not listed here";

const day = (time: string | undefined): string => time?.slice(0, 10) ?? "?";

export function entriesText(entries: readonly (Entry & Partial<IssuedCertificate>)[]): string {
  const rows = entries.map(({ name = "?", role = "?", serial, expires, revoked, state = "" }) => [
    name,
    role,
    serial,
    day(expires),
    revoked === undefined ? state : `revoked on ${day(revoked)}`,
  ]);
  const hasState = rows.some((row) => row.at(-1) !== "");
  return table(["NAME", "ROLE", "SERIAL", "UNTIL", hasState ? "STATE" : ""], rows);
}

export function reportText({ issued, isListWhole, unheard }: Report): string {
  if (issued.length === 0) return "";
  const lines = [
    ...(isListWhole ? [] : [NOT_WHOLE]),
    ...unheard.map(({ node, of }) => `${node} has not heard that these are revoked: ${of}`),
    ...(unheard.length === 0 ? [] : ["Next: cctl pki revoke"]),
  ];
  if (unheard.length === 0 && issued.some(({ state }) => state === "revoked")) {
    lines.push("every node known here has heard of what is revoked");
  }
  return `\n${entriesText(issued)}${lines.length === 0 ? "" : "\n"}${lines.map((line) => `${printable(line)}\n`).join("")}`;
}
