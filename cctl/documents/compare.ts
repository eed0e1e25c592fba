/** Compares a cluster file with its machines. It claims nothing, and changes neither a machine nor the store. */
import { dirname } from "node:path";
import type { NodeAnswer } from "../../api/node.ts";
import { isControllerMachine } from "../../config/cluster/model.ts";
import { findDocumentMeshAddress } from "../../config/cluster/render.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { diffFields } from "../../diff/fields.ts";
import { alignEquivalentFields } from "../../diff/same-meaning.ts";
import { type AppError, appError, fail, findRefusal } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { readUnverifiedRole } from "../../lib/pki/verify.ts";
import type { CctlContext } from "../cli/context.ts";
import { listSecretContentFiles } from "../../config/secrets/secret-files.ts";
import { isSecretContentField } from "../../config/secrets/secret-content.ts";
import { formatFinding } from "../../lib/core/finding.ts";
import { describeSecretSource, findChangedSecrets, listComparedSecretFiles } from "../actions/changed-secrets.ts";
import { openSuppliedSecrets, readSecrets, type SecretsByName, type SuppliedSecrets } from "../actions/secrets.ts";
import { createNodeClient } from "../client/client.ts";
import { type ClusterMember, type Known, type LiveNode, listMembers, runsControlPlane } from "../engine/model.ts";
import { readClusterState } from "../engine/snapshot.ts";
import type { ClusterFileNodes } from "../nodes/cluster-nodes.ts";
import { mapConcurrently } from "../nodes/many-nodes.ts";
import type { NodeStatusResult } from "../nodes/query-nodes.ts";
import { findChangedSecretWarnings } from "../output/plan.ts";
import { canRunPods, listNotInForce } from "./health.ts";
import { keepClusterRecipients } from "./recipients.ts";
import { fillHiddenValues } from "./hidden-values.ts";
import { type RenderedDocument, type SeenMachine, findRunningMesh, renderClusterDocuments } from "./render.ts";
import { readReportedSettings } from "../../config/old-defaults.ts";

export interface MachineComparison {
  readonly label: string;
  readonly status: NodeAnswer | undefined;
  readonly differences: string[];
  /** What the operator's role does not allow cctl to compare. */
  readonly notCompared: string[];
  /** Why the comparison of this machine failed. */
  error?: AppError;
}

export interface ClusterComparison {
  readonly machines: readonly MachineComparison[];
  /** The members of the cluster that the file does not list. */
  readonly unlisted: Known<readonly string[]>;
}

interface ComparedMachine extends SeenMachine, LiveNode {
  readonly result: MachineComparison;
}

/**
 * `statuses` has the results of the file's enrolled machines, whose identities the caller has checked. A node's dry run
 * takes seconds, so unless `isThorough` is set, only a node whose document seems to differ is asked for one.
 */
export async function compareClusterFile(
  context: CctlContext,
  file: ClusterFileNodes,
  statuses: readonly NodeStatusResult[],
  { isThorough }: { readonly isThorough: boolean },
): Promise<ClusterComparison> {
  const certificate = await context.store.readText("certificate");
  const isAdmin = certificate.ok && readUnverifiedRole(certificate.value ?? "") === "admin";
  const read = await mapConcurrently(file.machines, async ({ machine, pinned: pin }) => {
    const response = pin && statuses.find(({ pinned }) => pinned?.address === pin.address)?.status;
    const status = response?.ok === true ? response.value.node : undefined;
    const result: MachineComparison = { label: machine.name, status, differences: [], notCompared: [] };
    if (response?.ok === false) result.error = response.error;
    else if (pin === undefined) result.differences.push("not in the local node list");
    else if (status?.bootstrapped !== true) result.differences.push("not in service");
    else return { result, one: await readRunningDocument(context, { machine, pin, status, result }, isAdmin) };
    return { result };
  });
  const live = read.flatMap(({ one }) => one ?? []);
  const unlisted = await readUnlistedMembers(file, live);
  const readable = live.filter(({ current }) => current !== undefined);
  const rendered = renderForComparison(file, readable, unlisted);
  if (!rendered.ok) for (const { result } of readable) result.error = rendered.error;
  else {
    const runsPods = canRunPods(rendered.value);
    const directory = file.path === "-" ? undefined : dirname(file.path);
    const supplied = openSuppliedSecrets(context, { explicit: {}, directory });
    await mapConcurrently(rendered.value, async (one) => {
      const paths = listChangedPaths(one);
      if (!isAdmin) addUnconfirmedPaths(one.result, paths);
      else if (isThorough || paths.length > 0) {
        const contents = await readSecrets(listSecretContentFiles(one.document), supplied.read);
        if (contents.ok) await addDryRun(one, paths, contents.value);
        else one.result.error = contents.error;
      }
      if (isThorough) await addChangedSecrets(context, one, { supplied, isAdmin });
      one.result.differences.push(...listNotInForce(one, runsPods));
    });
  }
  const machines = read.map(({ result }) => result);
  return { machines, unlisted: unlisted.ok ? ok(unlisted.value.map(({ name }) => name)) : unlisted };
}

async function readRunningDocument(
  context: CctlContext,
  one: Omit<ComparedMachine, "client" | "label">,
  isAdmin: boolean,
): Promise<ComparedMachine | undefined> {
  const { result, machine } = one;
  const client = await createNodeClient(context, one.pin.address);
  if (!client.ok) return void (result.error = client.error);
  const config = await client.value.get("/v1/config");
  if (!config.ok) return void (result.error = config.error);
  const { document: reported, etag } = config.value.json;
  const { text, assumed, removed } = isAdmin
    ? { text: reported, assumed: [], removed: [] }
    : fillHiddenValues(reported, machine.settings);
  const inherited = readReportedSettings({ ...config.value.json, document: text });
  const { document } = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT, inherited });
  const current = document?.role === undefined ? undefined : { text, document, etag, inherited };
  result.differences.push(...removed);
  if (!isAdmin) result.notCompared.push(...(current ? assumed : ["the whole document"]));
  else if (!current) result.error = appError("document", "failed to parse its document; this client may be too old");
  return { ...one, label: machine.name, client: client.value, ...(current && { current }) };
}

async function readUnlistedMembers(
  { cluster }: ClusterFileNodes,
  machines: readonly ComparedMachine[],
): Promise<Known<readonly ClusterMember[]>> {
  if (cluster.machines.every(({ role }) => role === "single")) return ok([]);
  // A controller without etcd takes half a minute to fail.
  const working = machines.filter(runsControlPlane).filter(({ status }) => status.health.verdict !== "unhealthy");
  const state = working.length === 0 ? fail("no-answer", "no controller is working") : await readClusterState(working);
  const listed = new Set(cluster.machines.map(({ name }) => name.toLowerCase()));
  return state.ok ? ok(listMembers(state.value).filter(({ name }) => !listed.has(name))) : state;
}

/** The other machines count as skipped, so that their peers do not seem to differ because of them. */
function renderForComparison(
  { cluster, record, machines: listed }: ClusterFileNodes,
  machines: readonly ComparedMachine[],
  unlisted: Known<readonly ClusterMember[]>,
) {
  const others = listed.filter(({ machine }) => machines.every((one) => one.machine !== machine));
  const skipped = others.map(({ machine, pinned }) => ({
    name: machine.name,
    address: machine.address ?? pinned?.address,
    isController: isControllerMachine(machine),
  }));
  const peers = machines.flatMap((one) => findRunningMesh(cluster, one)?.peers ?? []);
  // The status omits an overlay that the node failed to inspect. Its peers still know its key.
  const meshKeys = machines.map(({ status, current }) => {
    const reported = status.overlay.find(({ name }) => name === cluster.mesh?.interface)?.publicKey;
    const address = current && findDocumentMeshAddress(cluster, current.document);
    return reported ?? peers.find(({ allowedIPs }) => allowedIPs.some((ip) => ip.startsWith(`${address}/`)))?.publicKey;
  });
  const absent = unlisted.ok ? [...unlisted.value, ...skipped] : undefined;
  const site = { cluster, record: { get: () => record } };
  const facts = { founder: undefined, meshKeys, skipped, absent, leaving: [] };
  const rendered = renderClusterDocuments(site, machines, facts);
  return rendered.ok ? keepClusterRecipients(rendered.value) : rendered;
}

function listChangedPaths({ current, document, status }: ComparedMachine & RenderedDocument): readonly string[] {
  const running = current?.document ?? document;
  const { changes, gone } = diffFields(running, alignEquivalentFields(running, document, status.kubernetes?.version));
  return [...changes, ...gone].map(({ path }) => path);
}

/** Only the node knows whether a disk has replaced the one that its document names. */
function addUnconfirmedPaths({ differences, notCompared }: MachineComparison, paths: readonly string[]): void {
  for (const path of paths)
    (/^(?:raid\[.*\]\.(?:devices|spares)|install\.(?:disk|mirror))\b/.test(path) ? notCompared : differences).push(
      path,
    );
}

/** Compares the secret files other than secret content, which is part of the document's dry run. */
async function addChangedSecrets(
  { io }: CctlContext,
  { client, document, result }: ComparedMachine & RenderedDocument,
  { supplied, isAdmin }: { readonly supplied: SuppliedSecrets; readonly isAdmin: boolean },
): Promise<void> {
  if (!isAdmin) {
    const local = await readSecrets(listComparedSecretFiles(document), supplied.read);
    if (local.ok) result.notCompared.push(...Object.keys(local.value).flatMap((name) => supplied.pathOf(name) ?? []));
    else result.error ??= local.error;
    return;
  }
  const files = listComparedSecretFiles(document, (field) => !isSecretContentField(field));
  const compared = await findChangedSecrets(client, files, supplied);
  if (!compared.ok) return void (result.error ??= compared.error);
  result.differences.push(...compared.value.changed.map(describeSecretSource));
  for (const warning of compared.value.warnings) io.err(`${result.label}: ${formatFinding(warning)}\n`);
}

async function addDryRun(
  { client, text, result }: ComparedMachine & RenderedDocument,
  paths: readonly string[],
  contents: SecretsByName,
): Promise<void> {
  // One of several controllers plans new secret content only as part of a coordinated change.
  const withContents = Object.keys(contents).length > 0 && { secrets: contents, coordinated: true };
  const planned = await client.post("/v1/config?dryRun=true", { document: text, ...withContents });
  if (!planned.ok) {
    // A change that the node would refuse is a difference all the same.
    if (paths.length === 0 || findRefusal(planned.error) === undefined) result.error = planned.error;
    result.differences.push(...paths);
    return;
  }
  const { status, fields, kubernetesNode } = planned.value.json;
  const found = [
    ...fields.map(({ path }) => path),
    ...(kubernetesNode === undefined ? [] : ["the labels or taints of its Node"]),
    ...findChangedSecretWarnings(planned.value.json).map(({ path }) => `the secret of ${path}`),
  ];
  result.differences.push(...(found.length === 0 && status !== "unchanged" ? ["its generated files"] : found));
}
