// budget: 5400 s
// needs: network namespaces, dnsmasq, S3 server
/**
 * Loses a machine with an encrypted system, and restores its site over the network onto blank disks and a new TPM, with
 * a power loss on the way. Nobody types at a console. Each case continues from the previous one.
 */
import { afterAll, expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { startBackgroundProcess } from "../../sandbox/container/process.ts";
import { cctlPath } from "../../sandbox/qemu/node.ts";
import type { Vm } from "../../sandbox/qemu/vm.ts";
import { BUCKET, startBucket } from "../container/dead-site/bucket.ts";
import { LAN_LAPTOP_ADDRESS, createTestLan } from "../netboot/lan.ts";
import { startRelay } from "../support/relay.ts";
import { TEST_S3_CREDENTIALS } from "../support/s3-server.ts";
import { createTestSequence } from "../support/sequence.ts";
import { BOOT_TIMEOUT_MS } from "./harness/encrypted-node.ts";
import { getTestImage } from "./harness/image.ts";
import { runOnLaptop } from "./harness/laptop.ts";
import { powerOnBlankMachine } from "./harness/netboot-server.ts";

const MAC = "52:54:00:00:00:11";
const SPARE_MAC = "52:54:00:00:00:31";
const S3_PORT = 9000;

const [image, lan, bucket] = await Promise.all([getTestImage(), createTestLan(), startBucket()]);
const home = lan.directory;
await lan.startRouter({ [MAC]: "192.0.2.11", [SPARE_MAC]: "192.0.2.31" });
// The bucket is on the host's loopback interface, and only a Unix socket leads there from the LAN.
const socket = { path: join(home, "s3.sock") };
const hostRelay = await startRelay(socket, { host: "127.0.0.1", port: bucket.httpPort });
const relayArguments = JSON.stringify([{ host: LAN_LAPTOP_ADDRESS, port: S3_PORT }, socket]);
const relayScript = `(await import(${JSON.stringify(join(import.meta.dir, "../support/relay.ts"))})).startRelay(...${relayArguments})`;
const lanRelay = startBackgroundProcess(
  [...lan.laptop, process.execPath, "-e", relayScript],
  join(home, "relay.log"),
  false,
);
let vm: Vm | undefined;
afterAll(async () => {
  lanRelay.kill();
  hostRelay.close();
  await Promise.all([vm?.stop(), bucket.stop()]);
  await lan.close();
});

const cctl = (...args: readonly string[]) => runOnLaptop(lan, "netboot-restore", [cctlPath, ...args]);

/** Starts the command, and then a machine with a blank disk and a TPM of its own. */
async function bootAndApply(name: string, ...flags: readonly string[]) {
  const netboot = ["--netboot", image.pxe, "--interface", "eth0", "--acknowledge-pcr7"];
  const applying = cctl("cluster", "apply", "-f", "cluster.yaml", ...netboot, "--yes", ...flags);
  const mac = flags.includes(SPARE_MAC) ? SPARE_MAC : MAC;
  vm = await powerOnBlankMachine(lan, { name, firmware: "ovmf", tpm: join(home, name), mac });
  return { machine: vm, applying };
}

async function run({ shell }: Vm, script: string): Promise<string> {
  await shell.waitReady(BOOT_TIMEOUT_MS);
  return shell.must(script, BOOT_TIMEOUT_MS);
}

const step = createTestSequence(2 * BOOT_TIMEOUT_MS);

step("a site backs up its cluster and a directory, and is lost", async () => {
  const recipient = /age1\w+/.exec((await cctl("backup", "key")).output)?.[0];
  const login = `accessKeyId: ${TEST_S3_CREDENTIALS.id}, secretAccessKey: ${TEST_S3_CREDENTIALS.secret}`;
  writeFileSync(
    join(home, "cluster.yaml"),
    `all:
  cluster: { name: mill }
  install: { disk: { type: nvme }, encrypt: tpm2 }
  backup:
    enabled: true
    recipients: [${recipient}]
    schedule: yearly
    s3: { endpoint: "http://${LAN_LAPTOP_ADDRESS}:${S3_PORT}", bucket: ${BUCKET}, ${login} }
    volumes: { directories: [/srv/mill] }
machines:
  - { name: mill-1, role: single, mac: "${MAC}" }
`,
  );
  const { machine, applying } = await bootAndApply("netboot-restore-old");
  expect(await applying).toMatchObject({ exitCode: 0 });
  await run(machine, "mkdir -p /srv/mill && echo 42 >/srv/mill/orders");
  await run(machine, "echo '{ apiVersion: v1, kind: Namespace, metadata: { name: mill } }' | k0s kubectl apply -f -");
  expect(await cctl("backup", "run", "-f", "cluster.yaml")).toMatchObject({ exitCode: 0 });
  await machine.stop();
});

step("one command installs a spare over the network, and rehearses the restore on it", async () => {
  const { machine, applying } = await bootAndApply("netboot-restore-spare", "--restore", "--rehearse", SPARE_MAC);
  const { exitCode, output } = await applying;
  expect([exitCode, output]).toEqual([0, expect.stringMatching(/installs Corium and reboots[^]*rehearsal passed/)]);
  expect(await run(machine, "cat /srv/mill/orders; findmnt -no SOURCE -T /srv/mill")).toMatch(
    /^42\s+\/dev\/mapper\/corium-data/,
  );
  await machine.stop();
});

step("one command restores it, although the power fails after the backup has been uploaded", async () => {
  const { machine, applying } = await bootAndApply("netboot-restore-new", "--restore", "--powered-off", "mill-1");
  await machine.console.expect(/provisioning \(slot A\)/, 2 * BOOT_TIMEOUT_MS);
  await run(machine, "until [ -e /run/corium/restore/k0s.json ]; do sleep 0.2; done");
  await machine.reset();
  const { exitCode, output } = await applying;
  expect([exitCode, output]).toEqual([0, expect.stringContaining("mill-1: restored the cluster from corium-mill-1-")]);
  expect(output.match(/uploading corium-mill-1-/g)).toHaveLength(2);
  expect(output).toContain("mill-1 at 192.0.2.11:7443 is a new machine");
  expect(await run(machine, "cat /srv/mill/orders; findmnt -no SOURCE -T /srv/mill")).toMatch(
    /^42\s+\/dev\/mapper\/corium-data/,
  );
  expect(await run(machine, "k0s kubectl get namespace mill -o name")).toContain("mill");
});
