/** Document + facts + what we remember → every step of a first boot, in order. Pure; nothing is left to decide. */
import { isIP } from "node:net";
import type { Document, SecretSource } from "../../config/document.ts";
import type { RecordedAddresses } from "../../lib/core/addresses.ts";
import type { Inventory, OwnedStorage, ReplacedDisk } from "../../lib/core/disk.ts";
import type { Finding } from "../../lib/core/finding.ts";
import type { StepBase } from "../../lib/core/step.ts";
import type { Intent } from "../../state/model.ts";
import type { Restored } from "../../state/restored.ts";
import type { K0sStep } from "../../k0s/model.ts";
import type { MachineFacts } from "../machine/facts.ts";
import type { Probes } from "./lint.ts";
import type { NodeStep } from "./model.ts";
import type { WrittenMount } from "../storage/mount-plan.ts";
import type { RenderedNode } from "../parts/render.ts";
import type { VolumeFacts } from "../storage/part-plan.ts";
import type { StorageStep } from "../storage/plan.ts";
import type { WireguardStep } from "../../wireguard/model.ts";
import { readJoinToken } from "../../config/token.ts";
import { valueAt } from "../../k0s/merge.ts";
import { K0S_DATA } from "../../k0s/paths.ts";
import { planK0s } from "../../k0s/plan.ts";
import { renderK0s } from "../../k0s/render.ts";
import { hasErrors } from "../../lib/core/finding.ts";
import { planWireguard } from "../../wireguard/plan.ts";
import { isSameAddress, recordAddresses, virtualAddressOf } from "../machine/addresses.ts";
import { type Earlier, planEarlier } from "./earlier/plan.ts";
import { lintInstalled } from "../storage/installed-lint.ts";
import { lintBootstrap } from "./lint.ts";
import { lintCards } from "../network/lint.ts";
import { setsNetwork } from "../network/render.ts";
import { renderNode } from "../parts/render.ts";
import { isBehindOverlay } from "../machine/secrets.ts";
import { aroundK0s, lintJoin, lintRestore, REPLACED, type RestoreStep } from "./restore-plan.ts";
import { planStorage } from "../storage/plan.ts";
import { type Part, PARTS, partStep } from "../parts/table.ts";

export type ProvisionStep = NodeStep | StorageStep | WireguardStep | K0sStep | RestoreStep;

/** A secret that the document names but does not hold. */
export interface NamedSecret {
  readonly path: string;
  readonly source: SecretSource;
}

export interface BootstrapInput {
  readonly document: Document;
  readonly documentSha256: string;
  readonly facts: MachineFacts;
  readonly probes: Probes;
  readonly inventory: Inventory;
  readonly owned: readonly OwnedStorage[];
  readonly replaced?: readonly ReplacedDisk[];
  readonly intents: readonly Intent[];
  readonly secrets: readonly NamedSecret[];
  /** An earlier attempt of ours got as far as k0s. */
  readonly hasK0sRecord: boolean;
  readonly marker: string;
  /** Where the document has encrypted volumes. */
  readonly volumes?: VolumeFacts;
  /** Mount units that documents of this node made. */
  readonly written?: readonly WrittenMount[];
  /** What earlier documents of this first boot had written and this one does not want, as far as it is there. */
  readonly earlier?: Earlier;
  /** What lies at mount points of the document while nothing is mounted there. */
  readonly hidden?: ReadonlyMap<string, readonly string[]>;
  readonly uuid: () => string;
  /** `--wipe-own`: what was ours before then may be lost where the document says `wipe`. */
  readonly ownLossSinceMs?: number;
  /** The node goes on from a backup, whose data takes the place of a datastore that k0s left here. */
  readonly restored?: Restored;
  /** The stack that an earlier attempt found to be handed over in the cluster that k0s has begun to join. */
  readonly handedOver?: string | undefined;
}

export interface BootstrapPlan {
  /** Empty when there is an error among the findings. */
  readonly steps: readonly ProvisionStep[];
  readonly findings: readonly Finding[];
  readonly rendered: RenderedNode;
  readonly addresses: RecordedAddresses;
  /** To be recorded once the storage steps ran. */
  readonly owned: readonly OwnedStorage[];
}

export function planBootstrap(input: BootstrapInput): BootstrapPlan {
  const { document, probes, hasK0sRecord, restored } = input;
  const isReplaced = (name: string): boolean => restored !== undefined && REPLACED.includes(`${K0S_DATA}/${name}`);
  const facts = { ...input.facts, oldK0s: input.facts.oldK0s.filter((name) => !isReplaced(name)) };
  const addresses = recordAddresses(document, facts);
  const handedOver = restored?.firstBoot?.handedOver?.stack ?? input.handedOver;
  const rendered = renderNode({
    document,
    addresses,
    hostname: facts.hostname,
    machineId: facts.machineId,
    ...(handedOver === undefined ? {} : { handedOver }),
  });
  const storage = planStorage(input);
  const overlays = planWireguard(document);
  const earlier = planEarlier(input.earlier ?? { files: [], volumes: [] }, hasK0sRecord);
  const findings = [
    ...lintRole(document),
    ...(restored === undefined ? [] : [...lintRestore(document, restored), ...lintJoin(document)]),
    ...lintLateSecrets(input),
    ...lintBootstrap({ document, facts, probes, hasK0sRecord }),
    ...lintCards(document, facts),
    ...lintInstalled(document, input.inventory),
    ...storage.findings,
    ...overlays.findings,
    ...earlier.findings,
    ...rendered.findings,
  ];
  const base = { findings, rendered, addresses, owned: storage.owned };
  if (hasErrors(findings)) return { ...base, steps: [], owned: [] };
  const [direct, behindOverlay] = splitSecrets(input);
  const ask = [...joinSteps(input, rendered.hostname, addresses), ...foundSteps(input)];
  const isLate = isAskedThroughOverlay(input);
  const k0s = planK0s(document, renderK0s({ document, addresses }));
  const stepsOf = (part: Part): readonly ProvisionStep[] => {
    const step = partStep(part, rendered.files, rendered.hostname);
    // A part that is not named here is its files and its notice, and has no step while it has no files.
    const own: Readonly<Record<string, readonly ProvisionStep[]>> = {
      // Set before the machine was looked at (network/first-boot.ts).
      links: [],
      dns: [],
      time: [],
      storage: [...storage.steps, ...earlier.steps],
      overlay: [
        ...overlays.steps,
        ...secretsStep("secrets:overlay", behindOverlay, " through the overlay"),
        ...(isLate ? ask : []),
      ],
      manifests: step.files.length === 0 ? [] : [step, ...handoverSteps(input)],
      "k0s-service": aroundK0s(k0s, document, rendered.hostname, restored),
      timers: [step],
    };
    return own[part.name] ?? (step.files.length === 0 ? [] : [step]);
  };
  const steps: readonly ProvisionStep[] = [
    {
      kind: "node:clock",
      id: "clock",
      title: "make sure of the time",
      ...(setsNetwork(document) ? { isAskedAnew: true } : {}),
    },
    ...secretsStep("secrets", direct, ""),
    ...(isLate ? [] : ask),
    ...PARTS.flatMap(stepsOf),
    ...lastSteps(input, rendered, addresses),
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
      hint: "give it a document with one",
    },
  ];
}

/** Volumes are opened before the overlay is up, so that what lies behind it is out of their reach. */
function lintLateSecrets({ document, secrets, probes }: BootstrapInput): Finding[] {
  return secrets
    .filter(({ path, source }) => path.startsWith("luks") && source.url !== undefined)
    .filter(({ source }) => isBehindOverlay(source.url ?? "", document, probes.secretServers))
    .map(({ path }) => ({
      severity: "error",
      code: "secret-too-late",
      path,
      message: "its source is only reached through the overlay, which comes up after the volumes",
      hint: "keep it where the node reaches it without the overlay",
    }));
}

/** Those that can only be reached once the tunnel is up wait for it; the tunnel's own never do. */
function splitSecrets({
  document,
  secrets,
  probes,
}: BootstrapInput): readonly [readonly NamedSecret[], readonly NamedSecret[]] {
  const isLater = ({ path, source }: NamedSecret): boolean =>
    source.url !== undefined &&
    !path.startsWith("wireguard") &&
    isBehindOverlay(source.url, document, probes.secretServers);
  return [secrets.filter((secret) => !isLater(secret)), secrets.filter(isLater)];
}

function secretsStep(id: string, secrets: readonly NamedSecret[], how: string): readonly NodeStep[] {
  if (secrets.length === 0) return [];
  const fields = secrets.map(({ path }) => path);
  return [{ kind: "node:secrets", id, title: `get ${fields.join(", ")}${how}`, fields }];
}

/** Not once k0s began here: then the name that the cluster knows may be this node's. */
function joinSteps(
  { document, facts, hasK0sRecord }: BootstrapInput,
  hostname: string,
  { peerAddress }: RecordedAddresses,
): readonly NodeStep[] {
  if (document.join === undefined || hasK0sRecord) return [];
  const { machineId, systemUuid, k0sVersion } = facts;
  const node = hostname.toLowerCase();
  return [
    {
      kind: "node:join",
      id: "join",
      title: `make sure the name ${node} is free in the cluster`,
      tokenField: document.join.token === undefined ? "join.tokenFrom" : "join.token",
      joining: {
        node,
        machineId,
        ...(systemUuid === undefined ? {} : { systemUuid }),
        ...(peerAddress === undefined ? {} : { peerAddress }),
        ...(k0sVersion === undefined ? {} : { k0sVersion }),
      },
    },
  ];
}

function handoverSteps({ document, hasK0sRecord }: BootstrapInput): readonly NodeStep[] {
  if (document.join === undefined || document.network.cni !== "custom" || hasK0sRecord) return [];
  return [{ kind: "node:handover", id: "handover", title: "leave out the CNI's stack if it was handed over" }];
}

/** Not once k0s began here: then the cluster that answers may be this node's. */
function foundSteps({ document, hasK0sRecord }: BootstrapInput): readonly NodeStep[] {
  const server = serverToFound(document);
  if (server === undefined || hasK0sRecord) return [];
  return [{ kind: "node:found", id: "found", title: `make sure no cluster answers at ${server}`, server }];
}

/** The API server of a founder's cluster.endpoint, unless that is the virtual address: `lintBootstrap` judges that one. */
function serverToFound({ cluster: { endpoint }, join, ha, k0s }: Document): string | undefined {
  if (endpoint === undefined || join !== undefined) return undefined;
  const vip = virtualAddressOf(ha);
  if (vip !== undefined && (isIP(endpoint) === 0 || isSameAddress(endpoint, vip))) return undefined;
  const port = valueAt(k0s.patch, ["spec", "api", "port"]);
  const server = `https://${isIP(endpoint) === 6 ? `[${endpoint}]` : endpoint}:${typeof port === "number" ? port : 6443}`;
  return URL.canParse(server) ? server : undefined;
}

/** Where it can't be told that the cluster is reached without the tunnel, it is asked once the tunnel is there. */
function isAskedThroughOverlay({ document }: BootstrapInput): boolean {
  if (document.wireguard.length === 0) return false;
  const token = document.join?.token;
  const server = token === undefined ? serverToFound(document) : readJoinToken(token)?.server;
  return server === undefined || !isIpUrl(server) || isBehindOverlay(server, document);
}

const isIpUrl = (url: string): boolean => isIP(new URL(url).hostname.replace(/^\[|\]$/g, "")) !== 0;

function lastSteps(input: BootstrapInput, rendered: RenderedNode, addresses: RecordedAddresses): readonly NodeStep[] {
  return [
    {
      kind: "node:baseline",
      id: "baseline",
      title: "record what the node runs",
      documentSha256: input.documentSha256,
      hostname: rendered.hostname,
      machineId: input.facts.machineId,
      addresses,
      k0sVersion: input.facts.k0sVersion ?? "",
      rendered: rendered.files.map((file) => file.path),
    },
    { kind: "node:marker", id: "marker", title: "enter service", path: input.marker },
  ];
}

/** `id: title`, then each program below it. */
export function describePlan<S extends StepBase>(
  steps: readonly S[],
  argvOf: (step: S) => readonly (readonly string[])[],
): string {
  return steps
    .flatMap((step) => [
      `${step.id}: ${step.title}`,
      ...argvOf(step).map((argv) => `    ${argv.map(quoted).join(" ")}`),
    ])
    .map((line) => `${line}\n`)
    .join("");
}

const quoted = (word: string): string => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);
