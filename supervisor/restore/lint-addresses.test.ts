import { expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { createMachine, SINGLE } from "../../test/support/restore-machine.ts";
import { createDecryptedBackup, uploadAndRestoreBackup } from "../../test/support/restoring.ts";
import { lintPinnedAddresses, type RestoreAddressInput } from "./lint-addresses.ts";

const OLD = "198.51.100.11";

function lint(spec: string, input: Partial<RestoreAddressInput> = {}, more = ""): readonly string[] {
  const { document } = parseDocument(`role: controller\n${more}k0s: {patch: {spec: ${spec}}}\n`, { nowMs: 0 });
  if (document === undefined) throw new Error("the test's document is invalid");
  const addresses = [{ family: 4, address: "192.0.2.20", prefix: 24, scope: "global", isDynamic: true }] as const;
  const link = { name: "eno1", mac: "", mtu: 1500, isUp: true, hasCarrier: true, isLoopback: false, addresses };
  return lintPinnedAddresses({
    document,
    network: { links: [link], routes: [] },
    manifest: { addresses: {}, controllers: [{ name: "n1", address: OLD, isSelf: true }] },
    isInService: false,
    ...input,
  }).map(({ severity, path }) => `${severity} ${path.replace("k0s.patch.spec.", "")}`);
}

test.each([
  ["storage.etcd.peerAddress", "{storage: {etcd: {peerAddress: IP}}}"],
  ["api.address", "{api: {address: IP}}"],
  ["api.externalAddress", "{api: {externalAddress: 'IP:6443'}}"],
  ["konnectivity.externalAddress", "{konnectivity: {externalAddress: IP}}"],
  ["api.extraArgs.advertise-address", "{api: {extraArgs: {advertise-address: IP}}}"],
  ["scheduler.rawArgs[0]", "{scheduler: {rawArgs: [--bind-address=IP]}}"],
  ["controllerManager.rawArgs[1]", "{controllerManager: {rawArgs: [--v=2, --bind-address, IP]}}"],
  [
    "storage.etcd.extraArgs.listen-metrics-urls",
    "{storage: {etcd: {extraArgs: {listen-metrics-urls: 'http://[::1]:2381,http://IP:2381'}}}}",
  ],
  ["network.kubeProxy.metricsBindAddress", "{network: {kubeProxy: {metricsBindAddress: 'IP:10249'}}}"],
  [
    "network.controlPlaneLoadBalancing.keepalived.vrrpInstances[0].unicastSourceIP",
    "{network: {controlPlaneLoadBalancing: {keepalived: {vrrpInstances: [{unicastSourceIP: IP}]}}}}",
  ],
])("%s is refused with the old machine's address only", (path, spec) => {
  const pinning = (address: string): string => spec.replace(/\bIP\b/, address);
  expect(lint(pinning(OLD))).toEqual([`error ${path}`]);
  for (const address of ["192.0.2.20", "127.0.0.1", "0.0.0.0"]) expect(lint(pinning(address))).toEqual([]);
  expect(lint(pinning(OLD), {}, `links: [{match: eno1, addresses: [${OLD}/24]}]\n`)).toEqual([]);
});

test("an address that NAT or a load balancer may forward is not refused", () => {
  expect(lint("{api: {address: 203.0.113.5, externalAddress: 203.0.113.6}}")).toEqual(["warning api.address"]);
  expect(lint(`{api: {externalAddress: ${OLD}}}`, { isInService: true })).toEqual(["warning api.externalAddress"]);
});

test("a foreign API address is refused if k0s binds to it, or if the backup records no address", () => {
  expect(lint("{api: {address: '2001:db8::5', onlyBindToAddress: true}}")).toEqual(["error api.address"]);
  const manifest = { addresses: {}, controllers: [] };
  expect(lint("{api: {address: 203.0.113.5}}", { manifest })).toEqual(["error api.address"]);
});

test.each(["in service", "before its first boot"])(
  "a node %s refuses the restore and changes nothing",
  async (when) => {
    const document = `${SINGLE}k0s: {patch: {spec: {api: {address: ${OLD}}}}}\n`;
    const { api, snapshot } = await createMachine(when === "in service" ? document : undefined);
    const before = snapshot();
    const backup = await createDecryptedBackup({ addresses: { apiAddress: OLD } }, { document });
    expect((await uploadAndRestoreBackup(api, backup)).json).toEqual({
      reason: "restore-unfit",
      error: expect.stringContaining("k0s.patch.spec.api.address"),
    });
    expect(snapshot()).toBe(before);
  },
);
