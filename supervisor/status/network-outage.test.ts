import { expect, test } from "bun:test";
import type { RecordedNodeIps } from "../../lib/core/addresses.ts";
import { ok } from "../../lib/core/result.ts";
import { listGlobalAddresses, type NetworkLink } from "../../provision/machine/facts.ts";
import { createInMemoryState } from "../../state/open.ts";
import {
  createStatusTestHost,
  createTestStatusService,
  emptyStatusCollectors,
  markBootstrapped,
} from "../../test/support/status-fixture.ts";
import { checkNoPendingChange } from "../certificates/guards.ts";
import { createNetworkOutageReader } from "../node/network-outage.ts";

const port = (name: string, hasCarrier: boolean, address?: string): NetworkLink => ({
  name,
  mac: "",
  mtu: 1500,
  isUp: true,
  hasCarrier,
  isLoopback: false,
  addresses: address === undefined ? [] : [{ family: 4, address, prefix: 24, scope: "global", isDynamic: true }],
});
const RECORDED = { nodeIp: "192.0.2.2" };

function createNode(addresses: RecordedNodeIps, { isBooting = false, text = "role: single\n" } = {}) {
  const state = createInMemoryState();
  state.baseline.set({ ...markBootstrapped(state, text), addresses });
  const host = createStatusTestHost({ files: { "/etc/corium/config.yaml": text } });
  const status: typeof host.systemd.status = async (unit) => {
    const found = await host.systemd.status(unit);
    const isQueued = found.ok && isBooting && unit.startsWith("k0s");
    return isQueued ? ok({ ...found.value, activeState: "inactive", hasJob: true }) : found;
  };
  let links: readonly NetworkLink[] = [];
  const service = createTestStatusService(state, {
    host: { ...host, systemd: { ...host.systemd, status } },
    collectors: {
      ...emptyStatusCollectors,
      addresses: async () => links.flatMap((link) => listGlobalAddresses(link).map(({ address }) => address)),
      outage: createNetworkOutageReader(state, async () => links),
    },
  });
  return async (...now: readonly NetworkLink[]) => {
    links = now;
    const [node, config] = [await service.node(), await service.config()];
    const failed = node.health.checks.filter((check) => !check.ok);
    return {
      failed: Object.fromEntries(failed.map(({ name, message }) => [name, message])),
      reasons: config.reasons.filter(({ code }) => code === "address-changed" || code === "unit-changed"),
      canRestartK0s: checkNoPendingChange([], config.outage).ok,
    };
  };
}

test.each([{}, RECORDED])("with %j recorded, a boot reports what k0s waits for, and no drift", async (recorded) => {
  const look = createNode(recorded, { isBooting: true });
  const tunnel = { ...port("wg0", true, "10.9.0.2"), kind: "wireguard" };
  for (const [hasCarrier, network] of [
    [false, "waiting for a carrier on enp1s0"],
    [true, "waiting for a DHCP lease on enp1s0"],
  ] as const) {
    const { failed, reasons } = await look(port("enp1s0", hasCarrier), port("usb0", true, "169.254.1.2"), tunnel);
    expect(failed).toEqual({ network, k0s: `k0scontroller.service is not active: startup is blocked: ${network}` });
    expect(reasons).toEqual([]);
  }
});

test("a pulled cable is a missing carrier, also beside a second network, and is cleared at once", async () => {
  const look = createNode(RECORDED);
  const [other, unused] = [port("eno2", true, "198.51.100.2"), port("eno3", false)];
  const healthy = { failed: {}, reasons: [], canRestartK0s: true };
  expect(await look(port("eno1", true, "192.0.2.2"), other, unused)).toEqual(healthy);
  expect(await look(port("eno1", false), other, unused)).toEqual({
    failed: { network: "waiting for a carrier on eno1" },
    reasons: [],
    canRestartK0s: false,
  });
  expect(await look(port("eno1", true, "192.0.2.2"), other, unused)).toEqual(healthy);
});

test("a static address that stays on a link does not hide its missing carrier", async () => {
  const look = createNode(RECORDED, { text: "role: single\nlinks: [{match: eno1, addresses: [192.0.2.2/24]}]\n" });
  const { failed } = await look(port("eno1", false, "192.0.2.2"), port("eno2", false));
  expect(failed).toEqual({ network: "waiting for a carrier on eno1" });
});

test.each([
  ["the same subnet is a lost address", "192.0.2.77", ["address"]],
  ["another subnet may be a move or a pulled cable", "198.51.100.7", ["network", "address"]],
])("beside a port without a carrier, a lease from %s", async (_, lease, checks) => {
  const { failed, reasons } = await createNode(RECORDED)(port("eno1", true, lease), port("eno2", false));
  expect(Object.keys(failed)).toEqual(checks);
  expect(reasons).toMatchObject([{ code: "address-changed" }]);
});
