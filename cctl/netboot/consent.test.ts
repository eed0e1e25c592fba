import { expect, test } from "bun:test";
import { fakeHost } from "../../test/support/fake-host.ts";
import { runCctl } from "../../test/support/run-cctl.ts";
import { listPxeFiles } from "./image.ts";
import { renderStartScript } from "./render.ts";

const CLUSTER_FILE = `machines:
  - { name: plain, role: controller+worker, address: 192.0.2.11, mac: "52:54:00:00:00:11" }
  - { name: system, role: worker, mac: "52:54:00:00:00:12", document: { install: { disk: { serial: A }, encrypt: tpm2 } } }
  - { name: volume, role: worker, mac: "52:54:00:00:00:13", document: { luks: [{ name: v, device: { serial: B } }] } }
`;
/** The interface does not exist, so the command ends before it serves or contacts anything. */
const NETBOOT = ["--netboot", "/pxe", "--interface", "missing0"];
const APPLY = ["cluster", "apply", "-f", "cluster.yaml"];

function createHost() {
  const files = Object.fromEntries(listPxeFiles("amd64").map((name) => [`/pxe/${name}`, "content"]));
  return fakeHost({ files: { ...files, "/pxe/architecture": "amd64", "cluster.yaml": CLUSTER_FILE } });
}

async function apply(flags: readonly string[]) {
  const host = createHost();
  await runCctl(host, ["pki", "init"]);
  return runCctl(host, [...APPLY, ...flags]);
}

test("a wrong interface is rejected before a CA is created", async () => {
  const host = createHost();
  expect((await runCctl(host, [...APPLY, ...NETBOOT])).err).toContain("missing0 does not exist");
  expect(await host.files.stat("/home/ann/.corium")).toEqual({ ok: true, value: null });
});

test.each([true, false])("the start script has the kernel argument only with consent: %p", (acknowledgesPcr7) => {
  const options = { architecture: "amd64", baseUrl: "", prefersDisk: false, isOwnLoader: true } as const;
  const script = renderStartScript({ ...options, acknowledgesPcr7 });
  expect(script.includes("set extra-args corium.luks-pcr7=acknowledged\n")).toBe(acknowledgesPcr7);
});

test("names the machines that need the consent before they boot", async () => {
  expect((await apply(NETBOOT)).err).toMatch(/so system, volume will refuse.*\n.*add --acknowledge-pcr7/);
  const { err } = await apply([...NETBOOT, "--acknowledge-pcr7"]);
  expect(err).toContain("missing0");
  expect(err).not.toContain("will refuse");
});

test("refuses a consent that would not reach the machines", async () => {
  expect((await apply(["--acknowledge-pcr7"])).err).toContain("needs --netboot");
});
