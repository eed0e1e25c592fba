/**
 * Lets a guest contact mock servers, and prints as JSON which of them it has reached. Run it with `unshare --net --mount`,
 * and with the argument `internet` to set `hasInternet`.
 */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { mkdtempSync, readlinkSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runProgramOrThrow } from "../../../sandbox/container/process.ts";
import { QEMU_HOST_ADDRESS } from "../../../sandbox/qemu/options.ts";
import { withVm } from "../../../sandbox/qemu/vm.ts";
import { runIpCommands } from "../../netboot/lan.ts";
import { getMiniGuest } from "./mini-guest.ts";

const [OUTSIDE, OUTSIDE_IPV6, HOST_RESOLVER] = ["192.0.2.1", "2001:db8::1", "127.0.0.53"];

for (const kind of ["net", "mnt"])
  if (readlinkSync(`/proc/self/ns/${kind}`) === readlinkSync(`/proc/${process.ppid}/ns/${kind}`))
    throw new Error("run this program with unshare --net --mount");
await runIpCommands(
  [],
  ["link set lo up", `address add ${OUTSIDE} dev lo`, `address add ${OUTSIDE_IPV6} dev lo nodad`],
);
const directory = mkdtempSync(join(tmpdir(), "corium-outside-"));
writeFileSync(join(directory, "resolv.conf"), `nameserver ${HOST_RESOLVER}\n`);
await runProgramOrThrow(["mount", "--bind", join(directory, "resolv.conf"), "/etc/resolv.conf"]);

const reached = new Set<string>();
Bun.serve({
  hostname: "::",
  port: 80,
  fetch: ({ url }) => {
    reached.add(new URL(url).pathname.slice(1));
    return new Response("");
  },
});
for (const [name, address] of Object.entries({ udp: OUTSIDE, resolver: HOST_RESOLVER })) {
  const socket = createSocket("udp4", () => reached.add(name));
  await once(socket.bind(53, address), "listening");
}

const GUEST_SCRIPT = `get() { timeout 10 wget -q -O /dev/null "http://$1"; }
ip address add fec0::15/64 dev eth0; ip -6 route add default via fec0::2
ip link set eth1 up; ip address add 10.0.3.15/24 dev eth1
get ${QEMU_HOST_ADDRESS}/loopback; get ${OUTSIDE}/tcp
timeout 3 nslookup -type=a name.test ${OUTSIDE} >/dev/null
timeout 3 nslookup -type=a name.test 10.0.2.3
while ip -6 address show dev eth0 | grep -q tentative; do sleep 0.2; done; get [${OUTSIDE_IPV6}]/ipv6
ip route add ${OUTSIDE} via 10.0.3.2; get ${OUTSIDE}/second-network`;

const machine = { name: "harness-outside", kernel: await getMiniGuest(), memoryMiB: 384, hasSecondNetwork: true };
const { stdout } = await withVm(
  { ...machine, ...(process.argv[2] === "internet" && { hasInternet: true }) },
  async (vm) => {
    await vm.console.expect(/mini guest ready/, 120_000);
    await vm.shell.waitReady(60_000);
    return vm.shell.run(GUEST_SCRIPT, 120_000);
  },
);
rmSync(directory, { recursive: true });
await Bun.write(Bun.stdout, JSON.stringify({ reached: [...reached].toSorted(), lookup: stdout }));
process.exit(0);
