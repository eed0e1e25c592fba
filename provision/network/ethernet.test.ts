import { expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { ETHERNET_SETTINGS_FILE, renderEthernetSettings } from "../../render/ethernet.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { applyEthernetSettings, parseEnabledFlags } from "./ethernet.ts";

const parse = (links: string) => parseDocument(`role: single\nlinks: ${links}\n`, { nowMs: 0 });

test("a bond or a bridge stands for its physical members, and a VLAN has none", () => {
  const { document } = parse(`
  - { name: bond0, bond: { members: [eno1, eno2] }, disableEEE: true }
  - { name: br0, bridge: { members: [bond0, eno3] }, dhcp4: true, disableOffloads: [tso] }`);
  expect(document && renderEthernetSettings(document)[0]?.content).toEndWith(
    "\neno1 eee off\neno2 eee off\neno3 tso off\n",
  );
  const { findings } = parse(
    "[{ match: eno1, dhcp4: true }, { name: v7, vlan: { link: eno1, id: 7 }, disableEEE: true }]",
  );
  expect(findings).toMatchObject([{ severity: "error", message: "this link has no physical interface of its own" }]);
});

test("an offload for FCoE that cannot be turned off does not count as on", () => {
  const output = "tx-checksumming: on\n\ttx-checksum-fcoe-crc: on [fixed]\n\ttx-checksum-sctp: on [fixed]\n";
  expect(parseEnabledFlags(output, "tx")).toEqual(["tx-checksum-sctp"]);
});

test("turns EEE off once and back on, and reports an offload that the driver keeps on", async () => {
  let isEeeOn = true;
  const host = fakeHost({
    files: { [ETHERNET_SETTINGS_FILE]: "eno1 eee off\neno1 rxvlan off\nabsent0 tso off\n" },
    programs: {
      ip: ({ argv }) => (argv.includes("addr") ? '[{"ifname": "eno1"}]' : "[]"),
      ethtool({ argv: [, action, , , value] }) {
        if (action === "--set-eee") isEeeOn = value === "on";
        if (action === "--features") return { exitCode: 1, stderr: "Could not change any device features\n" };
        if (action === "--show-features") return "Features for eno1:\nrx-vlan-offload: on [fixed]\n";
        return `EEE settings for eno1:\n\tEEE status: ${isEeeOn ? "enabled - active" : "disabled"}\n`;
      },
    },
  });
  const refused = expect.stringContaining("failed to turn rxvlan off on eno1: Could not change any device features");
  for (const _ of [1, 2]) expect(await applyEthernetSettings(host)).toMatchObject({ value: [{ message: refused }] });
  expect(isEeeOn).toBe(false);
  await host.files.remove(ETHERNET_SETTINGS_FILE);
  expect(await applyEthernetSettings(host)).toEqual({ ok: true, value: [] });
  expect(host.calls.filter((call) => call.includes("--set-eee"))).toEqual([
    "exec ethtool --set-eee eno1 eee off",
    "exec ethtool --set-eee eno1 eee on",
  ]);
});
