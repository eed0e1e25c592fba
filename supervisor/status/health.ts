/** Derives a health check for each part of the node, and an overall verdict, from facts that are already collected. */
import type { NodeAnswer } from "../../api/wire.ts";
import { describeFirewallDrift } from "../../apply/drift.ts";
import { MOVE_NODE_HINT } from "../../k0s/address-wait.ts";
import { formatArrayStartHint } from "../../raid/start.ts";
import { describeEncryptionProblems } from "../encryption/problems.ts";
import {
  formatMovedDiskBlockReason,
  type DiskMoveBetweenMachines,
  MOVED_OR_CLONED_DISK_HINT,
} from "../node/machine-change-hold.ts";
import type { BootstrapStatus } from "../node/bootstrap-status.ts";
import { formatRaidMemberCount } from "../../raid/report.ts";
import { DATASTORE_ALARM_CHECK_NAME } from "../../api/messages/datastore.ts";
import { CLUSTER_SPLIT_CHECK_NAME, ETCD_QUORUM_CHECK_NAME } from "../../api/messages/etcd-health.ts";
import type { HealthProblem } from "../node/health-problem.ts";
import type { NetworkOutage } from "../../provision/network/outage.ts";
import { findSpaceProblems } from "../space/plan.ts";

type Check = NodeAnswer["health"]["checks"][number];

export interface NodeHealthInputs {
  readonly problems: readonly string[];
  readonly diskMove?: DiskMoveBetweenMachines | undefined;
  readonly isInService: boolean;
  readonly bootstrap: BootstrapStatus["state"];
  readonly kubernetes: NodeAnswer["kubernetes"];
  /** The parts that could not be read in time. They are never reported as healthy. */
  readonly unread: readonly string[];
  readonly space?: NodeAnswer["storage"]["space"];
  readonly arrays: NodeAnswer["storage"]["arrays"];
  readonly mounts: NodeAnswer["storage"]["mounts"];
  readonly volumes: NonNullable<NodeAnswer["storage"]["volumes"]>;
  readonly encryption?: NodeAnswer["encryption"];
  readonly overlay: NodeAnswer["overlay"];
  readonly firewall?: NodeAnswer["firewall"];
  readonly ha: NodeAnswer["ha"];
  readonly addons: NonNullable<NodeAnswer["addons"]>;
  /** Addresses that the node was bootstrapped with but no longer has. */
  readonly gone: readonly string[];
  readonly outage?: NetworkOutage | undefined;
  /** Set if the node has lost its cluster membership. The text says since when and how to recover. */
  readonly lost: string | undefined;
  /** One message for each certificate that has expired or will soon. */
  readonly ended: readonly string[];
  /** Problems reported by the cluster watches. */
  readonly healthProblems: readonly HealthProblem[];
}

/** An array in one of these states is healthy or doing routine maintenance. */
const WORKING_ARRAY_STATES = new Set(["healthy", "checking", "resyncing", "reshaping"]);
const FAILED_ARRAY_STATES = new Set(["failed", "inactive", "missing"]);

export function evaluateNodeHealthChecks(inputs: NodeHealthInputs): readonly Check[] {
  const checks: Check[] = [
    {
      name: "state",
      ok: inputs.problems.length === 0,
      ...(inputs.problems.length === 0 ? {} : { message: inputs.problems.join("; ") }),
    },
  ];
  if (inputs.diskMove !== undefined) {
    checks.push({
      name: "board",
      ok: false,
      message: `${formatMovedDiskBlockReason(inputs.diskMove)}; ${MOVED_OR_CLONED_DISK_HINT}`,
    });
  }
  // The hints for a node in service would mislead while it is held back: a clone must not be given the original's
  // address.
  const isServing = inputs.isInService && inputs.diskMove === undefined;
  if (inputs.bootstrap === "failed" && !inputs.isInService) {
    checks.push({
      name: "bootstrap",
      ok: false,
      message: "failed; see `cctl events` for the cause, then resume with `cctl retry`",
    });
  }
  if (isServing) {
    const { kubernetes } = inputs;
    // A full disk comes first, because it causes many of the failures below.
    for (const problem of findSpaceProblems(inputs.space ?? [], kubernetes)) checks.push({ ...problem, ok: false });
    if (inputs.outage !== undefined) checks.push({ name: "network", ok: false, message: inputs.outage.message });
    const isActive = kubernetes?.active === true;
    const missingPrerequisites = [
      ...inputs.gone,
      ...inputs.overlay.filter(({ up }) => !up).map(({ name }) => `overlay ${name}`),
    ];
    const ended = kubernetes?.ended === undefined ? "" : `: it exited and is being restarted (${kubernetes.ended})`;
    const held = kubernetes?.held === undefined ? undefined : `: startup is blocked: ${kubernetes.held}`;
    const reason =
      held ??
      (missingPrerequisites.length === 0 ? ended : `: it cannot start without ${missingPrerequisites.join(" and ")}`);
    checks.push({
      name: "k0s",
      ok: isActive,
      ...(isActive
        ? {}
        : {
            message:
              kubernetes === undefined
                ? "failed to query the k0s service"
                : `${kubernetes.service} is not active${reason}`,
          }),
    });
    const nodeMessage = kubernetes?.nodeMessage;
    if (kubernetes?.nodeReady !== true && nodeMessage !== undefined) {
      const summary = kubernetes?.nodeReady === false ? "not ready" : "readiness unknown";
      const isStarting = kubernetes?.nodeStarting === true;
      checks.push({
        name: "node",
        ok: false,
        message: `${isStarting ? "starting for the first time" : summary}: ${nodeMessage}`,
      });
    }
  }
  for (const name of inputs.unread) checks.push({ name, ok: false, message: "could not be read" });
  for (const array of inputs.arrays) {
    const isFine = WORKING_ARRAY_STATES.has(array.state);
    const advice = array.awaitsStart === undefined ? "" : `; ${formatArrayStartHint(array.name, array.awaitsStart)}`;
    const message = `${array.state}, ${formatRaidMemberCount(array)}${advice}`;
    checks.push({ name: `array ${array.name}`, ok: isFine, ...(isFine ? {} : { message }) });
  }
  if (inputs.encryption !== undefined) {
    const message = describeEncryptionProblems(inputs.encryption).join("; ");
    checks.push({ name: "encryption", ok: message === "", ...(message !== "" && { message }) });
  }
  if (!isServing) return checks;
  if (inputs.gone.length > 0 && inputs.outage?.isCertain !== true) {
    const message = `this node was bootstrapped with ${inputs.gone.join(", ")}, which is no longer assigned to it, so k0s cannot start; restore the address (a static address or a DHCP reservation), or ${MOVE_NODE_HINT}`;
    checks.push({ name: "address", ok: false, message });
  }
  if (inputs.lost !== undefined) checks.push({ name: "cluster", ok: false, message: inputs.lost });
  if (inputs.ended.length > 0) checks.push({ name: "certificates", ok: false, message: inputs.ended.join("; ") });
  for (const { name, message } of inputs.healthProblems) checks.push({ name, ok: false, message });
  for (const { name, state } of inputs.volumes) {
    const isOpen = state === "open";
    const message =
      state === "locked"
        ? `locked; unlock it with \`cctl luks unlock NODE ${name}\``
        : "the underlying device is missing";
    checks.push({ name: `volume ${name}`, ok: isOpen, ...(isOpen ? {} : { message }) });
  }
  for (const { path, mounted } of inputs.mounts) {
    checks.push({ name: `mount ${path}`, ok: mounted, ...(mounted ? {} : { message: "not mounted" }) });
  }
  for (const { name, up } of inputs.overlay) {
    checks.push({ name: `overlay ${name}`, ok: up, ...(up ? {} : { message: "down" }) });
  }
  if (inputs.firewall !== undefined) {
    const problem = inputs.firewall.state === "unknown" ? "could not be read" : describeFirewallDrift(inputs.firewall);
    checks.push({ name: "firewall", ok: problem === undefined, ...(problem && { message: problem }) });
  }
  for (const { name, problem } of inputs.addons) {
    checks.push({ name: `add-on ${name}`, ok: problem === undefined, ...(problem && { message: problem }) });
  }
  if (inputs.ha?.state !== undefined) {
    const problem = describeVipProblem(inputs.ha);
    checks.push({ name: "virtual address", ok: problem === undefined, ...(problem && { message: problem }) });
  }
  return checks;
}

function describeVipProblem({ vip, holder, others = [], state }: NonNullable<NodeAnswer["ha"]>): string | undefined {
  if (state === "unheld") return `no controller responds on ${vip}`;
  if (state !== "contested") return undefined;
  return `${vip} is held by more than one machine: ${[...(holder === true ? ["this node"] : []), ...others].join(" and ")}`;
}

export function overallHealthVerdict(checks: readonly Check[]): NodeAnswer["health"]["verdict"] {
  const failed = checks.filter(({ ok }) => !ok);
  if (failed.length === 0) return "healthy";
  const isCritical = failed.some(
    ({ name, message }) =>
      ["k0s", "state", "board", ETCD_QUORUM_CHECK_NAME, CLUSTER_SPLIT_CHECK_NAME].includes(name) ||
      name === DATASTORE_ALARM_CHECK_NAME ||
      FAILED_ARRAY_STATES.has(message?.split(",")[0] ?? ""),
  );
  return isCritical ? "unhealthy" : "degraded";
}

/** Returns a message for each failed check. */
export const describeFailedChecks = (checks: readonly Check[]): readonly string[] =>
  checks.flatMap(({ name, ok, message }) => (ok ? [] : [message === undefined ? name : `${name}: ${message}`]));
