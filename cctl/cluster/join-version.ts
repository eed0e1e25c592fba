/** Checks a new machine's k0s against the controllers' before anything is written. The machine checks again when it joins. */
import type { NodeAnswer } from "../../api/wire.ts";
import {
  type K0sChange,
  checkControllerK0sChange,
  countMinorSteps,
  formatK0sMinor,
  sortByK0sMinor,
} from "../../lib/bundle/k0s-change.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { JoinRole } from "./join-tokens.ts";

/** Kubernetes supports a kubelet that is this many minor versions older than the API server. */
const MAX_KUBELET_MINORS_BEHIND = 3;

export const KUBERNETES_UPGRADE_NOTE =
  "this starts an upgrade of Kubernetes that only a restore can undo; afterward, upgrade the other nodes with `cctl upgrade`";

interface ClusterNode {
  readonly label: string;
  readonly status: NodeAnswer;
}

export interface JoinVersionInput {
  readonly role: JoinRole;
  readonly status: NodeAnswer;
  /** The controllers in service, and those that join before this machine. */
  readonly controllers: readonly ClusterNode[];
  readonly hasConsent: boolean;
  readonly consentHint: string;
}

export const findK0sVersion = ({ kubernetes, setup }: NodeAnswer): string | undefined =>
  setup?.k0sVersion ?? kubernetes?.version;

/** This is no refusal, because a rollback of the workers is also the last step of the way back from an upgrade. */
export function warnOfNewerWorker({ label, status }: ClusterNode, controller: NodeAnswer): readonly string[] {
  const [from, to] = [findK0sVersion(controller), status.upgrade?.running.k0sVersion ?? findK0sVersion(status)];
  if (from === undefined || to === undefined || countMinorSteps({ from, to }) <= 0) return [];
  return [
    `${label} has k0s ${to}, and Kubernetes does not support a worker that is newer than its controllers (${from}); afterward, upgrade the controllers again, or run: cctl rollback ${label} --ignore-cluster`,
  ];
}

/** Returns how the machine's k0s differs from the newest of the controllers. */
export function checkJoinVersion(input: JoinVersionInput): Result<K0sChange | undefined, AppError> {
  const { role, status, controllers } = input;
  const to = findK0sVersion(status);
  const versions = sortByK0sMinor(controllers.flatMap((one) => findK0sVersion(one.status) ?? []));
  const [oldest, from] = [versions[0], versions.at(-1)];
  if (to === undefined) {
    return fail("join-version", "cannot compare k0s versions, because this machine did not report its own", {
      hint: "run `cctl status` on it to find the cause, then run this command again",
    });
  }
  const silent = controllers.find((one) => one.status.bootstrapped && findK0sVersion(one.status) === undefined);
  if (silent !== undefined) {
    return fail("join-version", `cannot compare k0s versions, because ${silent.label} did not report its own`, {
      hint: "run `cctl status` on that controller to find the cause, then run this command again",
    });
  }
  if (oldest === undefined || from === undefined) return ok(undefined);
  const allowed =
    role === "worker" ? checkWorkerVersion(to, oldest, from) : checkControllerK0sChange(versions, to, input);
  return allowed.ok ? ok(from === to ? undefined : { from, to }) : allowed;
}

function checkWorkerVersion(version: string, oldest: string, newest: string): Result<void, AppError> {
  const hint = `boot this machine from a release with k0s ${formatK0sMinor(oldest)}`;
  if (countMinorSteps({ from: oldest, to: version }) > 0) {
    return fail("worker-newer", `this worker has k0s ${version}, which is newer than a controller's ${oldest}`, {
      hint: `${hint}, or upgrade the controllers first`,
    });
  }
  if (countMinorSteps({ from: version, to: newest }) <= MAX_KUBELET_MINORS_BEHIND) return ok(undefined);
  const message = `this worker has k0s ${version}, more than ${MAX_KUBELET_MINORS_BEHIND} minor versions behind a controller's ${newest}`;
  return fail("k0s-older", message, { hint });
}
