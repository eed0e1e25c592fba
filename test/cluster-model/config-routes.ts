/** The model's routes for a machine's document. The real parser and the real comparison of documents decide. */
import type { SecretComparison } from "../../api/config.ts";
import type { ApplyAnswer, ApplyBody, ConfigAnswer } from "../../api/wire.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { listReferencedSecretFiles } from "../../config/secrets/secret-files.ts";
import { mergeClusterWideBlocks } from "../../config/edit/with-blocks.ts";
import { listTunnelChanges } from "../../diff/tunnels.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { diffDocuments } from "../../diff/classify.ts";
import { changesClusterContent } from "../../diff/cluster-content.ts";
import {
  type Machine,
  type StoredDocument,
  diffTaints,
  findOpenOperation,
  hasQuorum,
  isK0sUp,
  listTaints,
  hasBrokenAddon,
} from "./cluster.ts";
import { planSwitch } from "./move-routes.ts";
import { noteOutcome, noteRequest, startChange, startFirstBoot } from "./operations.ts";
import { type ModelRequest, type Reply, refuse, reply } from "./reply.ts";

const NO_CHANGES = { fields: [], restarted: [], files: [], consequences: [], warnings: [] };
const CHART_FAILED = refuse("chart-failed", "Helm failed to upgrade the add-on");

/** Holds the last document that each machine was sent, because most of them arrive several times. */
const lastParsed = new WeakMap<Machine, StoredDocument>();

export function parse(machine: Machine, text: string): StoredDocument {
  const known = [machine.stored, lastParsed.get(machine)].find((each) => each?.text === text);
  if (known !== undefined) return known;
  const { document, findings } = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
  if (document === undefined) throw new Error(`${machine.name} got an invalid document: ${JSON.stringify(findings)}`);
  lastParsed.set(machine, { text, document });
  return { text, document };
}

const etagOf = ({ text }: StoredDocument): string => `"${sha256Of(text)}"`;

export const getConfig = ({ machine: { stored } }: ModelRequest): Reply =>
  stored === undefined
    ? refuse("unconfigured", "the node has no document")
    : reply<ConfigAnswer>({ document: stored.text, sha256: "", at: "", etag: etagOf(stored) });

const listMissingSecrets = ({ machine, body }: ModelRequest<ApplyBody>, { document }: StoredDocument): string[] =>
  listReferencedSecretFiles(document).flatMap(({ name }) =>
    name === "join-token" || machine.secrets.has(name) || body.secrets?.[name] !== undefined ? [] : name,
  );

const compareSecrets = ({ machine: { secrets }, body }: ModelRequest<ApplyBody>): Record<string, SecretComparison> =>
  Object.fromEntries(
    Object.entries(body.secrets ?? {}).map(([name, value]) => [
      name,
      secrets.has(name) ? (secrets.get(name) === value ? "same" : "new") : "missing",
    ]),
  );

function storeSecrets({ machine, body }: ModelRequest<ApplyBody>): void {
  for (const [name, value] of Object.entries(body.secrets ?? {})) machine.secrets.set(name, value);
}

export async function postConfig(request: ModelRequest<ApplyBody>): Promise<Reply> {
  const { machine, body, isDryRun, etag } = request;
  const { stored } = machine;
  if (etag !== undefined && etag !== "*" && etag !== (stored && etagOf(stored)))
    return refuse("changed-in-between", "the document has changed", 412);
  if (body.document === undefined && body.blocks === undefined) {
    if (isDryRun)
      return reply<ApplyAnswer>({ ...NO_CHANGES, status: "planned", comparedSecrets: compareSecrets(request) });
    storeSecrets(request);
    noteRequest(request, machine.isInService ? "secrets sent" : "token sent");
    if (machine.isInService) noteOutcome(request, "secrets stored");
    if (machine.dataDisk?.conflict !== undefined) startFirstBoot(request);
    return reply<ApplyAnswer>({ ...NO_CHANGES, status: "applied" });
  }
  if (machine.isInService && stored !== undefined) return changeDocument(request, stored);
  const next = parse(machine, body.document ?? "");
  const isProvisioning = findOpenOperation(machine) !== undefined;
  if (isDryRun) {
    const plan = { isLive: false, willInstall: false, disks: [], problems: [], warnings: [], confirmation: "plan" };
    const firstBoot = { ...plan, ...(isProvisioning && { isProvisioning }) };
    const missingSecrets = listMissingSecrets(request, next);
    return reply<ApplyAnswer>({ ...NO_CHANGES, status: "planned", firstBoot, missingSecrets });
  }
  if (isProvisioning) return refuse("busy", "the first boot is running");
  machine.stored = next;
  if (machine.dataDisk !== undefined) machine.dataDisk.prefer = body.prefer;
  storeSecrets(request);
  noteRequest(request, "first document sent");
  startFirstBoot(request);
  return reply<ApplyAnswer>({ ...NO_CHANGES, status: "applied" });
}

async function changeDocument(request: ModelRequest<ApplyBody>, stored: StoredDocument): Promise<Reply> {
  const { cluster, machine, body, isDryRun } = request;
  const merged = body.blocks === undefined ? undefined : mergeClusterWideBlocks(stored.text, body.blocks);
  const next = parse(machine, merged?.ok === true ? merged.value : (body.document ?? ""));
  const tunnels = body.tunnel === true ? listTunnelChanges(stored.document, next.document) : [];
  const move = planSwitch(request, stored.document, next.document);
  const options = { fingerprintKey: "key", tunnels, ...move.changes };
  const diff =
    next === stored && !move.answer.move ? undefined : diffDocuments(stored.document, next.document, options);
  const rotated = Object.entries(body.rotate ?? {})
    .map(([field, value]) => [field === "ha.authPass" ? "vrrp" : "registry", value ?? ""] as const)
    .filter(([name, value]) => machine.secrets.get(name) !== value);
  const fields = diff?.fields ?? [];
  const result = rotated.length > 0 ? "rotated" : (diff?.result ?? "unchanged");
  const restarts = rotated.some(([name]) => name === "vrrp") ? (["k0scontroller"] as const) : (diff?.restarts ?? []);
  if (result === "refused") return refuse("immutable", `cannot change ${fields.map(({ path }) => path).join(", ")}`);
  const isShared = changesClusterContent(fields) && cluster.etcd.has(machine);
  if (isShared && body.coordinated !== true && cluster.etcd.size > 1)
    return refuse("coordinated", "this node is one of several controllers");
  const members = [...cluster.etcd].map(({ name }) => name);
  const changes = diffTaints(cluster, machine.name, listTaints(next));
  const answer = {
    ...NO_CHANGES,
    fields,
    ...move.answer,
    restarted: restarts,
    ...(changes.length > 0 && { kubernetesNode: { name: machine.name, changes } }),
    etag: etagOf(stored),
    missingSecrets: listMissingSecrets(request, next),
    ...(cluster.etcd.has(machine) && isK0sUp(machine) && hasQuorum(cluster) && { controlPlane: { members } }),
  };
  if (isDryRun) return reply<ApplyAnswer>({ ...answer, status: result === "unchanged" ? result : "planned" });
  if (findOpenOperation(machine) !== undefined) return refuse("busy", "another operation is open");
  if (result === "unchanged") return reply<ApplyAnswer>({ ...answer, status: result });
  if (answer.missingSecrets.length > 0) return refuse("secret-missing", `missing: ${answer.missingSecrets.join(", ")}`);
  const mode = body.confirmWithin === undefined ? (body.coordinated === true ? "coordinated" : "direct") : "confirmed";
  const subject = body.move ? "move" : body.blocks === undefined ? "configuration" : "shared settings";
  const { id } = await startChange(request, {
    next,
    subject,
    mode,
    rotated,
    restarts: restarts.length > 0,
    onConfirmed: move.onConfirmed,
  });
  if (mode === "direct" && hasBrokenAddon(machine)) return CHART_FAILED;
  const status = ({ confirmed: "awaiting-confirmation", coordinated: "written", direct: "reconciled" } as const)[mode];
  return reply<ApplyAnswer>({ ...answer, status, operation: id });
}

export async function decideChange({ machine, id, query }: ModelRequest, isConfirmed: boolean): Promise<Reply> {
  if (machine.decide === undefined || findOpenOperation(machine)?.id !== id)
    return refuse("not-waiting", `operation ${id} is not waiting for confirmation`);
  await machine.decide(isConfirmed);
  if (query.has("last") && hasBrokenAddon(machine)) return CHART_FAILED;
  return isConfirmed ? reply<ApplyAnswer>({ ...NO_CHANGES, status: "reconciled" }) : reply({ cancelled: id });
}
