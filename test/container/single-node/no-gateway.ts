/** Test cases: Services stay reachable from a node that has no default route. */
import { expect, test } from "bun:test";
import { CONTAINER_LAB_GATEWAY_ADDRESS } from "../../../sandbox/container/network.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { testNeeding } from "../../runner/needs.ts";
import { eventually } from "../harness/eventually.ts";
import { NEEDS_REAL_PODS } from "../harness/workload.ts";

const API_SERVICE_ADDRESS = "10.96.0.1";

async function withoutDefaultRoute<T>(node: ContainerNode, run: () => Promise<T>): Promise<T> {
  const route = await node.shell.must("ip route show default && ip route delete default");
  try {
    return await run();
  } finally {
    await node.shell.must(`ip route replace ${route}`);
  }
}

export function registerNoGatewayCases(node: ContainerNode): void {
  test("the route for Services applies only without a default route, and only to Services", async () => {
    const lookUp = `ip route get ${API_SERVICE_ADDRESS}`;
    expect(await node.shell.must(lookUp)).toContain(`via ${CONTAINER_LAB_GATEWAY_ADDRESS} `);
    await withoutDefaultRoute(node, async () => {
      expect(await node.shell.must(lookUp)).toContain(`src ${node.address} `);
      expect(await node.shell.must("! ip route get 192.0.2.1 2>&1")).toContain("Network is unreachable");
    });
  });

  testNeeding([NEEDS_REAL_PODS], "the node reaches the API server's Service without a default route", async () => {
    const request = ["--server", `https://${API_SERVICE_ADDRESS}`, "--request-timeout=5s", "get", "--raw", "/readyz"];
    const query = (): Promise<string> => eventually("the Service to respond", () => node.kubectl(request));
    expect(await withoutDefaultRoute(node, query)).toBe("ok");
  });
}
