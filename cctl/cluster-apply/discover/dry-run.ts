/** Has each machine dry-run its new document, and decides from the response what happens to that machine. */
import type { ApplyAnswer } from "../../../api/wire.ts";
import { getMachineEndpoint } from "../../../config/cluster/model.ts";
import { parseIp } from "../../../config/ip.ts";
import { JOIN_TOKEN_SECRET } from "../../../config/cluster/render.ts";
import {
  SECRETS_SUBDIRECTORY_NAME,
  type SecretFileRef,
  listReferencedSecretFiles,
} from "../../../config/secret-files.ts";
import { type AppError, hasErrorCode } from "../../../lib/core/app-error.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import { type Result, collectResults, ok } from "../../../lib/core/result.ts";
import type { ApiResponse } from "../../client/client.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";
import type { SecretsByName } from "../../actions/secrets.ts";
import { runsControlPlane } from "../../engine/model.ts";
import { isInstallMissing } from "../../output/first-boot.ts";
import { stripNodeNameFromError } from "../../store/pins.ts";
import type { RenderedMachine } from "./documents.ts";
import { explainGrowRefusal, findReachableEndpoint, toGrowFields } from "../plan/grow.ts";
import { explainLeavingSingle } from "./leave-single.ts";
import { dryRunMove } from "./dry-run-move.ts";
import { lintMachine } from "../plan/lint.ts";
import {
  type ApplyRequest,
  type ClusterSnapshot,
  type PlannedMachine,
  isNamedIn,
  planProblem,
  problemFromError,
} from "../model.ts";
import { explainTunnelRefusal, toTunnelFields } from "../plan/tunnel.ts";
import type { ReadSecret } from "./secrets.ts";
import { findMemberOfName, keepsItsDocument } from "../plan/select.ts";
import type { ApplySession } from "../session.ts";
import { MISSING_CHART_FILE_HINT } from "../../../config/messages/addons.ts";
import { isChartFileName, listChartFiles } from "../../../config/chart-files.ts";

interface DryRunOptions extends Pick<ClusterSnapshot, "founder" | "members"> {
  /** True if a machine is being set up with an earlier version of its document. */
  readonly isUnfinished: boolean;
  readonly readSecret: ReadSecret;
}

/** Returns an error only if a request or reading a secret fails. A node's refusal is returned in its `problems`. */
export async function dryRunMachines(
  { request }: ApplySession,
  machines: readonly RenderedMachine[],
  { founder, members, isUnfinished, readSecret }: DryRunOptions,
): Promise<Result<readonly PlannedMachine[], AppError>> {
  const endpoint = findReachableEndpoint(machines);
  const planned = await mapConcurrently(machines, async (one): Promise<Result<PlannedMachine, AppError>> => {
    const problems = lintMachine(one, members, request);
    if (keepsItsDocument(one)) return ok({ ...one, ...one.current, action: "continue", secrets: {}, problems });
    // The founder must come up for the others to finish, even if it has yet to get its document.
    const isPostponed = isUnfinished && one.machine.name !== founder;
    const leavingSingle = explainLeavingSingle(one, machines, request);
    if (leavingSingle !== undefined) return ok({ ...one, action: "change", secrets: {}, problems: [leavingSingle] });
    if (problems.length > 0 || isPostponed) return ok({ ...one, action: "none", secrets: {}, problems });
    const tried = await dryRunMachine(one, readSecret, request, endpoint);
    if (!tried.ok || !one.status.bootstrapped) return tried;
    if (!isNamedIn(request.replace, one.machine)) return dryRunMove(tried.value, request);
    // A machine that accepts its document needs no reset, so the same command can safely run twice.
    const isRefused = tried.value.problems.some(({ code }) => code === "immutable");
    const hasLeftEtcd = runsControlPlane(one) && members.ok && !findMemberOfName(one, members.value)?.isController;
    return isRefused || hasLeftEtcd ? planReplacement(one, readSecret) : tried;
  });
  return collectResults(planned);
}

/** Only secrets that the document refers to are read, so a node cannot request any other file. */
const listSecretFiles = ({ document }: RenderedMachine): readonly SecretFileRef[] =>
  [...listReferencedSecretFiles(document), ...listChartFiles(document)].filter(
    ({ name }) => name !== JOIN_TOKEN_SECRET,
  );

async function readSecrets(
  files: readonly SecretFileRef[],
  readSecret: ReadSecret,
): Promise<Result<SecretsByName, AppError>> {
  const secrets: Record<string, string> = {};
  for (const file of files) {
    const secret = await readSecret(file);
    if (!secret.ok) return secret;
    if (secret.value !== undefined) secrets[file.name] = secret.value;
  }
  return ok(secrets);
}

/** Tells a new machine which of its ports the file means. An older node ignores a header, but would refuse a field. */
function toInterfaceHeader({ machine }: RenderedMachine): Readonly<Record<string, string>> {
  const host = getMachineEndpoint(machine)?.host ?? "";
  const hints = [parseIp(host) && host, machine.mac].filter((hint) => hint !== undefined);
  return hints.length === 0 ? {} : { "Corium-Interface": hints.join(", ") };
}

async function dryRunMachine(
  one: RenderedMachine,
  readSecret: ReadSecret,
  request: ApplyRequest,
  endpoint: string | undefined,
): Promise<Result<PlannedMachine, AppError>> {
  const { client, status, text } = one;
  const body = {
    document: text,
    ...toGrowFields(one, endpoint, request),
    ...toTunnelFields(one, request),
    ...(runsControlPlane(one) && { coordinated: true }),
    ...(request.acknowledgesPatch && { acknowledge: true }),
  };
  const files = listSecretFiles(one);
  // A node in service gets only the secrets that it lacks. A new machine may hold a secret of an earlier attempt, so it
  // gets every secret that is at hand, and needs only one dry run, which probes the network for several seconds.
  const first = status.bootstrapped ? await client.post("/v1/config?dryRun=true", body) : undefined;
  const missing = first === undefined ? files : filterMissingSecrets(files, first);
  // A VRRP password that an earlier attempt to grow has left on the node may not be the one for the new controllers.
  const isSent = (file: SecretFileRef): boolean =>
    missing.includes(file) || (body.grow !== undefined && file.field.startsWith("ha."));
  const read = await readSecrets(files.filter(isSent), readSecret);
  if (!read.ok) return read;
  const secrets = read.value;
  const response =
    first !== undefined && Object.keys(secrets).length === 0
      ? first
      : await client.post("/v1/config?dryRun=true", { ...body, secrets }, toInterfaceHeader(one));
  const problems = lintMissingSecrets(filterMissingSecrets(files, first ?? response), secrets);
  const action = status.bootstrapped ? "change" : "set-up";
  if (!response.ok) {
    if (hasErrorCode(response.error, "unreachable", "interrupted", "not-authorised")) return response;
    const refusal =
      explainGrowRefusal(one, endpoint, response.error, request) ??
      explainTunnelRefusal(one, response.error, request) ??
      explainRefusal(one, response.error, request);
    return ok({ ...one, action, secrets, problems: [...problems, refusal] });
  }
  const answer = response.value.json;
  const { firstBoot } = answer;
  if (firstBoot?.isProvisioning === true) {
    // The machine has started since it was inspected, so its plan lists no disks.
    if (one.current?.text === text) return ok({ ...one, action: "continue", secrets: {}, problems: [] });
    const message = "the machine has started to set itself up with another document";
    problems.push(planProblem("busy", message, "run the command again"));
  } else if (firstBoot !== undefined && isInstallMissing(firstBoot)) {
    const message = "the machine runs from boot media, so it needs install in the cluster file";
    problems.push(
      planProblem("no-install", message, "name its system disk, such as install: { disk: { type: nvme } }"),
    );
  }
  return ok({
    ...one,
    action: answer.status === "unchanged" && answer.kubernetesNode === undefined ? "none" : action,
    answer,
    secrets,
    problems,
  });
}

/** Names the flag that allows what the node refused, if there is one. */
function explainRefusal({ machine, status, client }: RenderedMachine, error: AppError, request: ApplyRequest): Finding {
  if (error.code === "immutable" && status.role !== machine.role && status.role !== "single") {
    const message = `its role is ${status.role}, and changes to ${machine.role} only through a reset`;
    return planProblem(
      error.code,
      message,
      `drain it, reset it and join it again: ${request.command} --replace ${machine.name}`,
    );
  }
  return problemFromError(stripNodeNameFromError(client.label, error));
}

/** A reset erases the machine's secrets, so all of them must be at hand before it starts. */
async function planReplacement(
  one: RenderedMachine,
  readSecret: ReadSecret,
): Promise<Result<PlannedMachine, AppError>> {
  const files = listSecretFiles(one);
  const secrets = await readSecrets(files, readSecret);
  if (!secrets.ok) return secrets;
  return ok({ ...one, action: "replace", secrets: {}, problems: lintMissingSecrets(files, secrets.value) });
}

function filterMissingSecrets(
  files: readonly SecretFileRef[],
  dryRun: Result<ApiResponse<ApplyAnswer>, AppError>,
): readonly SecretFileRef[] {
  const missing = dryRun.ok ? (dryRun.value.json.missingSecrets ?? []) : [];
  return files.filter(({ name }) => missing.includes(name));
}

const lintMissingSecrets = (needed: readonly SecretFileRef[], secrets: SecretsByName): Finding[] =>
  needed
    .filter(({ name }) => !Object.hasOwn(secrets, name))
    .map(({ name, field }) =>
      isChartFileName(name)
        ? planProblem("secret-missing", `the chart file of ${field} was not found`, MISSING_CHART_FILE_HINT)
        : planProblem(
            "secret-missing",
            `${field} needs the secret ${name}, which the machine must be given`,
            `pass --secret ${name}=FILE, or put it in ${SECRETS_SUBDIRECTORY_NAME}/${name} next to the cluster file`,
          ),
    );
