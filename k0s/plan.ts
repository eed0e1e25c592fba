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
  const isJoiningController = isJoining && unit === "k0scontroller";
  const peers = isJoiningController ? { otherControllers: listControllerAddresses(document) } : {};
  steps.push(
    { kind: "k0s:install", id: "k0s:install", title: `install the ${unit} service`, unit, argv, files },
    { kind: "k0s:start", id: "k0s:start", title: `start ${unit}`, unit, isJoining },
    { kind: "k0s:ready", id: K0S_READY_STEP_ID, title: "wait until k0s responds", unit, isJoining, ...peers },
  );
  // `k0s status` blocks until the kubelet has its certificate. The next node can join without waiting for that.
  if (isJoiningController)
    steps.push({ kind: "k0s:ready", id: "k0s:status", title: "wait until k0s reports its status", unit, isJoining });
  return steps;
}
