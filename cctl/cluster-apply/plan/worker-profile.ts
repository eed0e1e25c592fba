/** Plans the restarts of k0s that make the kubelets load the cluster's worker profile. */
import { changesWorkerProfile } from "../../../k0s/worker-profile/model.ts";
import { formatLabels, runsControlPlane } from "../../engine/model.ts";
import type { ClusterSnapshot, PlannedMachine, WorkerProfilePhase } from "../model.ts";
import { listStayingControllers } from "./lint.ts";

const hasOutdatedKubelet = ({ status }: Pick<PlannedMachine, "status">): boolean =>
  (status.workerProfile?.notLoaded.length ?? 0) > 0;

export function loadWorkerProfile(snapshot: ClusterSnapshot): WorkerProfilePhase {
  const isChanging = listStayingControllers(snapshot).some(
    ({ current, document }) => current !== undefined && changesWorkerProfile(current.document, document),
  );
  const kubelets = snapshot.machines.filter(
    ({ status, action }) => status.bootstrapped && status.role !== "controller" && action !== "replace",
  );
  const nodes = isChanging ? kubelets : kubelets.filter(hasOutdatedKubelet);
  const order = nodes.length === 1 ? "" : ", one at a time,";
  return {
    kind: "load-profile",
    nodes,
    kubelets,
    isChanging,
    steps: [`restart k0s on ${formatLabels(nodes)}${order} to load the worker profile; pods keep running`],
    stops: nodes.filter(runsControlPlane),
  };
}
