/**
 * Creates the handover ports for a controller that joins after the cluster's handover. It must keep the stack away from
 * k0s, which would apply it as soon as this controller became the leader.
 */
import { ok } from "../../lib/core/result.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { NodeStepDependencies } from "../../provision/first-boot/steps.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { readStackDirectoryMoveState } from "./inspect.ts";
import { handedOverStackDirectory, manifestStackDirectory } from "./model.ts";

export function createJoinCniHandoverDependencies(
  host: Host,
  { handover }: Pick<NodeStateStore, "handover">,
): NodeStepDependencies["handover"] {
  return {
    record(stack) {
      const atMs = host.clock.nowMs();
      handover.finish({ stack, keptAt: handedOverStackDirectory(stack), atMs });
      const message = `the cluster handed stack ${stack} over to GitOps before this controller joined`;
      handover.set({ status: "True", reason: "HandedOver", message, atMs });
    },
    async setStackAside() {
      const stack = handover.done()?.stack;
      if (stack === undefined) return ok(undefined);
      const [from, to] = [manifestStackDirectory(stack), handedOverStackDirectory(stack)];
      const location = await readStackDirectoryMoveState(host, from, to);
      if (!location.ok) return location;
      if (location.value === "out" || location.value === "neither") return ok(undefined);
      // An earlier attempt at this first boot may have moved its own copy there.
      const cleared = await host.files.remove(to, { recursive: true });
      return cleared.ok ? host.files.rename(from, to) : cleared;
    },
    isSetAside(path) {
      const stack = handover.done()?.stack;
      return stack !== undefined && path.startsWith(`${manifestStackDirectory(stack)}/`);
    },
  };
}
