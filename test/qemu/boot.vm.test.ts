// budget: 3600 s
/**
 * Tests booting from firmware into Corium from a CD, a USB drive and the network, and the refusal of a bad root image.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startTestHttpServer } from "./harness/http.ts";
import { QEMU_HOST_ADDRESS } from "../../sandbox/qemu/options.ts";
import { readTestImageMetadata, prepareDirectLiveBoot, getTestImage } from "./harness/image.ts";
import type { VmOptions } from "../../sandbox/qemu/options.ts";
import { withVm, type Vm } from "../../sandbox/qemu/vm.ts";
import { ORDINARY_MINI_PC, setDefaultVmTraits } from "../../sandbox/qemu/traits.ts";

setDefaultVmTraits(ORDINARY_MINI_PC);

const image = await getTestImage();
const facts = readTestImageMetadata(image);
const directory = mkdtempSync(join(tmpdir(), "corium-boot-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const WRONG_HASH = "00".repeat(32);
/** This timeout only catches hangs; a boot can take minutes next to other VMs. */
const BOOT_MS = 900_000;
/** The console lists this key only on a live system. Its phase is no such sign, because it depends on the API's start. */
const LIVE_CONSOLE = /^keys: .* i install,/m;

const readBootJson = async (vm: Vm): Promise<unknown> => JSON.parse(await vm.shell.must("cat /run/corium/boot.json"));

/** An AppArmor profile that is loaded as containerd does for each pod: from standard input, without a cache. */
const POD_PROFILE = `include <tunables/global>
profile pod flags=(attach_disconnected,mediate_deleted) {
  include <abstractions/base>
  file,
}`;

/** Kernel options that k0s requires or recommends, one of each kind. */
const KERNEL_OPTIONS =
  "CGROUPS CFS_BANDWIDTH NET_NS NF_CONNTRACK NETFILTER_XT_MATCH_COMMENT IP_SET IP_VS BRIDGE EXT4_FS";

/** Checks the same prerequisites as `k0s sysinfo`, in the same locations. */
async function expectReadyForPods({ shell }: Vm): Promise<void> {
  await shell.must(`echo '${POD_PROFILE}' | apparmor_parser -Kr`, BOOT_MS);
  expect(await shell.must("aa-exec -p pod -- cat /proc/self/attr/current")).toBe("pod (enforce)");
  const config = "/usr/lib/modules/$(uname -r)/config";
  expect(
    await shell.must(`for each in ${KERNEL_OPTIONS}; do grep -q "^CONFIG_$each=[ym]$" ${config} || echo $each; done`),
  ).toBe("");
  for (const program of ["modprobe", "mount", "umount"]) await shell.must(`command -v ${program}`);
}

describe("booting from media", () => {
  const expectLiveSystem = async (vm: Vm): Promise<void> => {
    await vm.console.expect(LIVE_CONSOLE, BOOT_MS);
    await vm.shell.waitReady(BOOT_MS);
    expect(await readBootJson(vm)).toMatchObject({
      mode: "live",
      rootHash: facts.rootHash,
      image: { directory: "/run/corium/medium/corium", hashOffsetBytes: facts.hashOffsetBytes },
      medium: { mountPoint: "/run/corium/medium" },
    });
    expect(await vm.shell.must("findmnt -no SOURCE,FSTYPE /")).toMatch(/^\/dev\/mapper\/corium-root +squashfs$/);
  };

  test(
    "boots from CD with SeaBIOS to the console, with no login and no shell",
    async () => {
      const options = { name: "boot-cd-bios", memoryMiB: 1024, media: [{ path: image.iso }], hasScreen: true };
      await withVm(options, async (vm) => {
        await expectLiveSystem(vm);
        const { shell } = vm;
        await shell.run("timeout 400 systemctl is-system-running --wait", BOOT_MS);
        expect(
          await shell.must("systemctl is-active 'getty@*' 'serial-getty@*' debug-shell emergency rescue || true"),
        ).not.toMatch(/^active/m);
        for (const unit of ["getty@tty1", "serial-getty@ttyS0", "debug-shell", "emergency", "rescue"]) {
          expect(await shell.must(`systemctl show -P LoadState ${unit}.service`)).toBe("masked");
        }
        expect(await shell.must("systemctl show -P Id rescue.target")).toBe("corium-rescue.target");
        expect(await shell.must("systemctl show -P Wants emergency.target")).toMatch(/^corium-rescue@\S+/);
        expect(await shell.must("cut -d: -f2 /etc/shadow | sort -u")).toBe("!*");
        expect(
          await shell.must(
            "grep -c '/nologin$\\|/false$\\|/sync$' /etc/passwd; grep -vc '/nologin$\\|/false$\\|/sync$' /etc/passwd || true",
          ),
        ).toMatch(/\n0$/);
        expect((await shell.run("touch /usr/x || touch /x")).exitCode).not.toBe(0);
        expect(await shell.must("cat /etc/machine-id")).toMatch(/^[0-9a-f]{32}$/);
        expect(await shell.must("systemctl is-active corium-console@tty1")).toBe("active");
        await expectReadyForPods(vm);
        // The daemon's unit must allow Bun's JIT compiler, which releases use. The restart returns once the daemon
        // reports ready.
        await shell.must(
          "systemctl set-environment BUN_JSC_useBaselineJIT=1 && systemctl restart corium-apid",
          BOOT_MS,
        );
        await shell.must("grep -qz useBaselineJIT=1 /proc/$(systemctl show -P MainPID corium-apid)/environ");
        expect(await shell.must("systemctl --failed --no-legend --plain")).toBe("");
      });
    },
    2 * BOOT_MS,
  );

  test(
    "boots from a USB drive with OVMF, through shim",
    async () => {
      const media = [{ path: image.iso, as: "usb" as const }];
      await withVm({ name: "boot-usb-ovmf", firmware: "ovmf", memoryMiB: 1024, media, hasScreen: true }, async (vm) => {
        await expectLiveSystem(vm);
        await vm.shell.must("test -d /sys/firmware/efi");
      });
    },
    2 * BOOT_MS,
  );

  test(
    "refuses a wrong root hash with a message on the console",
    async () => {
      const boot = prepareDirectLiveBoot(image);
      const append = (boot.kernel?.append ?? "").replace(facts.rootHash, WRONG_HASH);
      expect(append).toContain(WRONG_HASH);
      const kernel = { ...(boot.kernel ?? { path: "" }), append };
      await withVm({ ...boot, name: "boot-wrong-root", memoryMiB: 1024, kernel, shell: false }, async (vm) => {
        await vm.console.expect(/does not match its root hash/, BOOT_MS);
        await vm.console.expect(/boot failed; rebooting in 30 seconds/, 60_000);
        expect(vm.console.text()).not.toContain("phase:");
      });
    },
    BOOT_MS,
  );
});

describe("booting from the network", () => {
  const pxe = (name: string, file: string): VmOptions => ({ name, memoryMiB: 1536, pxe: { file }, shell: true });

  test(
    "iPXE fetches everything over HTTP, and the root image is verified by its hash",
    async () => {
      const server = startTestHttpServer({ directory: image.pxe });
      try {
        await withVm(pxe("boot-pxe", `http://${QEMU_HOST_ADDRESS}:${server.port}/boot.ipxe`), async (vm) => {
          await vm.console.expect(LIVE_CONSOLE, BOOT_MS);
          await vm.shell.waitReady(BOOT_MS);
          expect(await readBootJson(vm)).toMatchObject({ mode: "live", fetchedFrom: `${server.url}/root.squashfs` });
          await vm.shell.must(
            "cd /run/corium/medium/corium && sha256sum -c /usr/share/corium/boot/SHA256SUMS",
            BOOT_MS,
          );
        });
      } finally {
        server.stop();
      }
    },
    2 * BOOT_MS,
  );

  test(
    "refuses a root image that does not match the command line's hash, with a message on the console",
    async () => {
      const pxeDirectory = join(directory, "pxe");
      cpSync(image.pxe, pxeDirectory, { recursive: true });
      const script = readFileSync(join(pxeDirectory, "boot.ipxe"), "utf8");
      writeFileSync(
        join(pxeDirectory, "boot.ipxe"),
        script.replace(`corium.sha256=${facts.sha256}`, `corium.sha256=${WRONG_HASH}`),
      );
      const server = startTestHttpServer({ directory: pxeDirectory });
      try {
        await withVm(pxe("boot-pxe-wrong", `http://${QEMU_HOST_ADDRESS}:${server.port}/boot.ipxe`), async (vm) => {
          await vm.console.expect(/the root image downloaded from \S+ does not match corium\.sha256=/, BOOT_MS);
          await vm.console.expect(new RegExp(`got +${facts.sha256}`), 60_000);
          expect(vm.console.text()).not.toContain("phase:");
        });
      } finally {
        server.stop();
        rmSync(pxeDirectory, { recursive: true, force: true });
      }
    },
    2 * BOOT_MS,
  );
});
