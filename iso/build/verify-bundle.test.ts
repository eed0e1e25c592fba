// needs: root, rauc, mksquashfs, veritysetup
/** Verifies real bundles against a small image whose only program is the host's RAUC. */
import { afterAll, expect, setDefaultTimeout } from "bun:test";
import { randomBytes } from "node:crypto";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { testNeeding } from "../../test/runner/needs.ts";
import { sampleListedRelease } from "../../test/support/releases.ts";
import { issueSigningCertificate, type TestSigningCertificate } from "../../test/support/signing-pki.ts";
import { prepareSigningArguments, renderManifestAndRaucFiles } from "./bundle.ts";
import { runBuildTool } from "./run.ts";
import { verifyBundleAgainstImage } from "./verify-bundle.ts";

setDefaultTimeout(120_000);
const NEEDS = ["root", "rauc", "mksquashfs"];
const top = mkdtempSync(join(tmpdir(), "corium-verify-"));
afterAll(() => rmSync(top, { recursive: true }));

function writeTree(directory: string, files: Readonly<Record<string, string | Uint8Array>>): string {
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), content);
  }
  return directory;
}

function copyHostRauc(rootfs: string): string {
  const rauc = Bun.which("rauc") ?? "";
  mkdirSync(rootfs);
  runBuildTool(["cp", "--parents", "-L", rauc, ...(runBuildTool(["ldd", rauc]).match(/\/\S+/g) ?? []), rootfs]);
  return rootfs;
}
let rootfs: string | undefined;

function signAndVerify(chain: readonly TestSigningCertificate[], trusted: readonly TestSigningCertificate[]): void {
  rootfs ??= copyHostRauc(join(top, "rootfs"));
  const pemOf = (all: typeof chain): string => all.map(({ certificate }) => certificate).join("");
  const work = writeTree(mkdtempSync(join(top, "work-")), {
    "key.pem": chain[0]?.privateKey ?? "",
    "cert.pem": pemOf(chain),
    "content/root.img": randomBytes(32_768),
    "content/manifest.raucm": "[update]\ncompatible=c\n[bundle]\nformat=verity\n[image.rootfs]\nfilename=root.img\n",
  });
  const [image, bundle] = [join(work, "image"), join(work, "bundle")];
  const tree = writeTree(join(work, "tree"), renderManifestAndRaucFiles(sampleListedRelease("1.0.0"), pemOf(trusted)));
  runBuildTool(["mksquashfs", tree, image, "-quiet"]);
  const signing = prepareSigningArguments({ key: join(work, "key.pem"), certificate: join(work, "cert.pem") }, work);
  runBuildTool(["rauc", "bundle", ...signing, join(work, "content"), bundle]);
  verifyBundleAgainstImage(bundle, { image, rootfs, work });
}

const [current, next] = [await issueSigningCertificate("releases"), await issueSigningCertificate("releases")];

testNeeding(NEEDS, "accepts both keys during a rotation, even if they have the same subject", () => {
  for (const signer of [current, next]) expect(() => signAndVerify([signer], [current, next])).not.toThrow();
});

testNeeding(NEEDS, "a bundle carries its intermediate CAs, so the keyring needs only the root", async () => {
  const root = await issueSigningCertificate("root", { isCa: true });
  const upper = await issueSigningCertificate("upper", { isCa: true, issuer: root });
  const lower = await issueSigningCertificate("lower", { isCa: true, issuer: upper });
  const leaf = await issueSigningCertificate("leaf", { issuer: lower });
  expect(() => signAndVerify([leaf, lower, upper, root], [root])).not.toThrow();
});

testNeeding(NEEDS, "refuses a bundle that the image's RAUC refuses, with RAUC's reason", async () => {
  expect(() => signAndVerify([next], [current])).toThrow(/would refuse its upgrade bundle: .*self.signed/);
  const codeOnly = await issueSigningCertificate("code", { usages: ["codeSigning"] });
  expect(() => signAndVerify([codeOnly], [codeOnly])).toThrow(/would refuse its upgrade bundle: .*purpose/);
});
