/** Tests which Debian packages `./dev` asks for, by running a copy of it on a PATH where nothing is installed. */
import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { findTestFiles } from "./runner/files.ts";

const top = mkdtempSync(join(tmpdir(), "corium-dev-"));
afterAll(() => rmSync(top, { recursive: true }));

/** This apt-get prints its arguments, and tries to start a daemon as a package's script does. It installs nothing. */
const APT_GET = `#!/bin/sh
echo "apt-get $*"
[ "$1" = install ] || exit 0
cat run/systemd/system-preset/*
for word; do case $word in DPkg::Path=*) PATH=\${word#*=} ;; esac; done
invoke-rc.d x start && deb-systemd-invoke start x`;

/** `files` exist on the simulated host, and `needs` are what the selected tests need. */
function runDev(
  argv: readonly string[],
  { uid = 0, files = [] as readonly string[], needs = [] as readonly string[] } = {},
) {
  const root = mkdtempSync(join(top, "host-"));
  const put = (path: string, text: string): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text, { mode: 0o755 });
  };
  for (const name of ["dev", "dev-install.sh"]) {
    const script = readFileSync(join(import.meta.dir, "..", name), "utf8");
    put(name, script.replaceAll(/(?<!usr)\/(usr|etc|sbin|lib\/nut|run\/systemd)\b/g, `${root}$&`));
  }
  put("package.json", '"bun-types": "1"');
  put("bun.lock", "");
  put("bin/bun", "#!/bin/sh\ncase $* in *--list-needs*) cat needs ;; *) echo 1 ;; esac; mkdir -p node_modules");
  put("needs", needs.join("\n"));
  for (const name of ["invoke-rc.d", "deb-systemd-invoke"]) put(`usr/sbin/${name}`, "#!/bin/sh\necho started a daemon");
  put("bin/id", `#!/bin/sh\necho ${uid}`);
  put("bin/apt-get", APT_GET);
  put("bin/uname", "#!/bin/sh\necho x86_64");
  for (const file of files) put(file, "");
  for (const name of ["cat", "cksum", "date", "dirname", "grep", "ln", "mkdir", "rm", "sed", "tr"])
    symlinkSync(Bun.which(name) ?? "", join(root, "bin", name));
  const output = Bun.spawnSync([join(root, "dev"), ...argv], { env: { PATH: join(root, "bin") } }).stderr.toString();
  return {
    root,
    output,
    packages: /^apt-get install .*--no-install-recommends (.*)/m.exec(output)?.[1]?.split(" ") ?? [],
  };
}

test("image and up install what they need, and none of the tests' daemons", () => {
  const image = runDev(["image"]).packages;
  expect(image).toContainValues(["mmdebstrap", "debian-archive-keyring", "gpg", "rauc"]);
  expect(image).not.toContainAnyValues(["containerd", "docker-registry", "keepalived", "mdadm", "qemu-system-x86"]);
  expect(runDev(["up"]).packages).toEqual([...image, "qemu-system-x86"]);
  expect(runDev(["up", "--container"]).packages).toEqual([
    ...image,
    "systemd-container",
    "slirp4netns",
    "iproute2",
    "dnsmasq-base",
    "nftables",
  ]);
});

test("installs the emulators only for another architecture", () => {
  const image = runDev(["image", "--arch", "amd64"]).packages;
  expect(image).not.toContain("qemu-user-static");
  expect(runDev(["image", "--arch=AArch64"]).packages).toEqual([...image, "qemu-user-static"]);
  const emulators = ["qemu-user-static", "qemu-system-arm", "qemu-efi-aarch64"];
  expect(runDev(["up", "--arch", "arm64"]).packages).toEqual([...image, ...emulators]);
});

test("a release installs the emulator only if it includes another architecture", () => {
  expect(runDev(["release"]).packages).toContain("qemu-user-static");
  expect(runDev(["release", "--rehearsal", "--arch", "arm64"]).packages).toContain("qemu-user-static");
  const { packages } = runDev(["release", "--rehearsal", "--arch", "amd64"]);
  expect([packages.includes("qemu-utils"), packages.includes("qemu-user-static")]).toEqual([true, false]);
});

test("finds the iPXE ROM where Debian 12 or Debian 13 puts it", () => {
  expect(runDev(["test"], { needs: ["VM tools"] }).packages).toContain("ipxe-qemu");
  for (const file of ["/usr/lib/ipxe/qemu/efi-virtio.rom", "/usr/share/qemu/efi-virtio.rom"]) {
    const { packages } = runDev(["test"], { files: [file], needs: ["VM tools"] });
    expect([packages.includes("ovmf"), packages.includes("ipxe-qemu")]).toEqual([true, false]);
  }
});

test("waits for another package manager instead of failing", () => {
  expect(runDev(["image"]).output).toMatch(/^apt-get install .*-o DPkg::Lock::Timeout=[1-9]/m);
});

test("reports a package that does not provide what is expected", () => {
  expect(runDev(["image"]).output).toContain("lack a program or file that ./dev expects: mmdebstrap");
});

test("without root, prints the command to run with sudo", () => {
  expect(runDev(["up", "--k0s", "sim"], { uid: 1000 }).output).toEndWith("run: sudo ./dev up --k0s sim\n");
  expect(runDev(["image"], { uid: 1000 }).output).toEndWith("run: sudo ./dev image\n");
});

test("the tests get only the packages that they need, and the fast tier runs without root", () => {
  expect(runDev(["test"], { needs: ["sfdisk", "root", "dummy-ups"] }).packages).toEqual(["fdisk", "nut-server"]);
  expect(runDev(["test"], { uid: 1000, needs: ["checks"] }).output).toMatch(
    /all checks passed\n.*running the tests\n$/,
  );
  expect(runDev(["test"], { uid: 1000, needs: ["age"] }).output).toMatch(/missing: age; .*sudo.*--only fast/);
  expect(runDev(["test", "--system"], { uid: 1000, needs: ["image tools"] }).output).toEndWith(
    "sudo ./dev test --system\n",
  );
});

test("knows how to provide everything that a test file needs", () => {
  const needs = [...new Set(findTestFiles(join(import.meta.dir, "..")).flatMap((file) => file.needs))];
  expect(runDev(["test"], { needs }).output).toContain("installing Debian packages");
  expect(runDev(["test"], { needs: ["frobnicate", "age"] }).output).toMatch(/needs 'frobnicate'.*\n$/);
});

test("installing a package neither starts nor enables its daemon, and leaves no preset behind", () => {
  const { root, output } = runDev(["test"], { needs: ["containerd"] });
  expect(output).toContain("containerd\ndisable *\ndev: these packages are installed");
  expect(readdirSync(join(root, "run/systemd/system-preset"))).toEqual([]);
});

test("the tests build the version of restic that the image has", () => {
  const read = (path: string): string => readFileSync(join(import.meta.dir, "..", path), "utf8");
  const version = /^restic ([\d.]+)-/m.exec(read("iso/packages.lock"))?.[1];
  expect(read("dev-install.sh")).toContain(`/cmd/restic@v${version}\n`);
});
