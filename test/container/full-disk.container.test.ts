/** Fills a real ext4 /var and frees it with cctl, then shuts it down. outages/space.ts does the same with real pods and a real datastore. */
import { afterAll, expect } from "bun:test";
import { FIRST_BOOT_TIMEOUT_MS, renderTestNodeDocument } from "../../sandbox/container/cluster.ts";
import { createContainerTestLab } from "../../sandbox/container/lab.ts";
import { runProgramOrThrow } from "../../sandbox/container/process.ts";
import { moveStateToImage, moveVarToImage } from "../../sandbox/container/var-image.ts";
import { createTestSequence } from "../support/sequence.ts";
import { eventually } from "./harness/eventually.ts";

const lab = await createContainerTestLab();
afterAll(() => lab.close(), FIRST_BOOT_TIMEOUT_MS);
const machine = { name: "n1", number: 11, role: "single" } as const;
const node = lab.create(machine.name, machine.number);
const step = createTestSequence(FIRST_BOOT_TIMEOUT_MS);

const AS_POD = "setpriv --bounding-set=-sys_resource";
const AS_DATASTORE = "setpriv --reuid=kube-apiserver";
const DATASTORE_WRITE = `${AS_DATASTORE} head -c 1M /dev/zero >>/srv/probe`;

const cctl = (command: string): Promise<string> => lab.operator.must(command.split(" "), FIRST_BOOT_TIMEOUT_MS);
const waitForReserve = (): Promise<boolean> =>
  eventually("the reserve", async () => (await node.shell.run("test -s /var/lib/k0s/corium-reserve")).exitCode === 0);

step("a controller holds a reserve", async () => {
  await moveVarToImage(node, lab.k0s.isReal ? 4096 : 1024);
  await moveStateToImage(node, 256);
  await node.start();
  await lab.enroll(node, renderTestNodeDocument(machine, [machine]));
  await lab.operator.waitInService("n1", FIRST_BOOT_TIMEOUT_MS);
  // Unlike k0s, the simulator keeps its data as root. The restart saves waiting for the watch's next poll.
  await node.shell.must("install -d -o kube-apiserver /var/lib/k0s/db && systemctl restart corium-apid");
  await eventually("the remount", async () => (await node.shell.must("findmnt -no OPTIONS /var")).includes("resuid"));
  await waitForReserve();
});

step("the datastore's user can write after a root process has filled a volume", async () => {
  await node.shell.must("mkdir /srv/hog && fallocate -l $(($(stat -f -c '%a * %S' /var) - 20000000)) /srv/hog/a");
  expect((await node.shell.run(`${AS_POD} cat /dev/zero >/srv/hog/b`)).stderr).toContain("No space left");
  await node.shell.must(DATASTORE_WRITE);
});

step("after a reboot with no space at all, status and events name the cause", async () => {
  expect((await node.shell.run(`${AS_DATASTORE} cat /dev/zero >>/srv/hog/b`)).stderr).toContain("No space left");
  await node.cut();
  await node.start();
  await eventually("the event", async () => (await cctl("events n1")).includes("/var is full"));
  expect(await cctl("status n1")).toMatch(
    /space \/var: full.*\n +fix: .*cctl disk usage n1.*cctl disk release-reserve n1/,
  );
  expect(await cctl("disk usage n1")).toMatch(/PATH\n.* volume +\/srv\/hog\n/);
  expect(await cctl("disk usage n1 /srv/hog")).toContain("/srv/hog/a\n");
});

step("releasing the reserve and removing old logs leave the volume alone", async () => {
  expect(await cctl("disk release-reserve n1")).toContain("removed the datastore's reserve");
  await node.shell.must(DATASTORE_WRITE);
  await node.shell.must("mkdir -p /var/log/pods/app && cd /var/log/pods/app && touch 0.log 0.log.20260101-000000.gz");
  // The simulator has no containerd, so the command may also report that it cannot list the images.
  expect((await lab.operator.cctl(["disk", "free", "n1", "--yes"])).stdout).toContain("removed rotated pod logs");
  expect((await lab.operator.cctl(["disk", "delete", "n1", "/srv/hog"])).stderr).toContain("pass --yes");
  expect(await node.shell.must("ls /var/log/pods/app; ls /srv/hog")).toBe("0.log\na\nb");
});

step("emptying the volume ends the warning and brings the reserve back", async () => {
  expect(await cctl("disk delete n1 /srv/hog --yes")).toMatch(/^\/var +ok /m);
  await waitForReserve();
  expect(await cctl("status n1")).not.toContain("space /var:");
});

/** The ioctl shuts ext4 down, as an I/O error does in the image's kernel. It then refuses reads too. */
const SHUT_DOWN = `for (@ARGV) { open(F, $_) and ioctl(F, 0x8004587D, $flags = pack("L", 1)) or die "$_: $!" }`;

step("a node whose filesystems have shut down serves its status and its logs, and reboots", async () => {
  const root = `/proc/${node.initPid()}/root`;
  await node.shell.must("sync");
  await runProgramOrThrow(["perl", "-e", SHUT_DOWN, `${root}/var/lib/corium`, `${root}/var`], FIRST_BOOT_TIMEOUT_MS);
  // A failed write makes SQLite drop the pages that it has cached.
  expect((await lab.operator.cctl(["restart", "n1", "k0scontroller", "--yes"])).exitCode).not.toBe(0);
  await eventually("the fault", async () =>
    (await cctl("status n1")).includes("/var/lib/corium does not accept writes"),
  );
  await eventually("a new line in the log", async () => {
    await node.shell.must("systemd-run --unit probe --wait --collect echo still-logging");
    return (await cctl("logs n1 --unit probe")).includes("still-logging");
  });
  const before = node.initPid();
  await cctl("reboot n1 --yes");
  await eventually("the next boot", async () => ![before, undefined].includes(node.initPid()));
  await eventually("a healthy node", async () => (await lab.operator.status("n1"))?.health.verdict === "healthy");
});
