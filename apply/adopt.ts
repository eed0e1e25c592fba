/**
 * Recovers a lost baseline (the record of what a node runs). The given document is compared with the rendered files on
 * the node and becomes the baseline if nothing differs. Only /etc/corium/config.yaml is written, and nothing restarts.
 */
import type { AdoptAnswer, ConfigReason } from "../api/wire.ts";
import { parse } from "yaml";
import type { Document } from "../config/document.ts";
import type { InheritedSettings } from "../config/inherited.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../config/load.ts";
import { migrateOldDefaults } from "../config/old-defaults.ts";
import { getValueAtPath } from "../config/path.ts";
import { collectInlineSecrets } from "../config/secrets/secrets.ts";
import { chooseAddressesToRecord } from "../k0s/addresses.ts";
import { k0sUnitNameOf } from "../k0s/argv.ts";
import { parseK0sUnitCommand } from "../k0s/parse.ts";
import { K0S_CONFIG_PATH, k0sUnitFilePath } from "../k0s/paths.ts";
import { readK0sVersion } from "../k0s/service/control.ts";
import { isSameUnitCommand } from "../k0s/unit.ts";
import { type AppError, fail, formatError } from "../lib/core/app-error.ts";
import type { FirstBootChoices } from "../lib/core/first-boot-choices.ts";
import type { Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";
import { Secret } from "../lib/core/secret.ts";
import type { AppliedConfigBaseline } from "../state/model.ts";
import type { Requester } from "../api/records.ts";
import { isSecretContentField } from "../config/secrets/secret-content.ts";
import { withStoredSecretContent } from "./secret-content.ts";
import { beginOperation } from "../state/runner.ts";
import { findHandEdits, backUpHandEditedFiles } from "./keep-hand-edits.ts";
import { writeConfigFile } from "./config-file.ts";
import { withStoredVrrpPassword } from "./vrrp-password.ts";
import { type ExpectedFilesAndUnits, renderExpectedFilesAndUnits } from "./expected.ts";
import { ensureFingerprintKey } from "./fingerprint-key.ts";
import { formatHandEditDiff } from "./hand-edit.ts";
import { computeSecretFingerprints } from "./input-hash.ts";
import { buildConfigBaseline } from "./new-baseline.ts";
import type { RecordedNodeIdentity } from "./plan.ts";
import { type ApplyDependencies, busyApplyRefusal, type ApplyRefusal, applyRefusal } from "./service/model.ts";
import { runStateTransaction } from "./transaction.ts";
import { sha256Of } from "../lib/core/sha256.ts";
import { findSecretPlaceholderField } from "../lib/core/rendered.ts";
import { fillSecretPlaceholders } from "../provision/parts/change.ts";
import { loadStoredOutboundPasswords } from "./passwords.ts";

export interface AdoptDocumentRequest {
  readonly text: string;
  readonly isDryRun: boolean;
  readonly requester: Requester;
}

export type AdoptDocumentOutcome = { readonly kind: "answer"; readonly answer: AdoptAnswer } | ApplyRefusal;

export async function adoptBaseline(
  dependencies: ApplyDependencies,
  request: AdoptDocumentRequest,
): Promise<AdoptDocumentOutcome> {
  // Expiry dates are ignored: the document describes what already runs, even if something in it has expired since.
  const { findings, document } = dependencies.parse(request.text, NOW_MS_FOR_APPLIED_DOCUMENT);
  if (document === undefined) {
    return applyRefusal(400, "invalid-document", "the document is invalid, so nothing was recorded", {
      problems: findings,
    });
  }
  if (document.role === undefined)
    return applyRefusal(
      409,
      "differs",
      "role: the document sets no role, so it cannot be the one this node runs; pass the document that was last applied",
    );
  // api.enabled is not rendered into any file, so the comparison below would not notice it.
  if (request.requester.kind === "operator" && document.api?.enabled === false)
    return applyRefusal(
      409,
      "closes-api",
      "api.enabled: this document disables the API that you are using, so adopting it would lock you out; pass the document that was last applied, or adopt this one on the node's console",
    );
  const found = await compareNodeWithText(dependencies, request.text);
  if (!found.ok)
    return applyRefusal(
      503,
      found.error.code,
      `failed to compare the node with the document: ${formatError(found.error)}`,
    );
  const { differences } = found.value;
  if (differences.length > 0) {
    const names = differences.map(({ path, message }) => path ?? message).join(", ");
    const error = `this node does not run that document: the rendered files differ in ${names}; pass the document that was last applied`;
    return applyRefusal(409, "differs", error, { differences });
  }
  if (request.isDryRun) return { kind: "answer", answer: { status: "planned", warnings: findings } };
  const run = beginOperation(dependencies, "baseline-adopt", request.requester);
  if (!run.ok) return busyApplyRefusal(run.error);
  const operation = run.value.id;
  const recorded = await recordAdoptedBaseline(dependencies, request, found.value);
  if (!recorded.ok) {
    const failureReason = formatError(recorded.error);
    run.value.fail(failureReason);
    return applyRefusal(503, recorded.error.code, `failed to record the baseline: ${failureReason}`, { operation });
  }
  const message =
    "baseline restored: the given document matches the node's files and is now recorded as the running document";
  run.value.succeed({ kind: "baseline-adopted", severity: "warning", message });
  return { kind: "answer", answer: { status: "adopted", operation, warnings: findings } };
}

interface NodeComparison {
  readonly differences: readonly ConfigReason[];
  readonly node: RecordedNodeIdentity;
  readonly k0sVersion: string;
  readonly rendered: AppliedConfigBaseline["rendered"];
  readonly secrets: ReadonlyMap<string, Secret>;
}

interface TextComparison extends NodeComparison {
  readonly document: Document;
  readonly inherited: InheritedSettings;
}

/** The record of the inherited settings may be lost with the baseline, so only the files tell whether the node has any. */
async function compareNodeWithText(
  dependencies: ApplyDependencies,
  text: string,
): Promise<Result<TextComparison, AppError>> {
  let best: TextComparison | undefined;
  for (const inherited of [dependencies.state.baseline.inherited(), migrateOldDefaults(text)]) {
    const { document } = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT, inherited });
    if (document === undefined || best?.differences.length === 0) continue;
    const found = await compareNodeWithDocument(dependencies, document);
    if (!found.ok) return found;
    if (best === undefined || found.value.differences.length < best.differences.length)
      best = { ...found.value, document, inherited };
  }
  return best === undefined ? fail("adopt", "the document is invalid") : ok(best);
}

/**
 * Compares the node's files with the document once for each address that the node may have been bootstrapped with, and
 * returns the comparison with the fewest differences.
 */
async function compareNodeWithDocument(
  dependencies: ApplyDependencies,
  document: Document,
): Promise<Result<NodeComparison, AppError>> {
  const { host } = dependencies;
  const version = await readK0sVersion(host);
  if (!version.ok) return version;
  const hostname = await host.files.readText("/proc/sys/kernel/hostname");
  const machineId = await host.files.readText("/etc/machine-id");
  if (!hostname.ok) return hostname;
  if (!machineId.ok) return machineId;
  const stored = await withStoredVrrpPassword(host, collectInlineSecrets(document));
  if (!stored.ok) return stored;
  const passwords = await loadStoredOutboundPasswords(host, document, stored.value);
  const secrets = await withStoredSecretContent(host, document, passwords);
  let best: NodeComparison | undefined;
  const { candidates, second, ...choices } = await readFirstBootChoices(host, document);
  for (const own of candidates) {
    const node = {
      hostname: hostname.value.trim(),
      machineId: machineId.value.trim(),
      addresses: chooseAddressesToRecord(document, own, second),
      ...choices,
    };
    const found = await compareRenderedFiles(dependencies, document, node, secrets);
    const compared = { ...found, node, k0sVersion: version.value };
    if (best === undefined || compared.differences.length < best.differences.length) best = compared;
  }
  return best === undefined ? fail("adopt", "found no node address to compare the document with") : ok(best);
}

/**
 * Reads from the node's files what its first boot chose. The first candidate for its address is undefined, because the
 * files hold no address if k0s chose one itself.
 */
async function readFirstBootChoices(
  host: Host,
  document: Document,
): Promise<
  Omit<FirstBootChoices, "addresses"> & {
    readonly candidates: readonly (string | undefined)[];
    readonly second?: string;
  }
> {
  const config = await host.files.readText(K0S_CONFIG_PATH);
  const unit = await host.files.readText(k0sUnitFilePath(k0sUnitNameOf(document)));
  const found: unknown[] = [];
  let link: unknown;
  if (config.ok) {
    const read = readYaml(config.value);
    const instances = getValueAtPath(read, [
      "spec",
      "network",
      "controlPlaneLoadBalancing",
      "keepalived",
      "vrrpInstances",
    ]);
    found.push(
      getValueAtPath(read, ["spec", "api", "address"]),
      getValueAtPath(read, ["spec", "storage", "etcd", "peerAddress"]),
    );
    const instance: unknown = Array.isArray(instances) ? instances[0] : undefined;
    found.push(getValueAtPath(instance, ["unicastSourceIP"]));
    link = getValueAtPath(instance, ["interface"]);
  }
  const command = unit.ok ? parseK0sUnitCommand(unit.value) : undefined;
  const flags = command?.ok === true ? command.value.flags : undefined;
  const extra = flags?.get("kubelet-extra-args");
  const isAutopilotOff = flags?.get("disable-components")?.split(",").includes("autopilot") === true;
  const [first, second] = /--node-ip=(\S+)/.exec(extra ?? "")?.[1]?.split(",") ?? [];
  found.push(first);
  const candidates = [undefined, ...new Set(found.filter((each) => typeof each === "string"))];
  const vrrpInterface = typeof link === "string" && document.ha.interface === undefined ? link : undefined;
  return { candidates, vrrpInterface, isAutopilotOff, ...(second === undefined ? {} : { second }) };
}

function readYaml(text: string): unknown {
  try {
    return parse(text, { uniqueKeys: false });
  } catch {
    return undefined;
  }
}

async function compareRenderedFiles(
  { host, state }: ApplyDependencies,
  document: Document,
  node: RecordedNodeIdentity,
  stored: ReadonlyMap<string, Secret>,
): Promise<Pick<NodeComparison, "differences" | "rendered" | "secrets">> {
  const fingerprintKey = ensureFingerprintKey(state.meta, host.random);
  const handedOver = state.handover.done()?.stack;
  const expected = renderExpectedFilesAndUnits({ document, node, owned: state.owned.list(), handedOver });
  const secrets = new Map(stored);
  const differences: ConfigReason[] = [];
  const rendered: Record<string, string> = {};
  for (const file of expected.files.values()) {
    const { path } = file;
    const found = await host.files.readText(path);
    if (!found.ok) {
      differences.push({ code: "file-missing", message: `${path} is missing or unreadable`, path });
      continue;
    }
    rendered[path] = sha256Of(found.value);
    const field = findSecretPlaceholderField(file);
    if (field !== undefined && isSecretContentField(field)) continue;
    // The whole file is a secret that may be known only to its source. It is compared only if the document holds the
    // secret's value.
    const known = field === undefined ? undefined : stored.get(field)?.reveal().trim();
    if (field !== undefined) secrets.set(field, new Secret(field, found.value.trim()));
    if (field !== undefined && (known === undefined || known === found.value.trim())) continue;
    const filled = fillSecretPlaceholders([file], secrets);
    if (filled.ok && filled.value[0]?.content === found.value) continue;
    const fingerprints = computeSecretFingerprints(secrets, fingerprintKey);
    const diff = formatHandEditDiff({
      expected: file,
      found: found.value,
      secretFingerprints: fingerprints,
      fingerprintKey,
    });
    const message = `${path} differs from the file that the document renders`;
    differences.push({ code: "file-changed", message, path, ...(diff === undefined ? {} : { diff }) });
  }
  return { differences: [...differences, ...(await findUnitDifference(host, document, expected))], rendered, secrets };
}

async function findUnitDifference(
  host: Host,
  document: Document,
  { k0s }: ExpectedFilesAndUnits,
): Promise<readonly ConfigReason[]> {
  const path = k0sUnitFilePath(k0sUnitNameOf(document));
  const text = await host.files.readText(path);
  const command = text.ok ? parseK0sUnitCommand(text.value) : undefined;
  if (k0s !== undefined && command?.ok === true && isSameUnitCommand(command.value, k0s)) return [];
  const message = `${path} does not start k0s with the document's settings (role, labels, taints, address, token)`;
  return [{ code: "unit-changed", message, path }];
}

async function recordAdoptedBaseline(
  { host, state, paths }: ApplyDependencies,
  request: AdoptDocumentRequest,
  { document, inherited, node, k0sVersion, rendered, secrets }: TextComparison,
): Promise<Result<void, AppError>> {
  const source = [{ path: paths.config, recorded: undefined, content: request.text }];
  const kept = await backUpHandEditedFiles(host, paths.stateDir, await findHandEdits(host, paths.stateDir, source));
  if (!kept.ok) return kept;
  const written = await writeConfigFile(host, paths.config, request.text);
  if (!written.ok) return written;
  const atMs = host.clock.nowMs();
  const fingerprintKey = ensureFingerprintKey(state.meta, host.random);
  const isHandedOver = state.handover.done() !== undefined;
  const { requester, text } = request;
  return runStateTransaction(state, () => {
    const stored = state.documents.add({ text, atMs, requester, origin: "apply" });
    const baselineFields = { document, stored, secrets, k0sVersion, rendered, atMs, fingerprintKey, isHandedOver };
    state.baseline.inherit(inherited);
    state.baseline.set(buildConfigBaseline({ ...node, ...baselineFields }));
    if (state.meta.get("in-service-at-ms") === undefined) state.meta.set("in-service-at-ms", String(atMs));
  });
}
