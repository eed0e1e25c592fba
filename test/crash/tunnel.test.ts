/** Cuts the power at every call of an apply that adds or removes a tunnel. */
import { afterEach, expect, test } from "bun:test";
import { recoverInterruptedApplies } from "../../apply/recover.ts";
import { overlayPrivateKeyPath } from "../../wireguard/render.ts";
import { cleanUpApplyTestNodes } from "../support/apply-test-node.ts";
import { createTunnelTestNode, formatSiteDocument, TUNNEL, TUNNEL_KEY } from "../support/tunnel-node.ts";
import { applyAndConfirm } from "./apply-and-confirm.ts";

afterEach(cleanUpApplyTestNodes);

test.each<[string, object, object]>([
  ["an addition", {}, { wireguard: [TUNNEL] }],
  ["a removal", { wireguard: [TUNNEL] }, {}],
])(
  "after a power loss during %s, the node has the whole tunnel or none of it",
  async (_, before, after) => {
    const outcomes = new Set<boolean>();
    for (let call = 1, hasCompleted = false; !hasCompleted; call += 1) {
      const node = createTunnelTestNode(before);
      const { fake, network } = node;
      fake.dieAt(call, "after");
      hasCompleted = await applyAndConfirm(node, { text: formatSiteDocument(after), mode: { kind: "tunnel" } });
      fake.boot();
      network.boot();
      await fake.systemd.start("systemd-networkd.service");
      expect(await recoverInterruptedApplies(node.reopen("next boot"))).toMatchObject({ ok: true });
      const hasTunnel = node.state().baseline.get()?.document.text.includes(TUNNEL.name) === true;
      outcomes.add(hasTunnel);
      const files = fake.paths("/etc/systemd").filter((path) => path.includes(TUNNEL.name));
      expect([call, network.devices.has(TUNNEL.name), files.length]).toEqual([call, hasTunnel, hasTunnel ? 5 : 0]);
      if (hasTunnel && "wireguard" in before) expect(fake.text(overlayPrivateKeyPath(TUNNEL.name))).toBe(TUNNEL_KEY);
    }
    expect(outcomes.size).toBe(2);
  },
  300_000,
);
