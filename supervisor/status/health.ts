/** What the node's parts say of its health: a check for each of them, and the verdict over all. Pure. */
import type { NodeAnswer } from "../../api/wire.ts";
import { startAdvice } from "../../raid/start.ts";
import { describeHold, type OtherBoard, WAYS_ON } from "../node/board-hold.ts";
import type { BootstrapStatus } from "../node/bootstrap-status.ts";
import { countMembers } from "../../raid/report.ts";
import { QUORUM_CHECK } from "./etcd-health.ts";
import type { Trouble } from "../node/trouble.ts";

type Check = NodeAnswer["health"]["checks"][number];

export interface Judged {
  readonly problems: readonly string[];
  readonly otherBoard?: OtherBoard | undefined;
  readonly isInService: boolean;
  readonly bootstrap: BootstrapStatus["state"];
  readonly kubernetes: NodeAnswer["kubernetes"];
  /** What could not be read in time: nothing good is said of it. */
  readonly unread: readonly string[];
  readonly arrays: NodeAnswer["storage"]["arrays"];
  readonly mounts: NodeAnswer["storage"]["mounts"];
  readonly volumes: NonNullable<NodeAnswer["storage"]["volumes"]>;
  readonly overlay: NodeAnswer["overlay"];
  readonly ha: NodeAnswer["ha"];
  readonly addons: NonNullable<NodeAnswer["addons"]>;
  /** Addresses that the node was bootstrapped with and does not have. */
  readonly gone: readonly string[];
  /** That the cluster does not know this node any more, since when, and the way back. */
  readonly lost: string | undefined;
  /** Certificates that have ended, in sentences. */
  readonly ended: readonly string[];
  /** What watches of the cluster tell. */
  readonly troubles: readonly Trouble[];
}

/** Arrays that work without all of their members, or are busy getting there. */
const WORKING = new Set(["healthy", "checking", "resyncing", "reshaping"]);
const LOST = new Set(["failed", "inactive", "missing"]);

export function judgeHealth(found: Judged): readonly Check[] {
  const checks: Check[] = [
    {
      name: "state",
      ok: found.problems.length === 0,
      ...(found.problems.length === 0 ? {} : { message: found.problems.join("; ") }),
    },
  ];
  if (found.otherBoard !== undefined) {
    checks.push({ name: "board", ok: false, message: `${describeHold(found.otherBoard)}; ${WAYS_ON}` });
  }
  // The cures for a node in service would mislead while it is held back: a clone must not get the original's address.
  const isServing = found.isInService && found.otherBoard === undefined;
  if (found.bootstrap === "failed" && !found.isInService) {
    checks.push({ name: "bootstrap", ok: false, message: "failed; `cctl events` says why, `cctl retry` goes on" });
  }
  if (isServing) {
    const { kubernetes } = found;
    const isActive = kubernetes?.active === true;
    const waits = [...found.gone, ...found.overlay.filter(({ up }) => !up).map(({ name }) => `overlay ${name}`)];
    const ended = kubernetes?.ended === undefined ? "" : `: it ended and is started again (${kubernetes.ended})`;
    const held = kubernetes?.held === undefined ? undefined : `: it is held back: ${kubernetes.held}`;
    const why = held ?? (waits.length === 0 ? ended : `: it is not started without ${waits.join(" and ")}`);
    checks.push({
      name: "k0s",
      ok: isActive,
      ...(isActive
        ? {}
        : { message: kubernetes === undefined ? "could not be asked" : `${kubernetes.service} is not active${why}` }),
    });
    const said = kubernetes?.nodeMessage;
    if (kubernetes?.nodeReady !== true && said !== undefined) {
      const what = kubernetes?.nodeReady === false ? "not ready" : "whether it is ready is not known";
      const isStarting = kubernetes?.nodeStarting === true;
      checks.push({
        name: "node",
        ok: false,
        message: `${isStarting ? "starting for the first time" : what}: ${said}`,
      });
    }
  }
  for (const name of found.unread) checks.push({ name, ok: false, message: "could not be read" });
  for (const array of found.arrays) {
    const isFine = WORKING.has(array.state);
    const advice = array.awaitsStart === undefined ? "" : `; ${startAdvice(array.name, array.awaitsStart)}`;
    const message = `${array.state}, ${countMembers(array)}${advice}`;
    checks.push({ name: `array ${array.name}`, ok: isFine, ...(isFine ? {} : { message }) });
  }
  if (!isServing) return checks;
  if (found.gone.length > 0) {
    const message = `this node entered service with ${found.gone.join(", ")} and does not have it: k0s is not started without; give it back to the machine (a fixed address, or a reservation), or move the node (cctl cluster move)`;
    checks.push({ name: "address", ok: false, message });
  }
  if (found.lost !== undefined) checks.push({ name: "cluster", ok: false, message: found.lost });
  if (found.ended.length > 0) checks.push({ name: "certificates", ok: false, message: found.ended.join("; ") });
  for (const { name, message } of found.troubles) checks.push({ name, ok: false, message });
  for (const { name, state } of found.volumes) {
    const isOpen = state === "open";
    const message =
      state === "locked"
        ? `locked; \`cctl luks unlock NODE ${name}\` opens it`
        : "the device that it lies on is missing";
    checks.push({ name: `volume ${name}`, ok: isOpen, ...(isOpen ? {} : { message }) });
  }
  for (const { path, mounted } of found.mounts) {
    checks.push({ name: `mount ${path}`, ok: mounted, ...(mounted ? {} : { message: "not mounted" }) });
  }
  for (const { name, up } of found.overlay) {
    checks.push({ name: `overlay ${name}`, ok: up, ...(up ? {} : { message: "down" }) });
  }
  for (const { name, problem } of found.addons) {
    checks.push({ name: `add-on ${name}`, ok: problem === undefined, ...(problem && { message: problem }) });
  }
  if (found.ha?.state !== undefined) {
    const problem = problemOf(found.ha);
    checks.push({ name: "virtual address", ok: problem === undefined, ...(problem && { message: problem }) });
  }
  return checks;
}

function problemOf({ vip, holder, others = [], state }: NonNullable<NodeAnswer["ha"]>): string | undefined {
  if (state === "unheld") return `nobody answers for ${vip}`;
  if (state !== "contested") return undefined;
  return `${vip} has more than one holder: ${[...(holder === true ? ["this node"] : []), ...others].join(" and ")}`;
}

export function verdictOf(checks: readonly Check[]): NodeAnswer["health"]["verdict"] {
  const failed = checks.filter(({ ok }) => !ok);
  if (failed.length === 0) return "healthy";
  const isLost = failed.some(
    ({ name, message }) =>
      ["k0s", "state", "board", QUORUM_CHECK].includes(name) || LOST.has(message?.split(",")[0] ?? ""),
  );
  return isLost ? "unhealthy" : "degraded";
}

/** In words. */
export const failedIn = (checks: readonly Check[]): readonly string[] =>
  checks.flatMap(({ name, ok, message }) => (ok ? [] : [message === undefined ? name : `${name}: ${message}`]));

/** A time server may take back a few seconds of what it gave. */
const STEP_MS = 60_000;

/** A clock that fell back: certificates made since then are not valid yet, and k0s does not start with them. */
export function clockTrouble(nowMs: number, confirmedMs: number): readonly Trouble[] {
  if (nowMs + STEP_MS >= confirmedMs) return [];
  const [now, later] = [nowMs, confirmedMs].map((ms) => new Date(ms).toISOString());
  const message = `it says ${now}, but it is after ${later}: a time server, \`cctl time set\` or the key s of the console sets it`;
  return [{ name: "clock", message }];
}
