import { expect, test } from "bun:test";
import { fakeHost } from "../test/support/fake-host.ts";
import { netdevPath, privateKeyPath } from "./render.ts";
import { peersNotice } from "./sync-peers.ts";

const [OLD, NEW, PEER] = ["A", "B", "C"].map((letter) => `${letter.repeat(42)}A=`);

test("an old key came back when the name of a peer resolved at last", async () => {
  const dump = `wg0\t${OLD}\t${OLD}\t51820\toff\nwg0\t${PEER}\t(none)\t(none)\t10.9.0.2/32\t0\t0\t0\toff\n`;
  const netdev = `[WireGuardPeer]\nPublicKey=${PEER}\nAllowedIPs=10.9.0.2/32\nEndpoint=hub.example.net:51820\n`;
  const host = fakeHost({
    files: { [netdevPath("wg0")]: netdev },
    programs: { wg: () => dump, ip: () => "", touch: () => "", systemctl: () => "" },
  });
  const key = { path: privateKeyPath("wg0"), old: OLD, next: NEW };
  expect(await peersNotice.after([key], { host, reason: "apply", warn: () => undefined })).toMatchObject({ ok: true });
  expect(host.calls.slice(-2)).toEqual([
    `exec touch ${netdevPath("wg0")}`,
    "exec systemctl reload systemd-networkd.service",
  ]);
});
