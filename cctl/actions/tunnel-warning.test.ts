import { expect, test } from "bun:test";
import { describeTunnelLoss } from "./tunnel-warning.ts";

const overlay = [{ name: "hub0", up: true, addresses: ["10.200.7.1/32"], peers: [] }];
const remote = { name: "shop", pin: { address: "10.200.7.1:7443" } };

test("a shutdown warns only a client that uses the tunnel", () => {
  expect(describeTunnelLoss("shutdown", remote, { overlay })).toContain("you reach shop through tunnel hub0");
  expect(
    describeTunnelLoss("shutdown", { ...remote, pin: { address: "192.0.2.5:7443" } }, { overlay }),
  ).toBeUndefined();
});

test("a reboot warns only if the TPM will not unlock the node", () => {
  const describe = (isBoundToTpm: boolean): string | undefined =>
    describeTunnelLoss("reboot", remote, {
      overlay,
      encryption: { unlockedBy: "console", isBoundToTpm, recoveryKey: "exposed", isSecureBoot: true },
    });
  expect(describe(false)).toContain("a locked node has no tunnel");
  expect(describe(true)).toBeUndefined();
});

test("a boot loader that may lock the node warns when it is installed, and at the next reboot", () => {
  const tpmBound = { hasSystem: true, volumes: [] };
  const waiting = { overlay, bootloader: { state: "waiting", tpmBound } } as const;
  expect(describeTunnelLoss("reboot", remote, waiting)).toBeUndefined();
  expect(describeTunnelLoss("bootloader-update", remote, waiting)).toContain("may leave it locked");
  expect(describeTunnelLoss("reboot", remote, { overlay, bootloader: { state: "updated", tpmBound } })).toContain(
    "may leave it locked",
  );
});
