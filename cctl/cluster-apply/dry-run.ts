/** Builds the plan for the whole cluster from each node's own dry run. */
import type { ApplyAnswer } from "../../api/wire.ts";
import { canHaveMultipleControllers } from "../../diff/cluster-content.ts";
import { type ClusterFile, isControllerMachine } from "../../config/cluster/model.ts";
import { JOIN_TOKEN_SECRET } from "../../config/cluster/render.ts";
import { SECRETS_SUBDIRECTORY_NAME, type SecretFileRef, listReferencedSecretFiles } from "../../config/secret-files.ts";
import { type AppError, formatError } from "../../lib/core/app-error.ts";
import { type Result, collectResults, ok } from "../../lib/core/result.ts";
import type { ApiResponse } from "../client/client.ts";
import { checkAllControllersListed } from "../cluster/controllers.ts";
import { isInstallMissing } from "../output/first-boot.ts";
import type { ClusterRecord } from "../store/cluster-record.ts";
import { findRecordedPin } from "../store/cluster-select.ts";
import { type PinnedNode, isNameShared, nodeNameOrAddress, stripNodeNameFromError } from "../store/pins.ts";
import { type RenderedMachine, renderDocuments } from "./documents.ts";
import { listMisidentifiedMachines } from "./identity.ts";
import { listClusterMembers } from "./inspect.ts";
import {
  type ClusterPlan,
  type InspectedMachine,
  type PlannedMachine,
  type UnlistedMember,
  formatMachineNames,
  isController,
  listSharedChangeControllers,
} from "./model.ts";
import {
  checkFoundingMachineListed,
  chooseFounder,
  filterRecordsOfEndpoint,
  findMachineProblems,
  findUnlistedMembers,
  isBeingSetUp,
} from "./plan.ts";
import { savePins } from "./save-pins.ts";
import { type SecretSources, generateVrrpPassword, readSuppliedSecret, readVrrpPasswordInUse } from "./secrets.ts";
import { type ApplySession, interruptedFailure } from "./session.ts";
import { mapConcurrently } from "../client/many-nodes.ts";

export interface PlanOptions extends SecretSources {
  readonly acknowledgesPatch: boolean;
}

export async function planCluster(
  session: ApplySession,
  found: readonly InspectedMachine[],
  options: PlanOptions,
): Promise<Result<ClusterPlan, AppError>> {
  const { context, cluster, record } = session;
  const pins = await context.store.nodes();
  if (!pins.ok) return pins;
  // Nothing that a wrong machine reports may end up in the store or in another machine's plan.
  const wrong = listMisidentifiedMachines({ name: cluster.name, otherRecords: record.listOthers() }, found, pins.value);
  const { acknowledgesPatch } = options;
  const emptyPlan = {
    cluster,
    machines: [],
    founder: undefined,
    unlisted: [],
    problems: [],
    isPartial: false,
    acknowledgesPatch,
  };
  if (wrong.length > 0) return ok({ ...emptyPlan, machines: wrong });
  const { founder, problems } = chooseFounder(found);
  const secondCluster = founder === undefined ? [] : checkNoSecondCluster(session, found);
  if (secondCluster.length > 0) return ok({ ...emptyPlan, problems: [...problems, ...secondCluster] });
  const pinned = await savePins(session, found);
  if (!pinned.ok) return pinned;
  const inspected = pinned.value;
  const members = await listClusterMembers(inspected);
  const unlisted = findUnlistedMembers(cluster, members)?.map((member) =>
    withSelector(member, pins.value, record.get()),
  );
  const rendered = await renderDocuments(session, inspected, { founder, unlisted });
  if (!rendered.ok) return rendered;
  const isPartial = rendered.value.some((one) => isBeingSetUp(one) && one.current?.text !== one.text);

  const hasNewVipController = rendered.value.some(
    ({ status, document }) => !status.bootstrapped && document.ha.enabled,
  );
  const password = hasNewVipController ? await readVrrpPasswordInUse(inspected) : ok(undefined);
  if (!password.ok) return password;
  const inUse = password.value;
  // In an existing cluster the recorded password may have been rotated, and two passwords mean two holders of the VIP.
  const generated =
    hasNewVipController && founder !== undefined
      ? (record.get().vrrpPassword ?? generateVrrpPassword(context))
      : undefined;
  const readSecret: ReadSecret = async (file) => {
    const isVrrp = file.field.startsWith("ha.");
    if (isVrrp && inUse !== undefined) return ok(inUse);
    const supplied = await readSuppliedSecret(context, options, file);
    return supplied.ok && isVrrp ? ok(supplied.value ?? generated) : supplied;
  };
  const saved = await saveRecord(session, rendered.value, { founder, vrrpPassword: inUse ?? generated });
  if (!saved.ok) return saved;

  const planned = await mapConcurrently(rendered.value, async (one): Promise<Result<PlannedMachine, AppError>> => {
    const refusals = findMachineProblems(one, members);
    if (isBeingSetUp(one)) return ok({ ...one, ...one.current, action: "continue", secrets: {}, problems: refusals });
    // The founder must come up for the others to finish, even if it has yet to get its document.
    const isPostponed = isPartial && one.machine.name !== founder;
    if (refusals.length > 0 || isPostponed) return ok({ ...one, action: "none", secrets: {}, problems: refusals });
    return dryRunMachine(one, readSecret, options);
  });
  if (context.io.signal.aborted) return interruptedFailure();
  const machines = collectResults(planned);
  if (!machines.ok) return machines;
  return ok({
    cluster,
    machines: machines.value,
    founder,
    unlisted,
    problems: [...problems, ...checkSharedChange(machines.value), ...checkNewControllers(machines.value, unlisted)],
    isPartial,
    isNameShared: record
      .listOthers()
      .some((other) => Object.values(other.record.machines).some(({ wasInService }) => wasInService)),
    acknowledgesPatch,
  });
}

const findEndpoint = ({ machines }: ClusterFile): string | undefined =>
  machines.find(isControllerMachine)?.settings.cluster.endpoint;

function checkNoSecondCluster(
  { cluster, record }: ApplySession,
  machines: readonly InspectedMachine[],
): readonly string[] {
  const own = record.get().foundingMachine;
  if (own !== undefined) return checkFoundingMachineListed(machines, own, record.path() ?? "");
  return filterRecordsOfEndpoint(record.listOthers(), findEndpoint(cluster)).flatMap((other) =>
    checkFoundingMachineListed(machines, other.record.foundingMachine, other.path),
  );
}

/** In the local node list, a member's name may belong to a node of another cluster. */
function withSelector(member: UnlistedMember, pins: readonly PinnedNode[], record: ClusterRecord): UnlistedMember {
  const pin = findRecordedPin(pins, record, member);
  if (pin === undefined) return member;
  return { ...member, selector: isNameShared(pins, pin.name) ? pin.address : nodeNameOrAddress(pin) };
}

type ReadSecret = (file: SecretFileRef) => Promise<Result<string | undefined, AppError>>;

/** Returns an error only if the request or reading a secret fails. A node's refusal is returned in `problems`. */
async function dryRunMachine(
  one: RenderedMachine,
  readSecret: ReadSecret,
  { acknowledgesPatch }: PlanOptions,
): Promise<Result<PlannedMachine, AppError>> {
  const { client, status, text, document } = one;
  const body = {
    document: text,
    ...(status.bootstrapped && isController(one) ? { coordinated: true } : {}),
    ...(acknowledgesPatch ? { acknowledge: true } : {}),
  };
  // Only secrets that the document refers to are read, so a node cannot request any other file.
  const files = listReferencedSecretFiles(document).filter(({ name }) => name !== JOIN_TOKEN_SECRET);
  // A node in service gets only the secrets that it lacks. A new machine may hold a secret of an earlier attempt, so it
  // gets every secret that is at hand, and needs only one dry run, which probes the network for several seconds.
  const first = status.bootstrapped ? await client.post("/v1/config?dryRun=true", body) : undefined;
  const secrets: Record<string, string> = {};
  for (const file of first === undefined ? files : filterMissingSecrets(files, first)) {
    const secret = await readSecret(file);
    if (!secret.ok) return secret;
    if (secret.value !== undefined) secrets[file.name] = secret.value;
  }
  const response =
    first !== undefined && Object.keys(secrets).length === 0
      ? first
      : await client.post("/v1/config?dryRun=true", { ...body, secrets });
  const problems = filterMissingSecrets(files, first ?? response)
    .filter(({ name }) => !Object.hasOwn(secrets, name))
    .flatMap(describeMissingSecret);
  const action = status.bootstrapped ? "change" : "set-up";
  if (!response.ok) {
    if (["unreachable", "interrupted", "not-authorised"].includes(response.error.code)) return response;
    const refusal = formatError(stripNodeNameFromError(client.label, response.error)).split("\n");
    return ok({ ...one, action, secrets, problems: [...problems, ...refusal] });
  }
  const answer = response.value.json;
  const { firstBoot } = answer;
  if (firstBoot?.isProvisioning === true) {
    // The machine has started since it was inspected, so its plan lists no disks.
    if (one.current?.text === text) return ok({ ...one, action: "continue", secrets: {}, problems: [] });
    problems.push("the machine has started to set itself up with another document", "  hint: run the command again");
  } else if (firstBoot !== undefined && isInstallMissing(firstBoot)) {
    problems.push("error: the machine runs from boot media, so it needs install in the cluster file");
  }
  return ok({ ...one, action: answer.status === "unchanged" ? "none" : action, answer, secrets, problems });
}

function filterMissingSecrets(
  files: readonly SecretFileRef[],
  dryRun: Result<ApiResponse<ApplyAnswer>, AppError>,
): readonly SecretFileRef[] {
  const missing = dryRun.ok ? (dryRun.value.json.missingSecrets ?? []) : [];
  return files.filter(({ name }) => missing.includes(name));
}

const describeMissingSecret = ({ name, field }: SecretFileRef): readonly string[] => [
  `${field} needs the secret ${name}, which is not on the machine`,
  `  hint: pass --secret ${name}=FILE, or put it in ${SECRETS_SUBDIRECTORY_NAME}/${name} next to the cluster file`,
];

/** Add-ons, manifests and k0s settings can change only on all controllers together. */
function checkSharedChange(machines: readonly PlannedMachine[]): readonly string[] {
  const controllers = listSharedChangeControllers(machines);
  const hasEtcd = controllers.some(({ document }) => canHaveMultipleControllers(document));
  if (!hasEtcd || controllers.some(({ answer }) => answer === undefined)) return [];
  const listed = checkAllControllersListed(
    controllers.map(({ client, status, answer }) => ({
      label: client.label,
      hostname: status.hostname,
      ...(answer?.controlPlane && { controlPlane: answer.controlPlane }),
    })),
  );
  return listed.ok ? [] : formatError(listed.error).split("\n");
}

/** A controller that has left the file would not learn a new one as its mesh peer or VRRP peer. */
function checkNewControllers(
  machines: readonly PlannedMachine[],
  unlisted: readonly UnlistedMember[] | undefined,
): readonly string[] {
  // While the members are unknown, findMachineProblems refuses every new machine.
  if (unlisted === undefined) return [];
  const missing = unlisted.flatMap((member) => (member.isController ? member.name : []));
  const joining = machines.filter((one) => {
    const hasPeers =
      one.document.ha.unicastPeers.length > 0 || one.document.wireguard.some(({ nodeAddress }) => nodeAddress);
    return isController(one) && one.action === "set-up" && hasPeers;
  });
  if (missing.length === 0 || joining.length === 0) return [];
  return [
    `cannot add ${formatMachineNames(joining)}: every controller must list a new one as a peer, but the file lacks ${missing.join(", ")}`,
    "  hint: list every controller, or remove the old one first with `cctl reset`; for a dead one, use `cctl cluster replace`",
  ];
}

/** Saves what cctl has generated or found out, before any of it is stored on a machine. */
function saveRecord(
  { cluster, record, installedMacs }: ApplySession,
  machines: readonly RenderedMachine[],
  generated: { readonly founder: string | undefined; readonly vrrpPassword: string | undefined },
): Promise<Result<unknown, AppError>> {
  const entries = machines.map((one) => {
    const { host, meshAddress, meshPublicKey } = one.facts;
    const { name, address, mac } = one.machine;
    const isDocumentSent = one.status.setup?.isLive !== true || isBeingSetUp(one);
    if (mac !== undefined) installedMacs[isDocumentSent ? "add" : "delete"](mac);
    const facts = {
      fingerprint: one.pin.fingerprint,
      address,
      mac,
      ...(host && { host }),
      ...(meshAddress && { meshAddress }),
      ...(meshPublicKey && { meshPublicKey }),
    };
    return [name, { ...facts, isDocumentSent, wasInService: one.status.bootstrapped }] as const;
  });
  const founder =
    generated.founder ?? machines.find((one) => isController(one) && one.document.join === undefined)?.machine.name;
  const { vrrpPassword } = generated;
  return record.save(entries, {
    endpoint: findEndpoint(cluster) ?? null,
    ...(founder && { founder }),
    ...(vrrpPassword && { vrrpPassword }),
  });
}
