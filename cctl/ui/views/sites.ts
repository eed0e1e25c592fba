/** Groups the overview's rows into sites, with the faulty ones first. */
import { formatBackupAge } from "../../output/backup.ts";
import { escapeControlChars } from "../../output/printable.ts";
import type { SiteMember } from "../../sites/model.ts";
import { findLastBackupMs, groupBySite, hasOnlyLocalBackups } from "../../sites/select.ts";
import type { OverviewNodeRow, OverviewSite, StatusBadge } from "../model.ts";
import { uiStyledLine } from "./lines.ts";

export interface EvaluatedNode extends SiteMember {
  readonly row: OverviewNodeRow;
}

/** A node that is still loading outranks a healthy one, so that its site is not called healthy. */
const RANK_BY_TONE = { bad: 3, warn: 2, quiet: 1, good: 0 } as const;

/** A healthy node can still have a fault, such as drift. */
const summarizeNode = ({ row: { state, faults } }: EvaluatedNode): StatusBadge =>
  faults.length > 0 && RANK_BY_TONE[state.tone] < RANK_BY_TONE.warn ? { word: "needs attention", tone: "warn" } : state;

export function buildOverviewSites(all: readonly EvaluatedNode[], nowMs: number): readonly OverviewSite[] {
  return groupBySite(all, (each) => RANK_BY_TONE[summarizeNode(each).tone]).map((members) => {
    const [worst] = members;
    const { word, tone } = summarizeNode(worst);
    const count = members.filter((each) => summarizeNode(each).word === word).length;
    const backupMs = findLastBackupMs(members);
    return {
      key: worst.site?.key ?? worst.row.address,
      name: escapeControlChars(worst.site?.name ?? worst.row.label),
      state: { word: count === members.length ? word : `${count} of ${members.length} ${word}`, tone },
      releases: [...new Set(members.flatMap(({ row }) => row.facts?.release ?? []))].join(", "),
      backupAge: uiStyledLine(
        formatBackupAge(backupMs, nowMs, hasOnlyLocalBackups(members)),
        backupMs === null ? "warn" : undefined,
      ),
      addresses: members.map(({ row }) => row.address),
    };
  });
}
