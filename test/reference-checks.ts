/** Generates docs/reference/checks.md from the table of health checks. */
import { type ApplyEffect, CHECK_RANKS, type CheckKind } from "../api/checks/kind.ts";
import { fillCheckText } from "../api/checks/report.ts";
import { CHECK_KINDS } from "../api/checks/table.ts";

const APPLY_EFFECTS: Readonly<Record<ApplyEffect, string>> = {
  declared: "fails, and `diff -f` reports it",
  always: "fails",
  "if-new": "fails if the fault is new",
  never: "warns",
};

const formatGrace = (ms: number): string => (ms % 60_000 === 0 ? `${ms / 60_000} min` : `${ms / 1000} s`);
const withPlaceholders = (text: string): string => fillCheckText(text, { subject: "NAME", cause: "CAUSE" });

function renderKind([code, kind]: readonly [string, CheckKind]): string {
  const after = kind.graceMs === 0 ? "" : ` after ${formatGrace(kind.graceMs)}`;
  const alert = kind.isUrgent === true ? ", and an alert fires at once" : "";
  return `## ${code}

${kind.meaning}

- Check \`${withPlaceholders(kind.name)}\`: the node is \`${kind.severity}\`${after}${alert}.
- \`cluster apply\` ${APPLY_EFFECTS[kind.apply]}.
- Fix: ${withPlaceholders(kind.fix)}.`;
}

export function renderChecksPage(notice: string): string {
  const kinds = Object.entries(CHECK_KINDS).toSorted(
    ([, a], [, b]) => CHECK_RANKS.indexOf(a.rank) - CHECK_RANKS.indexOf(b.rank),
  );
  return `# Health checks

A node is \`healthy\` while all of its checks pass. This page lists every way in which one can fail, by its \`code\`. Causes come before their
effects, as they do in \`cctl status\`, on the console and in the web UI. A node often gives a more specific fix than the one shown here.
A check that passes has the code of the fault that it looks for.
[Health](../concepts/health.md) explains what the checks prove, and what they cannot see. ${notice}

${kinds.map(renderKind).join("\n\n")}
`;
}
