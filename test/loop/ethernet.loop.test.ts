// needs: ethtool
/** Tests turning offloads off and on again with the real ethtool, on a veth in a network namespace. */
import { afterAll, expect } from "bun:test";
import { spawnSync } from "node:child_process";
import { CONTAINER_NIC_NAME as NIC } from "../../lib/core/hardware.ts";
import type { Host } from "../../lib/core/ports.ts";
import { createRealHost } from "../../lib/host/real.ts";
import { applyEthernetSettings } from "../../provision/network/ethernet.ts";
import { ETHERNET_SETTINGS_FILE, renderEthernetSettings } from "../../render/ethernet.ts";
import { testNeeding } from "../runner/needs.ts";
import { parseDocument } from "../../config/load.ts";
import { fakeHost } from "../support/fake-host.ts";

const space = `coreth${process.pid % 100_000}`;
afterAll(() => void spawnSync("ip", ["netns", "del", space]));

testNeeding(["network namespaces", "ethtool"], "offloads go off, stay off and return to what they were", async () => {
  spawnSync("ip", ["netns", "add", space]);
  const fake = fakeHost();
  const real = createRealHost();
  const host: Host = {
    ...fake,
    exec: (request) => real.exec({ ...request, argv: ["ip", "netns", "exec", space, ...request.argv] }),
  };
  const run = async (command: string): Promise<string> => (await host.exec({ argv: command.split(" ") })).stdout;
  const apply = async (fields: string) => {
    const { document } = parseDocument(`links: [{ match: ${NIC}, dhcp4: true${fields} }]\nrole: single\n`, {
      nowMs: 0,
    });
    if (document === undefined) throw new Error("no document");
    fake.put(ETHERNET_SETTINGS_FILE, renderEthernetSettings(document)[0]?.content ?? "");
    const problems = await applyEthernetSettings(host);
    if (!problems.ok) throw new Error(problems.error.message);
    return problems.value.map(({ message }) => message);
  };
  await run(`ip link add name ${NIC} type veth peer name peer`);
  // Real drivers leave this part of TSO off.
  await run(`ethtool --features ${NIC} tx-tcp-mangleid-segmentation off`);
  const show = () => run(`ethtool --show-features ${NIC}`);
  const original = await show();
  expect(original).toContain("tcp-segmentation-offload: on");

  expect(await apply(", disableOffloads: [sg]")).toEqual([]);
  const all = ", disableOffloads: [tso, gso, gro, lro, rx, tx, sg, rxvlan, txvlan]";
  expect(await apply(all)).toEqual([]);
  const off = await show();
  expect(off).not.toMatch(/^(?:\S+-offload|.x-checksumming|scatter-gather): on/m);
  await run(`ethtool --features ${NIC} sg on tx on tso on`);
  expect(await show()).not.toBe(off);
  expect([await apply(all), await show()]).toEqual([[], off]);

  expect(await apply(", disableEEE: true")).toEqual([
    expect.stringMatching(/^failed to turn eee off on host0: .*not supported; remove disableEEE in links$/),
  ]);
  expect([await apply(""), await show()]).toEqual([[], original]);
});
