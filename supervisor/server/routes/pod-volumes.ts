/** Lets a client release the volumes on every node before it powers off the nodes that serve them. */
import { POD_VOLUMES_ROUTE, type PodVolumesAnswer, RELEASE_POD_VOLUMES_ROUTE } from "../../../api/volumes.ts";
import { listVolumeMounts, readMountTable } from "../../../k0s/pods/mounts.ts";
import { formatErrorOnOneLine } from "../../../lib/core/app-error.ts";
import { formatOperationBusyMessage } from "../../../state/model.ts";
import { jsonResponse, problem } from "../problem.ts";
import type { Route } from "../route.ts";

const RELEASE_UNIT = "corium-release-volumes.service";
const RELEASE_BY_UNIT_STATE: Readonly<Record<string, PodVolumesAnswer["release"]>> = {
  active: "succeeded",
  failed: "failed",
};

export const POD_VOLUME_ROUTES: readonly Route[] = [
  {
    id: "getPodVolumes",
    method: "GET",
    path: POD_VOLUMES_ROUTE,
    role: "readonly",
    summary: "Report whether pods have volumes mounted, and whether those were released",
    async run({ services: { host } }) {
      const [table, unit] = await Promise.all([readMountTable(host.files), host.systemd.status(RELEASE_UNIT)]);
      if (!table.ok) return problem(500, formatErrorOnOneLine(table.error));
      if (!unit.ok) return problem(500, formatErrorOnOneLine(unit.error));
      const release = RELEASE_BY_UNIT_STATE[unit.value.activeState] ?? "pending";
      return jsonResponse(200, { mounted: listVolumeMounts(table.value).length > 0, release });
    },
  },
  {
    id: "releasePodVolumes",
    method: "POST",
    path: RELEASE_POD_VOLUMES_ROUTE,
    role: "admin",
    summary: "Stop k0s and the pods that use volumes, then unmount the volumes; a reboot undoes this",
    async run({ services: { host, state } }) {
      const running = state.operations.running();
      if (running !== undefined)
        return problem(409, formatOperationBusyMessage(running), { reason: "busy", operation: running.id });
      // Otherwise the unit would report an earlier failure until k0s has stopped.
      await host.systemd.resetFailed(RELEASE_UNIT);
      const started = await host.systemd.start(RELEASE_UNIT, { noBlock: true });
      if (!started.ok) return problem(500, formatErrorOnOneLine(started.error));
      const message = "stopping k0s and releasing the pods' volumes on request; reboot the node to resume";
      state.events.add({ atMs: host.clock.nowMs(), kind: "shutdown", severity: "info", message });
      return jsonResponse(202, {});
    },
  },
];
