/** Tests which Debian packages `./dev` asks for, by running a copy of it on a PATH where nothing is installed. */
import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

const top = mkdtempSync(join(tmpdir(), "corium-dev-"));
afterAll(() => rmSync(top, { recursive: true }));
const script = readFileSync(join(import.meta.dir, "../dev"), "utf8");

/** `files` are the files that exist on the simulated host. Its apt-get prints its arguments and installs nothing. */
function runDev(argv: readonly string[], { uid = 0, files = [] as readonly string[] } = {}) {
  const root = mkdtempSync(join(top, "host-"));
  const put = (path: string, text: string): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text, { mode: 0o755 });
  };
  put("dev", script.replaceAll(/\/(usr|etc|sbin)\b/g, `${root}$&`));
  put("package.json", '"bun-types": "1"');
  put("bun.lock", "");
  put("bin/bun", "#!/bin/sh\necho 1; mkdir -p node_modules");
  put("bin/id", `#!/bin/sh\necho ${uid}`);
  put("bin/apt-get", '#!/bin/sh\necho "apt-get $*"');
  put("bin/uname", "#!/bin/sh\necho x86_64");
  for (const file of files) put(file, "");
  for (const name of ["cat", "cksum", "date", "dirname", "mkdir", "rm", "sed", "tr"])
    symlinkSync(Bun.which(name) ?? "", join(root, "bin", name));
  const output = Bun.spawnSync([join(root, "dev"), ...argv], { env: { PATH: join(root, "bin") } }).stderr.toString();
  return { output, packages: /^apt-get install .*--no-install-recommends (.*)/m.exec(output)?.[1]?.split(" ") ?? [] };
}

test("image and up install what they need, and none of the tests' daemons", () => {
  const image = runDev(["image"]).packages;
  expect(image).toContainValues(["mmdebstrap", "debian-archive-keyring", "gpg", "rauc"]);
  expect(image).not.toContainAnyValues(["containerd", "docker-registry", "keepalived", "mdadm", "qemu-system-x86"]);
  expect(runDev(["up"]).packages).toEqual([...image, "qemu-system-x86"]);
  expect(runDev(["up", "--container"]).packages).toEqual([...image, "systemd-container", "slirp4netns", "iproute2"]);
});

test("installs the emulators only for another architecture", () => {
  const image = runDev(["image", "--arch", "amd64"]).packages;
  expect(image).not.toContain("qemu-user-static");
  expect(runDev(["image", "--arch=AArch64"]).packages).toEqual([...image, "qemu-user-static"]);
  const emulators = ["qemu-user-static", "qemu-system-arm", "qemu-efi-aarch64"];
  expect(runDev(["up", "--arch", "arm64"]).packages).toEqual([...image, ...emulators]);
});

test("finds the iPXE ROM where Debian 12 or Debian 13 puts it", () => {
  expect(runDev(["test"]).packages).toContain("ipxe-qemu");
  for (const file of ["/usr/lib/ipxe/qemu/efi-virtio.rom", "/usr/share/qemu/efi-virtio.rom"]) {
    const { packages } = runDev(["test"], { files: [file] });
    expect([packages.includes("ovmf"), packages.includes("ipxe-qemu")]).toEqual([true, false]);
  }
});

test("reports a package that does not provide what is expected", () => {
  expect(runDev(["image"]).output).toContain("lack a program or file that ./dev expects: mmdebstrap");
});

test("without root, prints the command to run with sudo", () => {
  expect(runDev(["up", "--k0s", "sim"], { uid: 1000 }).output).toEndWith("run: sudo ./dev up --k0s sim\n");
  expect(runDev(["image"], { uid: 1000 }).output).toEndWith("run: sudo ./dev image\n");
});
