import { expect, test } from "bun:test";
import { fakeHost } from "../test/support/fake-host.ts";
import { overlayNetdevPath, overlayPrivateKeyPath } from "./render.ts";
import { wireguardPeerChangeHooks } from "./sync-peers.ts";

const [OLD, NEW, PEER] = ["A", "B", "C"].map((letter) => `${letter.repeat(42)}A=`);

test("makes networkd reread the netdev after a key change while a peer's name is unresolved", async () => {
  const dump = `wg0\t${OLD}\t${OLD}\t51820\toff\nwg0\t${PEER}\t(none)\t(none)\t10.9.0.2/32\t0\t0\t0\toff\n`;
  const netdev = `[WireGuardPeer]\nPublicKey=${PEER}\nAllowedIPs=10.9.0.2/32\nEndpoint=hub.example.net:51820\n`;
  const host = fakeHost({
    files: { [overlayNetdevPath("wg0")]: netdev },
    programs: { wg: () => dump, ip: () => "", touch: () => "", systemctl: () => "" },
  });
  const key = { path: overlayPrivateKeyPath("wg0"), old: OLD, next: NEW };
  expect(await wireguardPeerChangeHooks.after([key], { host, reason: "apply", warn: () => undefined })).toMatchObject({
    ok: true,
  });
  expect(host.calls.slice(-2)).toEqual([
    `exec touch ${overlayNetdevPath("wg0")}`,
    "exec systemctl reload systemd-networkd.service",
  ]);
});

const warning = (seconds: number, overlay: string): string =>
  `[  ${seconds}.204518] n1 systemd-networkd[412]: ${overlay}: Failed to resolve host 'hub.example.net:51820', ignoring: Name or service not known\n`;

test.each([
  ["it is still trying to resolve a name", warning(400, "wg0") + warning(990, "wg0"), true],
  ["its journal can't be read", { exitCode: 1 }, true],
  ["the name resolved long ago", warning(400, "wg0"), false],
  ["it is resolving a name of another overlay", warning(990, "wg1"), false],
])(
  "after removing a peer, reloads networkd only if it could bring the peer back: %s",
  async (_, journal, isReloaded) => {
    const line = (key = ""): string => `wg0\t${key}\t(none)\t192.0.2.7:51820\t(none)\t0\t0\t0\toff\n`;
    const dump = `wg0\t${OLD}\t${OLD}\t51820\toff\n${line(PEER)}${line(NEW)}`;
    const next = `[WireGuardPeer]\nPublicKey=${PEER}\nEndpoint=hub.example.net:51820\n`;
    const host = fakeHost({
      files: { [overlayNetdevPath("wg0")]: next },
      programs: { wg: () => dump, ip: () => "", touch: () => "", systemctl: () => "", journalctl: () => journal },
    });
    await host.clock.sleep(1_000_000);
    const netdev = { path: overlayNetdevPath("wg0"), old: `${next}[WireGuardPeer]\nPublicKey=${NEW}\n`, next };
    await wireguardPeerChangeHooks.after([netdev], { host, reason: "apply", warn: () => undefined });
    expect(host.calls).toContain(`exec wg set wg0 peer ${NEW} remove`);
    expect(host.calls.includes("exec systemctl reload systemd-networkd.service")).toBe(isReloaded);
  },
);
