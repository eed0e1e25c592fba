// budget: 3000 s
// needs: dummy-ups
/** Tests the UPS client against a real NUT server on the host, whose dummy driver plays the UPS. */
import { afterAll, expect } from "bun:test";
import { QEMU_HOST_ADDRESS } from "../../sandbox/qemu/options.ts";
import { createTestSequence } from "../support/sequence.ts";
import { getTestImage } from "./harness/image.ts";
import { startNutServer } from "./harness/nut-server.ts";
import { openSingleVmNode } from "./harness/one-node.ts";
import { ORDINARY_MINI_PC, setDefaultVmTraits } from "../../sandbox/qemu/traits.ts";

setDefaultVmTraits(ORDINARY_MINI_PC);

const TIMEOUT_MS = 600_000;
const PASSWORD = "pa$$w0rd-7f3a";

const node = await openSingleVmNode(await getTestImage(), { name: "ups" });
const nut = await startNutServer({ user: "monuser", password: PASSWORD });
afterAll(async () => {
  await node.close();
  await nut.stop();
});

const step = createTestSequence(3 * TIMEOUT_MS);
const readLog = (): Promise<string> => node.operator.must(["logs", "node1", "--unit", "corium-ups"], TIMEOUT_MS);
const readStatus = async (): Promise<string> => (await node.operator.cctl(["status", "node1"], TIMEOUT_MS)).stdout;
const waitForLogin = (): Promise<unknown> =>
  node.until("the node to log in to the NUT server", async () => (await nut.countLogins()) === 1);

step("the node logs in to the server, and keeps running on a battery that is not low", async () => {
  await node.switchOn(`role: single
node: { name: node1 }
api: { enabled: true }
ups: { server: ${QEMU_HOST_ADDRESS}, port: ${nut.port}, user: monuser, password: "${PASSWORD}" }
`);
  await waitForLogin();
  expect(await node.shell.must("systemctl is-active corium-guest-agent; true")).toBe("inactive");
  // Some UPSs report OFF during every outage.
  await nut.setStatus("OB OFF");
  await node.until("the node to notice the outage", async () => (await readLog()).includes("on battery"));
  await node.until("the status to show the outage", async () => (await readStatus()).includes("is on battery"));
  await nut.setStatus("OL");
  await node.until("the node to notice the power", async () => (await readLog()).includes("on line power"));
  await node.until("the status to recover", async () => {
    const status = await readStatus();
    return status !== "" && !status.includes("is on battery");
  });
  expect(await node.shell.must("journalctl -b", TIMEOUT_MS)).not.toContain(PASSWORD);
});

step("a low battery powers the node off cleanly, and it monitors the UPS again after the next boot", async () => {
  // The shell does not sync, so this file survives only a clean shutdown.
  await node.shell.must("echo 360000 >/proc/sys/vm/dirty_expire_centisecs; echo unsynced >/srv/file");
  await nut.setStatus("OB LB");
  await node.console.expect(/reboot: Power down/, TIMEOUT_MS);
  await node.cut();
  await nut.setStatus("OL");
  await node.switchOn();
  expect(await node.shell.must("cat /srv/file")).toBe("unsynced");
  expect(await node.shell.must("journalctl -b -1 -o cat -u corium-pods")).toContain("Stopped corium-pods.service");
  await waitForLogin();
});
