import type { Document } from "../config/document.ts";
import { k0sUnitNameOf } from "./argv.ts";
import { listControllerAddresses } from "./addresses.ts";
import { K0S_READY_STEP_ID, type K0sStep } from "./model.ts";
import { K0S_JOIN_TOKEN_PATH, SYSTEMD_UNIT_DIRECTORY } from "./paths.ts";
import type { RenderedK0sConfig } from "./render.ts";

/** Plans the steps that install and start the k0s service. A node without a role has none. */
export function planK0sSteps(document: Document, rendered: RenderedK0sConfig): readonly K0sStep[] {
  if (rendered.installArgv === null) return [];
  const unit = k0sUnitNameOf(document);
  const steps: K0sStep[] = [];
  const token = rendered.files.find((file) => file.path === K0S_JOIN_TOKEN_PATH);
  if (token !== undefined) {
    steps.push({ kind: "k0s:token", id: "k0s:token", title: "store the join token", file: token, unit });
  }
  const files = rendered.files.filter((file) => file.path.startsWith(`${SYSTEMD_UNIT_DIRECTORY}/`));
  const argv = rendered.installArgv;
  const isJoining = token !== undefined;
  steps.push(
    { kind: "k0s:install", id: "k0s:install", title: `install the ${unit} service`, unit, argv, files },
    { kind: "k0s:start", id: "k0s:start", title: `start ${unit}`, unit, isJoining },
  );
  const ready = {
    kind: "k0s:ready",
    id: K0S_READY_STEP_ID,
    title: "wait until k0s responds",
    unit,
    isJoining,
  } as const;
  if (!isJoining || unit !== "k0scontroller") return [...steps, ready];
  // The next node can join as soon as this controller is a member, long before its API server and kubelet are up.
  const joining = { ...ready, otherControllers: listControllerAddresses(document) };
  steps.push(
    { ...joining, title: "wait until this controller has joined the cluster", isMembershipEnough: true },
    { ...joining, id: "k0s:status" },
  );
  return steps;
}
