/**
 * Plans every step of a first boot, in order, from the document, the machine facts and the node's stored state. The
 * planner is pure and leaves no decision to the executors.
 */
import { isIP } from "node:net";
import type { Document, SecretSource } from "../../config/document.ts";
import { getValueAtPath } from "../../config/path.ts";
import type { DiskClaim } from "../../disks/lint.ts";
import type { RecordedNodeIps } from "../../lib/core/addresses.ts";
import type { DiskInventory, OwnedStorage, ReplacedDisk } from "../../lib/core/disk.ts";
import type { Finding } from "../../lib/core/finding.ts";
import type { StepBase } from "../../lib/core/step.ts";
import type { StepIntent } from "../../state/model.ts";
import type { RestoreRecord } from "../../state/restored.ts";
import type { K0sStep } from "../../k0s/model.ts";
import type { MachineFacts } from "../machine/facts.ts";
import type { NetworkConflictProbeResults } from "./probe-model.ts";
import type { FirstBootNodeStep } from "./model.ts";
import type { InstalledMountUnit } from "../../render/mount-plan.ts";
import type { RenderedNodeConfig } from "../../render/node-config.ts";
import type { LuksVolumeProbeResults, StorageStep } from "../storage/entry-plan.ts";
import type { WireguardStep } from "../../wireguard/model.ts";
import { parseJoinToken } from "../../config/values/token.ts";
import { K0S_DATA_DIR } from "../../k0s/paths.ts";
import { planK0sSteps } from "../../k0s/plan.ts";
import { shouldDisableAutopilot } from "../../k0s/argv.ts";
import { renderK0sConfig } from "../../k0s/render.ts";
import { hasErrors } from "../../lib/core/finding.ts";
import type { FirstBootChoices } from "../../lib/core/first-boot-choices.ts";
import { planWireguard } from "../../wireguard/plan.ts";
import { isSameIpAddress } from "../../config/values/ip.ts";
import { selectNodeAddresses, selectVrrpInterface } from "../machine/addresses.ts";
import { getVirtualIp, withVrrpInterface } from "../../k0s/addresses.ts";
import { type StaleConfigArtifacts, planStaleConfigCleanup } from "./earlier/plan.ts";
import { lintAgainstInstalledSystem } from "../storage/installed-lint.ts";
import { lintBootstrap } from "./lint.ts";
import { lintNetworkInterfaces } from "../network/lint.ts";
import { hasNetworkSettings } from "../../render/network.ts";
import { renderNodeConfig } from "../../render/node-config.ts";
import { isUrlBehindOverlay } from "../machine/secrets.ts";
import {
  withBackupRestoreSteps,
  withRehearsalCopies,
  lintJoinOnRestore,
  lintRestore,
  RESTORE_VOLUMES_STEP,
  type RestoreStep,
} from "./restore-plan.ts";
import { planStorage } from "../storage/plan.ts";
import { type NodeConfigPart, NODE_CONFIG_PARTS, planConfigPartStep } from "../../render/parts.ts";
import { shellQuote } from "../../lib/core/shell-quote.ts";
import { findPatchedApiPort, findSecretEncryption } from "./join/check.ts";
import { DATASTORE_PATHS, mayHoldDatastore } from "../../api/datastore-disk.ts";
import { listDocumentMountPoints } from "../../config/storage/mount-points.ts";
import { isAtOrBelow } from "../../lib/core/paths.ts";
import { announceDatastoreCheck, listOwnAddresses, planDatastoreCheck } from "./datastore-plan.ts";
import { joinsExistingCluster } from "../../k0s/argv.ts";

export type ProvisionStep = FirstBootNodeStep | StorageStep | WireguardStep | K0sStep | RestoreStep;

/** A secret that the document refers to by its source instead of containing it. */
export interface SecretReference {
  readonly path: string;
  readonly source: SecretSource;
}

export interface BootstrapInput {
  readonly document: Document;
  readonly documentSha256: string;
  readonly facts: MachineFacts;
  readonly probes: NetworkConflictProbeResults;
  readonly inventory: DiskInventory;
  readonly owned: readonly OwnedStorage[];
  readonly replaced?: readonly ReplacedDisk[];
  readonly intents: readonly StepIntent[];
  readonly secrets: readonly SecretReference[];
  /** True if an earlier first-boot attempt on this node reached the k0s steps. */
  readonly hasK0sRecord: boolean;
  readonly marker: string;
  /** This field is present only if the document has encrypted volumes. */
  readonly volumes?: LuksVolumeProbeResults;
  /** The mount units that this node's documents have created. */
  readonly written?: readonly InstalledMountUnit[];
  /** The leftovers of earlier documents in this first boot that still exist and that this document does not want. */
  readonly earlier?: StaleConfigArtifacts;
  /** The files in each of the document's mount points while nothing is mounted there, which a mount would hide. */
  readonly hidden?: ReadonlyMap<string, readonly string[]>;
  readonly uuid: () => string;
  /**
   * Set by `--wipe-own`: where the document says `wipe`, data that this node created before this time may be destroyed.
   */
  readonly ownLossSinceMs?: number;
  /** The backup that the node is restored from. Its data replaces any datastore that k0s left here. */
  readonly restored?: RestoreRecord;
  /** True if this machine takes over the volumes of another one. */
  readonly restoresVolumes?: boolean;
  /**
   * The manifest stack that, as an earlier attempt found, was handed over to GitOps in the cluster that k0s has started
   * to join.
   */
  readonly handedOver?: string | undefined;
}

export interface BootstrapPlan {
  /** The steps are empty if any finding is an error. */
  readonly steps: readonly ProvisionStep[];
  readonly findings: readonly Finding[];
  readonly rendered: RenderedNodeConfig;
  readonly addresses: RecordedNodeIps;
  /** The storage ownership records to save once the storage steps have run. */
  readonly owned: readonly OwnedStorage[];
  /** The data disks that the document selects, even if the plan is refused. */
  readonly claims: readonly DiskClaim[];
  /** The steps for those disks, even if the plan is refused for a reason other than storage. */
  readonly storageSteps: readonly StorageStep[];
}

export function planBootstrap(input: BootstrapInput): BootstrapPlan {
  const { document, probes, hasK0sRecord, restored } = input;
  // What an earlier attempt has mounted is a matter for the datastore's step, as it was for that attempt.
  const isHandled = (path: string): boolean =>
    (restored !== undefined && DATASTORE_PATHS.includes(path)) ||
    listDocumentMountPoints(document).some((point) => mayHoldDatastore(point) && isAtOrBelow(path, point));
  const facts = { ...input.facts, oldK0s: input.facts.oldK0s.filter((name) => !isHandled(`${K0S_DATA_DIR}/${name}`)) };
  const addresses = selectNodeAddresses(document, facts);
  const vrrpInterface = selectVrrpInterface(document, facts);
  const choices: FirstBootChoices = {
    addresses,
    isAutopilotOff: shouldDisableAutopilot(document),
    ...(vrrpInterface !== undefined && { vrrpInterface }),
  };
  const handedOver = restored?.firstBoot?.handedOver?.stack ?? input.handedOver;
  const rendered = renderNodeConfig({
    document,
    ...choices,
    hostname: facts.hostname,
    machineId: facts.machineId,
    ...(handedOver === undefined ? {} : { handedOver }),
  });
  const storage = planStorage(input);
  const overlays = planWireguard(document);
  const leftovers = planStaleConfigCleanup(input.earlier ?? { files: [], volumes: [] }, hasK0sRecord);
  const findings = [
    ...lintRole(document),
    ...(restored === undefined ? [] : [...lintRestore(document, restored), ...lintJoinOnRestore(document)]),
    ...lintLateSecrets(input),
    ...lintBootstrap({ document, facts, probes, hasK0sRecord, isRestore: restored !== undefined }),
    ...lintNetworkInterfaces(document, facts),
    ...lintAgainstInstalledSystem(document, input.inventory),
    ...announceDatastoreCheck(document, storage),
    ...overlays.findings,
    ...leftovers.findings,
    ...rendered.findings,
  ];
  const base = {
    findings,
    rendered,
    addresses,
    owned: storage.owned,
    claims: storage.claims,
    storageSteps: storage.steps,
  };
  if (hasErrors(findings)) return { ...base, steps: [], owned: [] };
  const [direct, behindOverlay] = splitSecrets(input);
  const clusterChecks = [...joinSteps(input, rendered.hostname, addresses), ...existingClusterCheckSteps(input)];
  const needsOverlayForChecks = isClusterCheckedThroughOverlay(input);
  const k0s = planK0sSteps(
    document,
    renderK0sConfig({ document: withVrrpInterface(document, vrrpInterface), ...choices }),
  );
  const { backup } = withRehearsalCopies(document, restored);
  const volumes = input.restoresVolumes === true && backup?.volumes ? [RESTORE_VOLUMES_STEP] : [];
  const stepsOf = (part: NodeConfigPart): readonly ProvisionStep[] => {
    const step = planConfigPartStep(part, rendered.files, rendered.hostname);
    // A part that is not listed here gets one generic step that writes its files and runs its hooks, or no step if it
    // has no files.
    const stepsByPart: Readonly<Record<string, readonly ProvisionStep[]>> = {
      // These parts were applied before the machine was inspected (network.ts).
      links: [],
      dns: [],
      time: [],
      storage: [...storage.steps, ...leftovers.steps],
      overlay: [
        ...overlays.steps,
        ...secretsStep("secrets:overlay", behindOverlay, " through the overlay"),
        ...(needsOverlayForChecks ? clusterChecks : []),
        // The check needs the join token, and precedes every part that writes to k0s's directory.
        ...planDatastoreCheck(storage.steps, listOwnAddresses(document, facts)),
      ],
      manifests: step.files.length === 0 ? [] : [step, ...handoverSteps(input)],
      "k0s-service": [
        ...withBackupRestoreSteps([...volumes, ...k0s], document, rendered.hostname, restored),
        ...encryptionSteps(document, rendered.hostname),
      ],
      timers: [step],
    };
    return stepsByPart[part.name] ?? (step.files.length === 0 ? [] : [step]);
  };
  const steps: readonly ProvisionStep[] = [
    {
      kind: "node:clock",
      id: "clock",
      title: "verify the system clock",
      ...(hasNetworkSettings(document) ? { isNtpReconfigured: true } : {}),
    },
    ...secretsStep("secrets", direct, ""),
    ...(needsOverlayForChecks ? [] : clusterChecks),
    ...NODE_CONFIG_PARTS.flatMap(stepsOf),
    ...finalSteps(input, rendered, choices),
  ];
  return { ...base, steps };
}

function lintRole(document: Document): Finding[] {
  if (document.role !== undefined) return [];
  return [
    {
      severity: "error",
      code: "missing",
      path: "role",
      message: "the node has no role yet",
      hint: "apply a document that sets role",
    },
  ];
}

/**
 * Refuses a LUKS secret that is reachable only through the overlay, because volumes are opened before the overlay is
 * up.
 */
function lintLateSecrets({ document, secrets, probes }: BootstrapInput): Finding[] {
  return secrets
    .filter(({ path, source }) => path.startsWith("luks") && source.url !== undefined)
    .filter(({ source }) => isUrlBehindOverlay(source.url ?? "", document, probes.secretServers))
    .map(({ path }) => ({
      severity: "error",
      code: "secret-too-late",
      path,
      message:
        "this secret's source is reachable only through the overlay, which starts after encrypted volumes are unlocked",
      hint: "store the secret where the node can reach it without the overlay",
    }));
}

/**
 * Splits secrets into those that can be fetched directly and those that must wait for the overlay. WireGuard's own
 * secrets never wait.
 */
function splitSecrets({
  document,
  secrets,
  probes,
}: BootstrapInput): readonly [readonly SecretReference[], readonly SecretReference[]] {
  const needsOverlay = ({ path, source }: SecretReference): boolean =>
    source.url !== undefined &&
    !path.startsWith("wireguard") &&
    isUrlBehindOverlay(source.url, document, probes.secretServers);
  return [secrets.filter((secret) => !needsOverlay(secret)), secrets.filter(needsOverlay)];
}

function secretsStep(
  id: string,
  secrets: readonly SecretReference[],
  titleSuffix: string,
): readonly FirstBootNodeStep[] {
  if (secrets.length === 0) return [];
  const fields = secrets.map(({ path }) => path);
  return [{ kind: "node:secrets", id, title: `fetch ${fields.join(", ")}${titleSuffix}`, fields }];
}

/**
 * The check is skipped once k0s has started here, because the node that the cluster knows by this name may then be this
 * one.
 */
function joinSteps(
  { document, facts, hasK0sRecord }: BootstrapInput,
  hostname: string,
  { peerAddress }: RecordedNodeIps,
): readonly FirstBootNodeStep[] {
  if (document.join === undefined || hasK0sRecord) return [];
  const { machineId, systemUuid, k0sVersion } = facts;
  const { kubeletDirectory } = document.cluster;
  const node = hostname.toLowerCase();
  return [
    {
      kind: "node:join",
      id: "join",
      title: `check that the node name ${node} is unused in the cluster`,
      tokenField: document.join.token === undefined ? "join.tokenFrom" : "join.token",
      joining: {
        node,
        machineId,
        ...(systemUuid === undefined ? {} : { systemUuid }),
        ...(peerAddress === undefined ? {} : { peerAddress }),
        ...(k0sVersion === undefined ? {} : { k0sVersion }),
        ...(kubeletDirectory === undefined ? {} : { kubeletDirectory }),
        ...findPatchedApiPort(document),
        ...findSecretEncryption(document),
      },
    },
  ];
}

/** The record must exist before a controller joins, and a node whose API is disabled has no watch that writes it. */
const encryptionSteps = (document: Document, hostname: string): readonly FirstBootNodeStep[] =>
  document.kubernetes.encryptSecrets === true && !joinsExistingCluster(document)
    ? [{ kind: "node:encryption", id: "encrypt-secrets", title: "make sure that all Secrets are encrypted", hostname }]
    : [];

function handoverSteps({ document, hasK0sRecord }: BootstrapInput): readonly FirstBootNodeStep[] {
  if (document.join === undefined || document.network.cni !== "custom" || hasK0sRecord) return [];
  return [
    { kind: "node:handover", id: "handover", title: "skip the CNI manifest stack if it was handed over to GitOps" },
  ];
}

/** The check is skipped once k0s has started here, because the cluster that responds may then be this node's own. */
function existingClusterCheckSteps({ document, hasK0sRecord }: BootstrapInput): readonly FirstBootNodeStep[] {
  const server = newClusterServerUrl(document);
  if (server === undefined || hasK0sRecord) return [];
  return [{ kind: "node:found", id: "found", title: `check that no cluster already exists at ${server}`, server }];
}

/**
 * Returns the API server URL of cluster.endpoint for a node that creates a cluster. Returns undefined if the endpoint
 * is the virtual IP, which `lintBootstrap` checks.
 */
function newClusterServerUrl({ cluster: { endpoint }, join, ha, k0s }: Document): string | undefined {
  if (endpoint === undefined || join !== undefined) return undefined;
  const vip = getVirtualIp(ha);
  if (vip !== undefined && (isIP(endpoint) === 0 || isSameIpAddress(endpoint, vip))) return undefined;
  const port = getValueAtPath(k0s.patch, ["spec", "api", "port"]);
  const server = `https://${isIP(endpoint) === 6 ? `[${endpoint}]` : endpoint}:${typeof port === "number" ? port : 6443}`;
  return URL.canParse(server) ? server : undefined;
}

/** Unless the cluster is known to be reachable without the overlay, it is checked only after the overlay is up. */
function isClusterCheckedThroughOverlay({ document }: BootstrapInput): boolean {
  if (document.wireguard.length === 0) return false;
  const token = document.join?.token;
  const server = token === undefined ? newClusterServerUrl(document) : parseJoinToken(token)?.server;
  return server === undefined || !isIpUrl(server) || isUrlBehindOverlay(server, document);
}

const isIpUrl = (url: string): boolean => isIP(new URL(url).hostname.replace(/^\[|\]$/g, "")) !== 0;

function finalSteps(
  input: BootstrapInput,
  rendered: RenderedNodeConfig,
  choices: FirstBootChoices,
): readonly FirstBootNodeStep[] {
  return [
    {
      kind: "node:baseline",
      id: "baseline",
      title: "record the node's configuration baseline",
      documentSha256: input.documentSha256,
      hostname: rendered.hostname,
      machineId: input.facts.machineId,
      ...choices,
      k0sVersion: input.facts.k0sVersion ?? "",
      rendered: rendered.files.map((file) => file.path),
    },
    { kind: "node:marker", id: "marker", title: "mark the first boot as complete", path: input.marker },
  ];
}

/** Formats a plan as one `id: title` line for each step, followed by the step's commands, indented. */
export function formatPlanSteps<S extends StepBase>(
  steps: readonly S[],
  argvOf: (step: S) => readonly (readonly string[])[],
): string {
  return steps
    .flatMap((step) => [
      `${step.id}: ${step.title}`,
      ...argvOf(step).map((argv) => `    ${argv.map(shellQuote).join(" ")}`),
    ])
    .map((line) => `${line}\n`)
    .join("");
}
