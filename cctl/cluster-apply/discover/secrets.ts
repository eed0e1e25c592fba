/** Supplies the secret files that the machines' documents refer to. */
import { isChartFileName, listChartFiles } from "../../../config/kubernetes/chart-files.ts";
import { type AppError, fail, hasErrorCode } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import {
  type ReadSecret,
  type SecretsByName,
  type SuppliedSecrets,
  openSuppliedSecrets,
} from "../../actions/secrets.ts";
import { readLocalChartFiles } from "../../cli/chart-files.ts";
import type { CctlContext } from "../../cli/context.ts";
import {
  type ClusterSnapshot,
  type InspectedMachine,
  type RenderedMachine,
  isController,
  isNamedIn,
} from "../model.ts";
import { isGrowingController } from "../plan/grow.ts";
import type { ApplySession } from "../session.ts";

/** VRRP uses at most eight characters. 64 symbols make each of them uniformly random. */
const PASSWORD_ALPHABET = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._";
const PASSWORD_LENGTH = 8;

interface SecretReader {
  /** Reads a secret for a machine that lacks it. */
  readonly read: ReadSecret;
  /** The operator's own files, which are compared with the machines'. */
  readonly supplied: SuppliedSecrets;
  /** The password that new controllers get. */
  readonly vrrpPassword: string | undefined;
}

export async function openSecretReader(
  { context, record, request, secretSources: sources }: ApplySession,
  machines: readonly RenderedMachine[],
  { founder }: Pick<ClusterSnapshot, "founder">,
): Promise<Result<SecretReader, AppError>> {
  // All controllers have the same add-ons.
  const named = new Map(machines.flatMap(({ document }) => listChartFiles(document)).map((file) => [file.field, file]));
  const charts = await readLocalChartFiles(context, [...named.values()], sources.directory);
  if (!charts.ok) return charts;
  const getsFirstVip = machines.some((one) => isGrowingController(one) && one.document.ha.enabled);
  const hasNewVipController =
    getsFirstVip ||
    machines.some(
      ({ status, document, machine }) =>
        (!status.bootstrapped || isNamedIn(request.replace, machine)) && document.ha.enabled,
    );
  const password = hasNewVipController ? await readVrrpPasswordInUse(machines) : ok(undefined);
  if (!password.ok) return password;
  const inUse = password.value;
  // In an existing cluster the recorded password may have been rotated, and two passwords mean two holders of the VIP.
  const generated =
    hasNewVipController && (founder !== undefined || getsFirstVip)
      ? (record.get().vrrpPassword ?? generateVrrpPassword(context))
      : undefined;
  const supplied = openSuppliedSecrets(context, sources);
  const read: ReadSecret = async (file) => {
    if (isChartFileName(file.name)) return ok(charts.value.find(({ name }) => name === file.name)?.text);
    const isVrrp = file.field.startsWith("ha.");
    if (isVrrp && inUse !== undefined) return ok(inUse);
    const text = await supplied.read(file);
    return text.ok && isVrrp ? ok(text.value ?? generated) : text;
  };
  return ok({ read, supplied, vrrpPassword: inUse ?? generated });
}

/** A secret that the operator supplies is newer than the one in a backup. */
export const withBackedUpSecrets =
  (read: ReadSecret, backedUp: SecretsByName = {}): ReadSecret =>
  async (file) => {
    const supplied = await read(file);
    const isBackedUp = Object.hasOwn(backedUp, file.name) && !isChartFileName(file.name);
    return supplied.ok && supplied.value === undefined && isBackedUp ? ok(backedUp[file.name]) : supplied;
  };

/**
 * Returns the VRRP password that controllers already use, which wins over any other because two passwords would mean
 * two holders of the virtual IP. Returns undefined if each of them has none, or is too old to report it.
 */
export async function readVrrpPasswordInUse(
  machines: readonly InspectedMachine[],
): Promise<Result<string | undefined, AppError>> {
  const holders = machines.filter((one) => isController(one) && one.current?.document.ha.enabled === true);
  const inServiceFirst = holders.toSorted((a, b) => Number(b.status.bootstrapped) - Number(a.status.bootstrapped));
  let result: Result<undefined, AppError> = ok(undefined);
  for (const { client, machine } of inServiceFirst) {
    const response = await client.get("/v1/ha/password");
    if (response.ok) return ok(response.value.json.password);
    if (hasErrorCode(response.error, "secret-missing", "no-ha")) continue;
    result = fail(response.error.code, `failed to read the VRRP password of ${machine.name}`, {
      cause: response.error,
      hint: `cctl status ${client.name}`,
    });
  }
  return result;
}

export const generateVrrpPassword = ({ random }: CctlContext): string =>
  Array.from(random.bytes(PASSWORD_LENGTH), (byte) => PASSWORD_ALPHABET[byte & 63]).join("");
