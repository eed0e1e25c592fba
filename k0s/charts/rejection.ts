/**
 * An add-on whose Chart object k0s cannot create. k0s then processes no add-on at all, and reports this only in its
 * journal.
 */

export interface ChartRejection {
  /** The name of the rejected add-on. */
  readonly name: string;
  readonly reason: string;
}

/**
 * Matches the lines that make earlier rejections obsolete: systemd starting k0s with a possibly new configuration, or
 * k0s reporting a successful reconcile.
 */
const REJECTION_RESET_LINE = /^Started .*k0s|Reconciled helm stack/i;

/**
 * Each pattern captures the add-on's name and the reason. The API server logs a rejection about two minutes before k0s
 * does.
 */
const REJECTION_PATTERNS: readonly RegExp[] = [
  /failed to update managedFields.*kube-system\/k0s-addon-chart-([^;"\s]+);.*? to smd typed: (.+?)"/,
  /Failed to render Helm chart manifest "?([^"\s]+).*? error="(.+?)"(?:\s|$)/,
  /Failed to apply helm stack[\s\S]*?k0s-addon-chart-([^:"\s]+).*? is invalid: (.+?)(?:\n|"(?:\s+\w+=|$))/,
];

/** Finds the latest chart rejection since k0s started. `journal` is ordered oldest line first. */
export function findChartRejection(journal: readonly string[]): ChartRejection | undefined {
  const since = journal.findLastIndex((line) => REJECTION_RESET_LINE.test(line));
  for (const line of journal.slice(since + 1).toReversed()) {
    // k0s quotes the log lines of its components, so their own quotes and newlines are escaped.
    const text = line.replaceAll("\\n", "\n").replaceAll("\\", "");
    for (const pattern of REJECTION_PATTERNS) {
      const [, name = "", reason = ""] = pattern.exec(text) ?? [];
      if (name !== "")
        return { name, reason: withoutCredentials(reason).replaceAll('"', "").slice(0, MAX_REASON_LENGTH) };
    }
  }
  return undefined;
}

/**
 * Cuts off the value that the API server or the YAML parser quotes in its error, because it may be a repository's
 * password.
 */
const withoutCredentials = (reason: string): string =>
  reason.replace(/(\.repository\.\w+: expected string|unknown anchor|(?:invalid|unsupported) map key).*/is, "$1");

/** The reason is truncated because it is stored and shown on every console. */
const MAX_REASON_LENGTH = 300;

export const formatChartRejection = ({ name, reason }: ChartRejection): string =>
  `k0s rejected add-on ${name} (${reason}); until that is fixed, no add-on in the cluster can be installed, upgraded or removed`;
