// budget: 3600 s
/** Damages a node's database and makes its disk refuse writes, and recovers with cctl and at the serial console. */
import { afterAll, expect } from "bun:test";
import { createTestSequence } from "../support/sequence.ts";
import { getTestImage } from "./harness/image.ts";
import { markClockSynchronized } from "./harness/inside.ts";
import { openSingleVmNode } from "./harness/one-node.ts";
import { createConsoleTypist } from "./harness/typist.ts";

const TIMEOUT_MS = 900_000;
const DOCUMENT = "role: single\ncluster: { name: demo }\nnode: { name: node1 }\napi: { enabled: true }\n";
const REBOOTED = /reboot: Restarting system/;
const CLUSTER_DATA = "cat /var/lib/k0s/orders; sha256sum /var/lib/k0s/pki/ca.crt";

/** Stopping the daemon empties the write-ahead log, which could otherwise hide the page. */
const DAMAGE_DATABASE = `systemctl stop corium-apid
dd if=/dev/urandom of=/var/lib/corium/corium.db bs=4096 seek=5 count=1 conv=notrunc,fsync`;

/** ext4 does the same after an I/O error. Linux 6.12 then refuses reads too. */
const ABORT_FILESYSTEMS = `sync
for point in /var/lib/corium /var; do mount -o remount,errors=remount-ro $point; mount -o remount,abort $point; done
! touch /var/lib/corium/probe && ! touch /var/probe`;

const node = await openSingleVmNode(await getTestImage(), { name: "failing-disk" });
afterAll(() => node.close());
const run = (script: string): Promise<string> => node.shell.must(script, TIMEOUT_MS);
const type = (line: string, expected: RegExp) => createConsoleTypist(node, TIMEOUT_MS)(line, expected);
const cctl = (...argv: string[]): Promise<string> => node.operator.must(argv, TIMEOUT_MS);
const waitForStatus = (text: RegExp): Promise<boolean> =>
  node.until(`a status with ${text.source}`, async () =>
    text.test((await node.operator.cctl(["status", "node1"], TIMEOUT_MS)).stdout),
  );

async function waitForReboot(screen: RegExp): Promise<void> {
  await node.console.expect(REBOOTED, TIMEOUT_MS);
  await node.console.expect(screen, TIMEOUT_MS);
  await node.shell.waitReady(TIMEOUT_MS);
  await markClockSynchronized(node.shell);
}

const waitUntilHealthy = (): Promise<boolean> =>
  node.until("a healthy node", async () => (await node.operator.status("node1"))?.health.verdict === "healthy");

const step = createTestSequence(2 * TIMEOUT_MS);
let clusterData = "";

step("with a damaged database, a node serves its status and logs, and offers the copy after a reboot", async () => {
  await node.switchOn(DOCUMENT);
  await run("echo orders >/var/lib/k0s/orders");
  clusterData = await run(CLUSTER_DATA);
  await run(`${DAMAGE_DATABASE}\nsystemctl start corium-apid`);
  await waitForStatus(/database is corrupt[^]*press k/);
  expect(await cctl("logs", "node1", "--unit", "corium-apid")).toContain("database is corrupt");
  node.console.skip();
  await cctl("reboot", "node1", "--yes");
  await waitForReboot(/keys: k restore the database/);
});

step("the console restores the copy, and the node keeps its owner and its cluster", async () => {
  await type("k", /replace the damaged database[^]*type: node1/);
  await type("node1", /restoring the database/);
  await waitForReboot(/phase: in-service/);
  await waitUntilHealthy();
  expect(await run(CLUSTER_DATA)).toBe(clusterData);
  expect(await cctl("events", "node1")).toContain("the damaged database was replaced with its copy");
  expect((await node.operator.status("node1"))?.config.state).toBe("in-sync");
  await type("k", /the node's database is not damaged/);
});

step("the console reboots a node whose filesystems have been aborted", async () => {
  await run(ABORT_FILESYSTEMS);
  await type("p", /r, s, or q to go back:/);
  await type("r", /type: node1/);
  await type("node1", /sending the request/);
  await waitForReboot(/phase: in-service/);
  await waitUntilHealthy();
});

step("cctl gets the status and the logs of such a node, and reboots it", async () => {
  await run(ABORT_FILESYSTEMS);
  await waitForStatus(/\/var\/lib\/corium does not accept writes/);
  await node.until("a new line in the log", async () => {
    await run("echo still-logging >/dev/kmsg");
    return (await cctl("logs", "node1", "--kernel")).includes("still-logging");
  });
  node.console.skip();
  await cctl("reboot", "node1", "--yes");
  await waitForReboot(/phase: in-service/);
  await waitUntilHealthy();
});

step("a reset erases the copy and the damaged file", async () => {
  const find = "find /var/lib/corium -name 'corium.db.*' -printf '%f\\n' | sort";
  expect(await run(find)).toBe("corium.db.copy\ncorium.db.damaged");
  node.console.skip();
  await cctl("reset", "node1", "--destroy-cluster", "--confirm", "node1");
  await waitForReboot(/claim code/);
  expect(await run(find)).toBe("");
});
