// budget: 5400 s
/**
 * Tests where a node gets its document: from seed media, or from the boot media or HTTPS server that the kernel command
 * line names.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { until } from "../../sandbox/until.ts";
import { createRawImage, runHostTool } from "./harness/disk.ts";
import { createTestCa, startTestHttpServer } from "./harness/http.ts";
import { prepareDirectLiveBoot, getTestImage } from "./harness/image.ts";
import { markClockSynchronized } from "./harness/inside.ts";
import type { VmDiskOptions } from "../../sandbox/qemu/options.ts";
import { findFreePort, withVm } from "../../sandbox/qemu/vm.ts";
import { openArpMonitor } from "./harness/arp-monitor.ts";

const LONG_MS = 900_000;
const DOCUMENT = `role: single
node: { name: unattended }
install: { disk: { serial: system } }
`;

const image = await getTestImage();
const directory = mkdtempSync(join(tmpdir(), "corium-sources-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const authority = await createTestCa();

/** Adds a site CA and a document to the ISO, as a user would with any ISO tool. */
async function buildSiteIso(): Promise<string> {
  const iso = join(directory, "site.iso");
  writeFileSync(join(directory, "ca.pem"), authority.cert);
  writeFileSync(join(directory, "node.yaml"), DOCUMENT);
  const add = [
    "-map",
    join(directory, "ca.pem"),
    "/site/ca.pem",
    "-map",
    join(directory, "node.yaml"),
    "/site/node.yaml",
  ];
  await runHostTool(["xorriso", "-indev", image.iso, "-outdev", iso, "-boot_image", "any", "replay", ...add]);
  return iso;
}

const siteIso = await buildSiteIso();
const boot = (append: string) => ({ ...prepareDirectLiveBoot(image, { append }), media: [{ path: siteIso }] });
const disk = (name: string): VmDiskOptions => ({
  serial: "system",
  path: createRawImage(join(directory, `${name}.raw`), 6144),
});

/** Builds a seed image like a new USB drive, with one FAT partition. */
async function buildSeedUsbImage(document: string): Promise<string> {
  const path = createRawImage(join(directory, "stick.img"), 32);
  writeFileSync(join(directory, "stick.yaml"), document);
  await runHostTool(["sfdisk", "-q", path], "label: dos\nstart=2048, type=c\n");
  await runHostTool(["mkfs.vfat", "-n", "CORIUM", "--offset", "2048", path, String(31 * 1024)]);
  await runHostTool(["mcopy", "-i", `${path}@@1M`, join(directory, "stick.yaml"), "::config.yaml"]);
  return path;
}

/** Builds a cloud-init seed ISO, as hypervisors do. */
async function buildSeedIso(userData: string): Promise<string> {
  const path = join(directory, "seed.iso");
  const root = mkdtempSync(join(directory, "seed-"));
  writeFileSync(join(root, "user-data"), userData);
  writeFileSync(join(root, "meta-data"), "instance-id: i-1\n");
  await runHostTool(["xorriso", "-as", "mkisofs", "-quiet", "-volid", "cidata", "-joliet", "-rock", "-o", path, root]);
  return path;
}

/** This script polls the disk, because the console may not refresh while a step is running. */
const WAIT_UNTIL_PARTITIONED =
  "until [ x$(blkid -p -s PTTYPE -o value /dev/disk/by-id/virtio-system) = xgpt ]; do sleep 3; done";
/** The first boot can finish before the kubelet has registered its Node. */
const WAIT_UNTIL_NODE_READY = "until k0s kubectl get nodes | grep -E 'unattended +Ready'; do sleep 5; done";

describe("seed media", () => {
  test(
    "a USB drive labeled CORIUM installs a machine unattended without DHCP, and is not needed afterwards",
    async () => {
      const system = disk("stick");
      const live = prepareDirectLiveBoot(image);
      const lan = { port: await findFreePort(), mac: "52:54:00:20:00:21" };
      const links = `links: [{ match: "${lan.mac}", addresses: [192.168.77.21/24, "2001:db8:77::21/64"] }]\n`;
      const media = [...(live.media ?? []), { path: await buildSeedUsbImage(DOCUMENT + links), as: "usb" } as const];
      const machine = { memoryMiB: 1536, lan } as const;
      await withVm(
        { ...machine, name: "sources-stick", disks: [system], isRebootExit: true, ...live, media },
        async (vm) => {
          // QEMU offers DHCP on the first interface, so its link is taken down.
          await vm.setLink(false);
          await vm.shell.waitReady(LONG_MS);
          await vm.shell.must(WAIT_UNTIL_PARTITIONED, LONG_MS);
          expect(await vm.shell.must("grep -c /run/corium/seed /proc/mounts || true")).toBe("0");
          expect(await vm.shell.must("ip -o -4 address show scope global")).toBe("");
          await vm.console.expect(/reboot: Restarting system/, LONG_MS);
          await vm.waitExit(120_000);
        },
      );
      await withVm({ ...machine, name: "sources-stickless", disks: [{ ...system, bootIndex: 0 }] }, async (vm) => {
        await vm.setLink(false);
        await vm.shell.waitReady(LONG_MS);
        expect(await vm.shell.must("cat /etc/corium/config.yaml")).toBe((DOCUMENT + links).trim());
        await markClockSynchronized(vm.shell);
        await vm.console.expect(/phase: in-service/, LONG_MS, { unless: /^error: .*\n/m });
        await vm.shell.must(WAIT_UNTIL_NODE_READY, LONG_MS);
        const readNodeAddress = "k0s kubectl get node unattended -o 'jsonpath={.status.addresses[0].address}'";
        expect(await vm.shell.must(readNodeAddress, LONG_MS)).toBe("192.168.77.21");
        const addresses = await vm.shell.must("ip -o address show scope global | awk '{ print $4 }'");
        expect(addresses).toBe("192.168.77.21/24\n2001:db8:77::21/64");
        const arpMonitor = await openArpMonitor(lan.port);
        arpMonitor.ask("192.168.77.21", "192.168.77.250", 200);
        await until("an answer on the wire", async () => arpMonitor.claims.some(({ isAnswer }) => isAnswer), {
          limitMs: LONG_MS,
        }).finally(() => arpMonitor.close());
      });
    },
    3 * LONG_MS,
  );

  test(
    "a disc labeled cidata supplies a cloud-config, and a fixed disk with a seed label is ignored",
    async () => {
      const userData = `#cloud-config\nusers: [default]\ncorium:\n${DOCUMENT.replaceAll(/^/gm, "  ").trimEnd()}\n`;
      const live = prepareDirectLiveBoot(image);
      const media = [...(live.media ?? []), { path: await buildSeedIso(userData) }];
      const fixed = createRawImage(join(directory, "fixed.raw"), 64);
      await runHostTool(["mkfs.vfat", "-n", "CORIUM", fixed]);
      writeFileSync(join(directory, "other.yaml"), DOCUMENT.replace("unattended", "somebody-else"));
      await runHostTool(["mcopy", "-i", fixed, join(directory, "other.yaml"), "::config.yaml"]);
      const disks = [disk("disc"), { serial: "fixed", path: fixed }];
      await withVm({ name: "sources-disc", memoryMiB: 1536, disks, ...live, media }, async (vm) => {
        await vm.shell.waitReady(LONG_MS);
        await vm.shell.must(WAIT_UNTIL_PARTITIONED, LONG_MS);
        const log = await vm.shell.must("journalctl -b -u corium-bootstrap --no-pager -o cat");
        expect(log).toMatch(
          /\/dev\/vd[ab] is labeled CORIUM but is ignored, because seeds are read only from removable media/,
        );
        expect(await vm.writeCount("fixed")).toBe(0);
      });
    },
    2 * LONG_MS,
  );
});

describe("a document that the kernel command line names", () => {
  test(
    "is fetched over HTTPS under UEFI, and the node installs and comes into service unattended",
    async () => {
      const server = startTestHttpServer({
        tls: await authority.server(),
        respond: (request) => (new URL(request.url).pathname === "/node.yaml" ? new Response(DOCUMENT) : undefined),
      });
      const system = disk("https");
      try {
        const append = `corium.config=${server.url}/node.yaml corium.config.ca=medium:/site/ca.pem`;
        const install = {
          name: "sources-install",
          firmware: "ovmf",
          memoryMiB: 1536,
          disks: [system],
          isRebootExit: true,
        } as const;
        await withVm({ ...install, ...boot(append) }, async (vm) => {
          await vm.console.expect(/reboot: Restarting system/, LONG_MS);
          await vm.waitExit(120_000);
        });
        expect(server.requests).toContain("GET /node.yaml");
      } finally {
        server.stop();
      }
      const installed = { ...system, bootIndex: 0 };
      // The UEFI variables are fresh, so the system must be found at the removable media path, as on a machine that has
      // lost its boot entries.
      await withVm({ name: "sources-disk", firmware: "ovmf", memoryMiB: 1536, disks: [installed] }, async (vm) => {
        await vm.shell.waitReady(LONG_MS);
        await vm.shell.must("test -d /sys/firmware/efi");
        await markClockSynchronized(vm.shell);
        await vm.console.expect(/phase: in-service/, LONG_MS, { unless: /^error: .*\n/m });
        expect(await vm.shell.must("cat /etc/hostname")).toBe("unattended");
        await vm.shell.must(WAIT_UNTIL_NODE_READY, LONG_MS);
      });
    },
    3 * LONG_MS,
  );

  test(
    "is refused on the console if it does not match the pinned hash, and no disk is written",
    async () => {
      const append = `corium.config=medium:/site/node.yaml corium.config.sha256=${"0".repeat(64)}`;
      await withVm({ name: "sources-pin", memoryMiB: 1536, disks: [disk("pin")], ...boot(append) }, async (vm) => {
        await vm.console.expect(/error: .*the document at .* does not match corium\.config\.sha256/, LONG_MS);
        expect(await vm.writeCount("system")).toBe(0);
      });
    },
    LONG_MS,
  );

  test(
    "is read from the boot media without a pinned hash, and the installation starts automatically",
    async () => {
      const append = "corium.config=medium:/site/node.yaml";
      await withVm(
        { name: "sources-medium", memoryMiB: 1536, disks: [disk("medium")], ...boot(append) },
        async (vm) => {
          await vm.shell.waitReady(LONG_MS);
          await vm.shell.must(WAIT_UNTIL_PARTITIONED, LONG_MS);
        },
      );
    },
    LONG_MS,
  );
});
