import { afterAll, describe, expect, test } from "bun:test";
import { appendFileSync, copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { k0sVersionLock } from "../../../k0s/lock.ts";
import { ARCHITECTURE_NAMES, HOST_ARCHITECTURE } from "../../../lib/core/architecture.ts";
import { version } from "../../../lib/core/version.ts";
import { readBuildVersion } from "../../compile.ts";
import { ensureDevelopmentSigner } from "../signing.ts";
import { DISK_IMAGE_INSTALLATION_ID } from "./disk-images.ts";
import { writeSignedChecksums } from "./files.ts";
import { parseReleaseOptions } from "./options.ts";

const readSource = (path: string): string => readFileSync(join(import.meta.dir, "../../..", path), "utf8");
const root = mkdtempSync(join(tmpdir(), "corium-release-"));
afterAll(() => rmSync(root, { recursive: true }));

const SIGNED = ["--signing-key", "key.pem", "--signing-cert", "cert.pem"];

test.each([
  [[], "a release needs --signing-key and --signing-cert"],
  [[...SIGNED, "--k0s", "sim"], "--k0s sim: a release must contain the k0s"],
  [["--rehearsal", "--k0s", "none"], "--k0s none: a release must contain the k0s"],
  [[...SIGNED, "--arch", "amd64"], "--arch needs --rehearsal"],
  [["--rehearsal", "--arch", "riscv64"], "--arch riscv64: expected amd64 or arm64"],
  [["--rehearsal", "--k0s", "/"], "--k0s /: no such file"],
  [["--rehearsal", "--k0s", "/etc/passwd"], "expected a Linux program for amd64 or arm64"],
  [["--rehearsal", "--k0s", "/bin/sh", "--k0s", "/bin/ls"], "/bin/sh is already the k0s for"],
  [[...SIGNED, "--k0s-version", "v1.20.0+k0s.0"], "is not in k0s/k0s.lock.json; run: ./dev k0s add v1.20.0+k0s.0"],
  [[...SIGNED, "--dev-shell"], "usage: ./dev release"],
])("refuses the options %j", (args, message) => {
  expect(() => parseReleaseOptions(args)).toThrow(message);
});

const imageArgsOf = (...args: readonly string[]) => Object.fromEntries(parseReleaseOptions(args)?.imageArgs ?? []);

test("a release has both architectures, and only a rehearsal builds development images", () => {
  const release = expect.arrayContaining(["--release", "--k0s=download"]);
  expect(imageArgsOf(...SIGNED)).toEqual({ amd64: release, arm64: release });
  expect(imageArgsOf("--rehearsal", "--k0s", "sim", "--arch", "AArch64")).toEqual({
    arm64: ["--arch=arm64", "--unlocked-k0s", "--k0s=sim"],
  });
});

test("passes any locked k0s version to the image build, for each architecture that the lock has", () => {
  for (const [k0sVersion, hashes] of Object.entries(k0sVersionLock.versions)) {
    for (const arch of ARCHITECTURE_NAMES) {
      const parse = () => imageArgsOf("--rehearsal", "--arch", arch, "--k0s-version", k0sVersion)[arch];
      if (arch in hashes) expect(parse()).toContain(`--k0s-version=${k0sVersion}`);
      else expect(parse).toThrow(`for ${arch} is not in`);
    }
  }
});

test("a k0s file goes to its own architecture; the other gets the simulator only in a rehearsal", () => {
  const [own, other] = HOST_ARCHITECTURE === "amd64" ? ["amd64", "arm64"] : ["arm64", "amd64"];
  expect(imageArgsOf("--rehearsal", "--k0s", process.execPath)).toEqual({
    [own]: expect.arrayContaining([`--k0s=${process.execPath}`]),
    [other]: expect.arrayContaining(["--k0s=sim"]),
  });
  expect(imageArgsOf("--rehearsal", "--k0s", process.execPath, "--k0s=download")[other]).toContain("--k0s=download");
  expect(() => imageArgsOf("--rehearsal", "--k0s", process.execPath, "--arch", other)).toThrow(`is for ${own}, but`);
  expect(imageArgsOf(...SIGNED, "--k0s", process.execPath)[other]).toContain("--k0s=download");
});

test("the program reports the version of package.json when it runs from source", async () => {
  expect(version).toBe(await readBuildVersion(false));
});

test("corium-grow.service runs on the disk images", () => {
  const unit = readSource("iso/rootfs/usr/lib/systemd/system/corium-grow.service");
  expect(unit).toContain(`ConditionKernelCommandLine=corium.installation=${DISK_IMAGE_INSTALLATION_ID}\n`);
});

describe("the commands in the guide on verifying a download", () => {
  const script = [...readSource("docs/guides/verify-a-download.md").matchAll(/```sh\n(.*)\n/g)].map(([, line]) => line);
  const [ours, theirs] = ["ours", "theirs"].map((name) => ensureDevelopmentSigner(join(root, name)));
  const verify = (cwd: string): boolean => Bun.spawnSync(["sh", "-ec", script.join("\n")], { cwd }).success;
  function publish(signer = ours): string {
    const directory = mkdtempSync(join(root, "release-"));
    writeFileSync(join(directory, "corium.iso"), "image");
    if (signer !== undefined) writeSignedChecksums(directory, signer);
    return directory;
  }

  test("accept a release", () => {
    expect([script.length, verify(publish())]).toEqual([3, true]);
  });

  test.each(["corium.iso", "SHA256SUMS"])("refuse a changed %s", (name) => {
    const directory = publish();
    appendFileSync(join(directory, name), "\n");
    expect(verify(directory)).toBe(false);
  });

  test("refuse a signature of another key", () => {
    const directory = publish();
    const forger = ["-signer", theirs?.certificate ?? "", "-inkey", theirs?.key ?? ""];
    const argv = [
      "openssl",
      "cms",
      "-sign",
      "-binary",
      ...forger,
      "-in",
      "SHA256SUMS",
      "-outform",
      "PEM",
      "-out",
      "SHA256SUMS.sig",
    ];
    expect(Bun.spawnSync(argv, { cwd: directory }).success).toBe(true);
    expect(verify(directory)).toBe(false);
  });
});

test("a private key in the certificate file is not published", () => {
  const { key, certificate } = ensureDevelopmentSigner(join(root, "combined"));
  const combined = join(root, "combined.pem");
  copyFileSync(certificate, combined);
  appendFileSync(combined, readFileSync(key));
  const directory = mkdtempSync(join(root, "release-"));
  writeSignedChecksums(directory, { key: combined, certificate: combined });
  expect(readFileSync(join(directory, "corium-signing.pem"), "utf8")).toBe(readFileSync(certificate, "utf8"));
});
