/** Has each machine dry-run its new document. */
import { listChartFiles } from "../../../config/kubernetes/chart-files.ts";
import { getMachineEndpoint } from "../../../config/cluster/model.ts";
import { JOIN_TOKEN_SECRET } from "../../../config/cluster/render.ts";
import { parseIp } from "../../../config/values/ip.ts";
import {
  type SecretFileRef,
  listReferencedSecretFiles,
  listSecretContentFiles,
} from "../../../config/secrets/secret-files.ts";
import { type AppError, hasErrorCode } from "../../../lib/core/app-error.ts";
import type { Finding } from "../../../lib/core/finding.ts";
import { collectResults, ok } from "../../../lib/core/result.ts";
import { planNodeMove } from "../../actions/move-node.ts";
import { type Known, runsControlPlane } from "../../engine/model.ts";
import { mapConcurrently } from "../../nodes/many-nodes.ts";
import { type ReadSecret, type SuppliedSecrets, readSecrets } from "../../actions/secrets.ts";
import { stripNodeNameFromError } from "../../store/pins.ts";
import {
  type ApplyRequest,
  type PlannedMachine,
  type RenderedMachine,
  isNamedIn,
  problemFromError,
  toRotateField,
} from "../model.ts";
import { findReachableEndpoint, toGrowFields } from "../plan/grow.ts";
import {
  type ClusterFacts,
  type DryRun,
  lintMissingSecrets,
  needsReset,
  planFromDryRun,
  planWithoutDryRun,
} from "../plan/machine.ts";
import { buildMoveDryRun, planNewAddress } from "../plan/new-address.ts";
import { type StorageEdit, listNewStorage, requireStorageFlag, splitStorageEdit } from "../plan/storage.ts";
import { toTunnelFields } from "../plan/tunnel.ts";
import { toK0sConsentHeader } from "../../cli/k0s-consent.ts";
import { toEarlierValuesHeader } from "../plan/deferred-errors.ts";
import { type SecretChanges, findSecretChanges, withSecretChanges } from "./changed-secrets.ts";

/** Returns an error only if a request or reading a secret fails. A node's refusal is returned in its `problems`. */
export async function dryRunMachines(
  machines: readonly RenderedMachine[],
  facts: ClusterFacts,
  readSecret: ReadSecret,
  supplied: SuppliedSecrets,
): Promise<Known<readonly PlannedMachine[]>> {
  const [{ request }, endpoint] = [facts, findReachableEndpoint(machines)];
  const dryRunMachine = async (one: RenderedMachine): Promise<Known<PlannedMachine>> => {
    const changes = await findSecretChanges(one, machines, supplied, request);
    if (!changes.ok) return changes;
    const tried = await dryRunDocument(one, { readSecret, changes: changes.value }, request, endpoint);
    if (!tried.ok) return tried;
    const planned = withSecretChanges(planFromDryRun(one, tried.value, request, endpoint), changes.value);
    if (!one.status.bootstrapped) return ok(planned);
    if (!isNamedIn(request.replace, one.machine))
      return request.movesAll ? ok(planned) : dryRunMove(planned, tried.value, request);
    return needsReset(planned, facts) ? prepareReplacement(one, readSecret) : ok(planned);
  };
  const planned = await mapConcurrently(machines, async (one): Promise<Known<PlannedMachine>> => {
    const decided = planWithoutDryRun(one, machines, facts);
    if (decided !== undefined) return ok(decided);
    // A machine that is reset gets its new storage at its first boot.
    if (listNewStorage(one).length === 0 || isNamedIn(request.replace, one.machine)) return dryRunMachine(one);
    const edit = splitStorageEdit(one);
    if (!edit.ok) return ok({ ...one, action: "change", secrets: {}, problems: [problemFromError(edit.error)] });
    const rest = await dryRunMachine({ ...one, ...edit.value.rest });
    return rest.ok ? dryRunStorage({ ...rest.value, ...one }, edit.value, readSecret, request) : rest;
  });
  return collectResults(planned);
}

/** Any other error is the node's refusal. */
export const isRequestFailure = (error: AppError): boolean =>
  hasErrorCode(error, "unreachable", "interrupted", "not-authorised");

/** Only secrets that the document refers to are read, so a node cannot request any other file. */
export const listSecretFiles = ({ document }: Pick<RenderedMachine, "document">): readonly SecretFileRef[] =>
  [...listReferencedSecretFiles(document), ...listChartFiles(document)].filter(
    ({ name }) => name !== JOIN_TOKEN_SECRET,
  );

/** Tells a new machine which of its ports the file means. */
function toInterfaceHeader({ machine }: RenderedMachine): Readonly<Record<string, string>> {
  const host = getMachineEndpoint(machine)?.host ?? "";
  const hints = [parseIp(host) && host, machine.mac].filter((hint) => hint !== undefined);
  return hints.length === 0 ? {} : { "Corium-Interface": hints.join(", ") };
}

async function dryRunDocument(
  one: RenderedMachine,
  { readSecret, changes }: { readonly readSecret: ReadSecret; readonly changes: SecretChanges },
  request: ApplyRequest,
  endpoint: string | undefined,
): Promise<Known<DryRun>> {
  const { client, status, text } = one;
  const body = {
    document: text,
    ...toGrowFields(one, endpoint, request),
    ...toTunnelFields(one, request),
    ...toRotateField(changes.rotate),
    ...(runsControlPlane(one) && { coordinated: true, prune: request.prune }),
    ...(request.acknowledgesPatch && { acknowledge: true }),
  };
  const files = listSecretFiles(one);
  // A node in service gets only the secrets that it lacks or that changed. A new machine may hold a secret of an earlier attempt, so it
  // gets every secret that is at hand, and needs only one dry run, which probes the network for several seconds.
  // Secret content is always sent, because only the node can tell whether it has changed.
  const local = await readSecrets(status.bootstrapped ? listSecretContentFiles(one.document) : [], readSecret);
  if (!local.ok) return local;
  const contents = { ...local.value, ...changes.shared };
  const withContents = { ...body, secrets: { ...changes.stored, ...contents } };
  const first = status.bootstrapped ? await client.post("/v1/config?dryRun=true", withContents) : undefined;
  const missing = first === undefined ? files : filterMissingSecrets(files, first);
  // A VRRP password that an earlier attempt to grow has left on the node may not be the one for the new controllers.
  const isSent = (file: SecretFileRef): boolean =>
    missing.includes(file) || (body.grow !== undefined && file.field.startsWith("ha."));
  const read = await readSecrets(files.filter(isSent), readSecret);
  if (!read.ok) return read;
  const secrets = { ...changes.stored, ...read.value };
  const headers = {
    ...toInterfaceHeader(one),
    ...toEarlierValuesHeader(one),
    ...toK0sConsentHeader(request.k0sConsent),
  };
  const response =
    first !== undefined && Object.keys(read.value).length === 0
      ? first
      : await client.post("/v1/config?dryRun=true", { ...body, secrets: { ...contents, ...secrets } }, headers);
  if (!response.ok && isRequestFailure(response.error)) return response;
  return ok({ response, secrets, contents, missing: filterMissingSecrets(files, first ?? response) });
}

async function dryRunMove(one: PlannedMachine, dryRun: DryRun, request: ApplyRequest): Promise<Known<PlannedMachine>> {
  const body = buildMoveDryRun(one, dryRun, request);
  const planned = body && (await planNodeMove(one.client, body));
  if (planned?.ok === false && isRequestFailure(planned.error)) return planned;
  const hasMoved = await readHasMoved(one);
  return hasMoved.ok ? ok(planNewAddress(one, { ...dryRun, planned, hasMoved: hasMoved.value }, request)) : hasMoved;
}

/** Returns true if the machine has moved, and its pods still use the old address. */
export async function readHasMoved({ status, client }: PlannedMachine): Promise<Known<boolean>> {
  const config = status.config.state === "pending" ? await client.get("/v1/config/status") : undefined;
  if (config?.ok === false) return config;
  return ok(config?.value.json.reasons.some(({ code }) => code === "moved") === true);
}

async function dryRunStorage(
  one: PlannedMachine,
  { text, passphrases }: StorageEdit,
  readSecret: ReadSecret,
  request: ApplyRequest,
): Promise<Known<PlannedMachine>> {
  const action = one.action === "none" ? "change" : one.action;
  const refuse = (problem: Finding): Known<PlannedMachine> =>
    ok({ ...one, action, problems: [...one.problems, problem] });
  if (!request.addsStorage) return refuse(requireStorageFlag(one, request));
  // The node plans no disks while its move awaits confirmation. The plan after the move does.
  if (one.move?.kind === "unconfirmed") return ok(one);
  const secrets = await readSecrets(passphrases, readSecret);
  if (!secrets.ok) return secrets;
  const planned = await one.client.post("/v1/disks/add?dryRun=true", { document: text });
  if (!planned.ok && isRequestFailure(planned.error)) return planned;
  if (!planned.ok) return refuse(problemFromError(stripNodeNameFromError(one.client.label, planned.error)));
  return ok({
    ...one,
    action,
    storage: { text, plan: planned.value.json },
    secrets: { ...one.secrets, ...secrets.value },
    problems: [...one.problems, ...lintMissingSecrets(passphrases, secrets.value)],
  });
}

/** A reset erases the machine's secrets, so all of them must be at hand before it starts. */
async function prepareReplacement(one: RenderedMachine, readSecret: ReadSecret): Promise<Known<PlannedMachine>> {
  const files = listSecretFiles(one);
  const secrets = await readSecrets(files, readSecret);
  if (!secrets.ok) return secrets;
  return ok({ ...one, action: "replace", secrets: {}, problems: lintMissingSecrets(files, secrets.value) });
}

const filterMissingSecrets = (files: readonly SecretFileRef[], dryRun: DryRun["response"]): readonly SecretFileRef[] =>
  files.filter(({ name }) => dryRun.ok && dryRun.value.json.missingSecrets?.includes(name));
