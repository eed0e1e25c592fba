/**
 * Reports whether the node still matches what was last applied. The check runs on request and never changes anything.
 * Expensive work (parsing, rendering, diffs) is cached per file content, because consoles poll every few seconds.
 */
import type { ConfigReason, ConfigStatusAnswer } from "../../api/wire.ts";
import { diffDocuments } from "../../diff/classify.ts";
import { findDriftReasons, type ObservedNodeConfig } from "../../apply/drift.ts";
import { renderExpectedFilesAndUnits } from "../../apply/expected.ts";
import { ensureFingerprintKey } from "../../apply/fingerprint-key.ts";
import { findOwnNode, readLabelHistory, readOwnNodeDifferences } from "../../apply/labels/own-node.ts";
import { nodeDiffersReason, nodeUnverifiedReason, toKubernetesNodePlan } from "../../apply/labels/report.ts";
import {
  addressChangedReason,
  MOVED_REASON,
  describeConfigFileEdit,
  documentRejectedReason,
  handoverPendingReason,
  k0sVersionChangedReason,
  rendererChangedReason,
  secretChangedReason,
  type ConfigFileDrift,
  listFileBackedSecrets,
} from "../../apply/pending.ts";
import { RENDER_VERSION } from "../../apply/render-version.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../config/load.ts";
import { listSecretFields } from "../../config/secrets/secrets.ts";
import { fingerprintResolvedSecret } from "../../apply/input-hash.ts";
import { createLastValueCache } from "../../lib/core/memoize.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { findLostNodeAddresses } from "../../provision/machine/addresses.ts";
import type { NetworkOutage } from "../../provision/network/outage.ts";
import type { AppliedConfigBaseline } from "../../state/model.ts";
import type { OperationKind } from "../../api/records.ts";
import type { NodeStateStore } from "../../state/open.ts";
import {
  findFilesRenderedDifferently,
  createFileDriftReader,
  listManagedFilePaths,
  type RecordedNodeConfig,
  readManagedUnitStatuses,
} from "../node/document/recorded-node.ts";
import { sha256Of } from "../../lib/core/sha256.ts";

export type ConfigStatus = Pick<ConfigStatusAnswer, "state" | "reasons"> & {
  /** What the network lacks. This is no difference from the document, but k0s could not start again meanwhile. */
  readonly outage?: string;
};

/** Facts about the machine that other collectors have already read. */
export interface ObservedNodeFacts extends Pick<ObservedNodeConfig, "arrays" | "mounts" | "links" | "firewall"> {
  readonly hostname: string;
  /** The node's addresses without prefix length, or undefined if they cannot be read. */
  readonly addresses?: readonly string[] | undefined;
  readonly outage?: NetworkOutage | undefined;
  readonly k0sVersion?: string | undefined;
}

export interface ConfigStatusDependencies {
  readonly host: Host;
  readonly paths: Pick<NodePaths, "config">;
  readonly state: Pick<
    NodeStateStore,
    "baseline" | "meta" | "owned" | "replacements" | "operations" | "handover" | "bootId"
  >;
  /** Overrides the render version in tests. Defaults to this release's. */
  readonly renderVersion?: number;
}

/**
 * These operations write the files that are checked for drift. While one runs, a difference from the baseline is not
 * drift.
 */
export const CONFIG_WRITING_OPERATIONS: readonly OperationKind[] = [
  "apply",
  "render",
  "baseline-adopt",
  "handover",
  "reset",
  "disk-add",
];

/** These operations stop k0s, or keep it from starting, on purpose. */
const K0S_STOPPING_OPERATIONS: readonly OperationKind[] = ["upgrade", "restore"];

/** Documents and secrets are far smaller than this limit. */
const MAX_BYTES = 2 * 1024 * 1024;

/**
 * Returns a function that reports whether a node is in sync, pending or drifted. It caches its comparisons between
 * calls.
 */
export function createConfigStatusReader(
  dependencies: ConfigStatusDependencies,
): (facts: ObservedNodeFacts) => Promise<ConfigStatus> {
  const { host, state } = dependencies;
  const renderVersion = dependencies.renderVersion ?? RENDER_VERSION;
  const cachedRecorded = createLastValueCache<RecordedNodeConfig>();
  const readFile = createFileDriftReader(host, renderVersion);
  const readSource = createDocumentFileChecker(dependencies);

  async function findPendingReasons(
    recorded: RecordedNodeConfig,
    facts: ObservedNodeFacts,
  ): Promise<readonly ConfigReason[]> {
    const { baseline } = recorded;
    const edited = await readSource(recorded);
    const reasons = edited === undefined ? [] : [edited];
    if (recorded.refused !== undefined) reasons.push(documentRejectedReason(recorded.refused));
    reasons.push(...(await findChangedSecrets(host, recorded)));
    if (renderVersion !== baseline.renderVersion) {
      reasons.push(
        rendererChangedReason(
          renderVersion,
          baseline.renderVersion,
          await findFilesRenderedDifferently(host, recorded),
        ),
      );
    }
    const gone = facts.addresses === undefined ? [] : findLostNodeAddresses(baseline.addresses, facts.addresses);
    if (gone.length > 0 && facts.outage?.isCertain !== true) reasons.push(addressChangedReason(gone));
    if (state.meta.get("moved-in-boot") === state.bootId) reasons.push(MOVED_REASON);
    if (facts.k0sVersion !== undefined && facts.k0sVersion !== baseline.k0sVersion) {
      reasons.push(k0sVersionChangedReason(facts.k0sVersion, baseline.k0sVersion));
    }
    const condition = state.handover.condition();
    if (condition?.status === "True" && recorded.handedOver === undefined) {
      reasons.push(handoverPendingReason(condition.message));
    }
    return reasons;
  }

  async function drift(recorded: RecordedNodeConfig, facts: ObservedNodeFacts): Promise<readonly ConfigReason[]> {
    const running = state.operations.running()?.kind;
    if (running !== undefined && CONFIG_WRITING_OPERATIONS.includes(running)) return [];
    const [files, units] = await Promise.all([
      Promise.all(listManagedFilePaths(recorded).map((path) => readFile(recorded, path))),
      readManagedUnitStatuses(host, recorded, renderVersion),
    ]);
    const mayBeStopped = running !== undefined && K0S_STOPPING_OPERATIONS.includes(running);
    return findDriftReasons(recorded.baseline, {
      ...facts,
      files,
      units: units.map((unit) => ({ ...unit, mayBeStopped })),
    });
  }

  return async (facts) => {
    const baseline = state.baseline.get();
    if (baseline === undefined) return { state: "unconfigured", reasons: [] };
    const replaced = state.replacements.done();
    const handedOver = state.handover.done()?.stack;
    const id = `${baseline.document.id} ${baseline.atMs} ${replaced.length} ${handedOver ?? ""}`;
    const recorded = cachedRecorded(id, () => {
      const inherited = state.baseline.inherited();
      const { document, findings } = parseDocument(baseline.document.text, {
        nowMs: NOW_MS_FOR_APPLIED_DOCUMENT,
        inherited,
      });
      const fingerprintKey = ensureFingerprintKey(state.meta, host.random);
      const common = { id, baseline, inherited, replaced, handedOver, fingerprintKey };
      if (document === undefined) {
        const refused = findings.find(({ severity }) => severity === "error");
        return refused === undefined ? common : { ...common, refused };
      }
      const owned = state.owned.list();
      return {
        ...common,
        document,
        expected: renderExpectedFilesAndUnits({ document, node: baseline, owned, handedOver }),
      };
    });
    const [pendingReasons, machineReasons, nodeReasons] = await Promise.all([
      findPendingReasons(recorded, facts),
      drift(recorded, facts),
      findKubernetesNodeReasons(dependencies, recorded),
    ]);
    const driftedReasons = [...machineReasons, ...nodeReasons];
    const found = pendingReasons.length > 0 ? "pending" : driftedReasons.length > 0 ? "drifted" : "in-sync";
    return {
      state: found,
      reasons: [...pendingReasons, ...driftedReasons],
      ...(facts.outage && { outage: facts.outage.cause }),
    };
  };
}

/** A Node that cannot be read counts as it was last seen. The health checks report the outage. */
async function findKubernetesNodeReasons(
  dependencies: ConfigStatusDependencies,
  { document, baseline }: RecordedNodeConfig,
): Promise<readonly ConfigReason[]> {
  const own = document && findOwnNode(document, baseline.hostname);
  if (own === undefined) return [];
  const found = await readOwnNodeDifferences(dependencies, own);
  if (!found.ok)
    return readLabelHistory(dependencies.state).isBehind ? [nodeUnverifiedReason(own.name, found.error)] : [];
  return found.value.length === 0 ? [] : [nodeDiffersReason(toKubernetesNodePlan(own, found.value))];
}

function createDocumentFileChecker({
  host,
  paths: { config },
}: ConfigStatusDependencies): (recorded: RecordedNodeConfig) => Promise<ConfigReason | undefined> {
  const cachedComparison = createLastValueCache<ConfigFileDrift>();
  return async (recorded) => {
    const { document: stored } = recorded.baseline;
    const text = await host.files.readText(config, { maxBytes: MAX_BYTES });
    if (!text.ok) {
      if (text.error.code !== "ENOENT")
        return describeConfigFileEdit(config, { is: "unreadable", why: text.error.message });
      return cameFromConfigFile(stored.origin, config) ? describeConfigFileEdit(config, { is: "deleted" }) : undefined;
    }
    const sha256 = sha256Of(text.value);
    if (sha256 === stored.sha256) return undefined;
    return describeConfigFileEdit(
      config,
      cachedComparison(`${recorded.id} ${sha256}`, () => compareWithBaseline(recorded, text.value)),
    );
  };
}

/** A node that was bootstrapped from another source never had the config file. */
const cameFromConfigFile = (origin: AppliedConfigBaseline["document"]["origin"], config: string): boolean =>
  origin === config || origin === "apply" || origin === "enroll" || origin === "install";

function compareWithBaseline(
  { baseline, document: before, inherited, ...recorded }: RecordedNodeConfig,
  text: string,
): ConfigFileDrift {
  const { findings, document } = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT, inherited });
  if (document === undefined || before === undefined) {
    return { is: "invalid", first: findings.find(({ severity }) => severity === "error") };
  }
  const { addresses, k0sVersion } = baseline;
  const { fingerprintKey, replaced, handedOver } = recorded;
  const options = {
    addresses,
    k0sVersion,
    fingerprintKey,
    replaced,
    ...(handedOver === undefined ? {} : { handedOver }),
  };
  return { is: "edited", diff: diffDocuments(before, document, options) };
}

/** A missing secret file is not reported, because the node already has the value it needs. */
async function findChangedSecrets(
  host: Host,
  { baseline, document, fingerprintKey, handedOver }: RecordedNodeConfig,
): Promise<readonly ConfigReason[]> {
  const reasons: ConfigReason[] = [];
  for (const { path, file } of document === undefined ? [] : listFileBackedSecrets(listSecretFields(document))) {
    if (handedOver !== undefined && path.startsWith(`manifests[${handedOver}].`)) continue;
    const known = baseline.secretFingerprints[path];
    const text = known === undefined ? undefined : await host.files.readText(file, { maxBytes: MAX_BYTES });
    const now = text?.ok === true ? text.value : "";
    if (now.trim() !== "" && fingerprintResolvedSecret(fingerprintKey, path, now) !== known)
      reasons.push(secretChangedReason(path, file));
  }
  return reasons;
}
