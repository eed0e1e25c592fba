/** Reports what `cctl pki revoke` did to the kubeconfigs of the revoked operators. */
import type { KubeconfigGrant, OperatorKubeconfigsReport } from "../../../api/kubeconfigs.ts";
import type { CctlContext } from "../../cli/context.ts";
import { formatGrantTable, REVOCATION_LIMIT_NOTE } from "../../output/kubeconfig-grants.ts";
import { escapeControlChars } from "../../output/printable.ts";
import type { CertificateLedgerEntry } from "../../store/revocation-model.ts";

interface ControllerReport extends OperatorKubeconfigsReport {
  readonly label: string;
}

/** The controllers of one cluster report the same grants. */
const withoutDuplicates = <Grant extends KubeconfigGrant>(grants: readonly Grant[]): Grant[] => [
  ...new Map(grants.map((grant) => [grant.id, grant])).values(),
];

export function printOperatorKubeconfigs(
  { io, output }: CctlContext,
  chosen: readonly CertificateLedgerEntry[],
  reports: readonly ControllerReport[],
): void {
  const warn = (text: string): void => io.err(`cctl: warning: ${escapeControlChars(text)}\n`);
  const revoked = withoutDuplicates(reports.flatMap((report) => report.revoked));
  if (revoked.length > 0 && output === "text") io.out(`\nRevoked their kubeconfigs:\n${formatGrantTable(revoked)}`);
  for (const { label, problem } of reports.filter((report) => report.problem !== undefined))
    warn(`${label} has not revoked their kubeconfigs yet, and keeps trying: ${problem}`);

  const isChosen = (name: string): boolean => chosen.some((one) => one.name?.toLowerCase() === name.toLowerCase());
  const namesakes = reports
    .flatMap(({ label, remaining }) => remaining.map((grant) => ({ ...grant, label })))
    .filter(({ state, user, issuedBy }) => state === "valid" && (isChosen(user) || isChosen(issuedBy)));
  for (const { id, user, issuedBy, label } of withoutDuplicates(namesakes)) {
    warn(
      `kubeconfig ${id} on ${label}, issued to ${user} by ${issuedBy}, still works because it is not tied to these certificates; to revoke it, run \`cctl access kubeconfig revoke ADDR ${id}\``,
    );
  }
  if (reports.length > 0 && [...revoked, ...chosen].some(({ role }) => role === "admin")) io.err(REVOCATION_LIMIT_NOTE);
}
