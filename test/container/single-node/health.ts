/** Tests the plain `/v1/health`, which reports what the daemon's watches have last seen. */
import { expect, test } from "bun:test";
import type { HealthAnswer } from "../../../api/wire.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { eventually } from "../harness/eventually.ts";

export function registerPlainHealthCase(node: ContainerNode): void {
  const waitForStatus = (status: HealthAnswer["status"]): Promise<boolean> =>
    eventually(`/v1/health to say ${status}`, async () => {
      const unix = `/proc/${node.initPid()}/root/run/corium/api.sock`;
      const response = await fetch("http://localhost/v1/health", { unix });
      expect([response.status, await response.json()]).toMatchObject([200, { status }]);
      return true;
    });

  test("/v1/health says degraded while k0s is stopped, and still returns 200", async () => {
    await waitForStatus("ok");
    await node.shell.must("systemctl stop k0scontroller");
    await waitForStatus("degraded");
    await node.shell.must("systemctl start k0scontroller");
    await waitForStatus("ok");
    await eventually("the Kubernetes API to respond", () => node.kubectl(["get", "namespace", "default"]));
  });
}
