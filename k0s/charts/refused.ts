/** When k0s can't hand its add-ons to the API server, none of them is touched, and only its journal says so. Pure. */

export interface RefusedCharts {
  /** The one that it stumbles over. */
  readonly name: string;
  readonly reason: string;
}

/** systemd's own line, since what was refused before it was refused of an earlier configuration; or k0s's, once all is well. */
const OVER = /^Started .*k0s|Reconciled helm stack/i;

/** Each: the name and the reason. Before k0s itself says anything, two minutes later, its API server does. */
const REFUSALS: readonly RegExp[] = [
  /failed to update managedFields.*kube-system\/k0s-addon-chart-([^;"\s]+);.*? to smd typed: (.+?)"/,
  /Failed to render Helm chart manifest "?([^"\s]+).*? error="(.+?)"(?:\s|$)/,
  /Failed to apply helm stack[\s\S]*?k0s-addon-chart-([^:"\s]+).*? is invalid: (.+?)(?:\n|"(?:\s+\w+=|$))/,
];

/** Read from k0s's journal, oldest line first: the latest refusal since it was started. */
export function refusedCharts(journal: readonly string[]): RefusedCharts | undefined {
  const since = journal.findLastIndex((line) => OVER.test(line));
  for (const line of journal.slice(since + 1).toReversed()) {
    // Lines of its parts stand in quotes, and in those of k0s that quote them.
    const text = line.replaceAll("\\n", "\n").replaceAll("\\", "");
    for (const pattern of REFUSALS) {
      const [, name = "", reason = ""] = pattern.exec(text) ?? [];
      if (name !== "")
        return { name, reason: withoutCredentials(reason).replaceAll('"', "").slice(0, REASON_CHARACTERS) };
    }
  }
  return undefined;
}

/** The API server and the YAML reader quote the value that they refuse, which may be a repository's password. */
const withoutCredentials = (reason: string): string =>
  reason.replace(/(\.repository\.\w+: expected string|unknown anchor|(?:invalid|unsupported) map key).*/is, "$1");

/** The longest reason: it is kept, and shown on every console. */
const REASON_CHARACTERS = 300;

export const tellRefused = ({ name, reason }: RefusedCharts): string =>
  `k0s refuses add-on ${name} (${reason}), and until that is corrected no add-on of the cluster is installed, upgraded or removed`;
