import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { DRIVER_GROUPS, type DriverLocation } from "../required-modules.ts";
import { checkDrivers, readModuleIndex } from "./module-check.ts";

const parent = mkdtempSync(join(tmpdir(), "corium-drivers-"));
afterAll(() => rmSync(parent, { recursive: true }));

const MODULES = "usr/lib/modules/6.12";
const fileOf = (name: string): string => `kernel/drivers/${name.replaceAll("_", "-")}.ko.xz`;

/** Creates a tree with every required driver. In its kernel, i915 depends on cec, and nvme is built in. */
function createCompleteTree(absentFromKernel?: string) {
  const root = mkdtempSync(join(parent, "root-"));
  const write = (path: string, text = ""): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  };
  const names = ["cec", ...DRIVER_GROUPS.flatMap(({ modules }) => modules)].filter(
    (name) => name !== "nvme" && name !== absentFromKernel,
  );
  for (const name of names) write(`${MODULES}/${fileOf(name)}`);
  for (const file of DRIVER_GROUPS.flatMap(({ firmware = [] }) => firmware)) write(`usr/lib/firmware/${file}`);
  const lines = names.map((name) => `${fileOf(name)}:${name === "i915" ? ` ${fileOf("cec")}` : ""}\n`);
  write(`${MODULES}/modules.dep`, lines.join(""));
  write(`${MODULES}/modules.builtin`, "kernel/drivers/nvme/host/nvme.ko\n");
  const index = readModuleIndex(join(root, MODULES));
  const check =
    (location: DriverLocation, hasBackports = false) =>
    () =>
      checkDrivers(root, location, index, { architecture: "amd64", hasBackports });
  return { root, check };
}

test("accepts a tree with every driver, whether it is a module or built in", () => {
  expect(createCompleteTree().check("root", true)).not.toThrow();
});

test.each([
  [`${MODULES}/${fileOf("xhci_pci")}`, "the module xhci_pci is missing"],
  [`${MODULES}/${fileOf("cec")}`, "the module cec is missing, which i915 needs"],
  ["usr/lib/firmware/rtl_nic/rtl8125b-2.fw", "the firmware rtl_nic/rtl8125b-2.fw is missing"],
])("fails the build if %s was pruned", (path, message) => {
  const { root, check } = createCompleteTree();
  rmSync(join(root, path));
  expect(check("root")).toThrow(message);
});

test("follows the links between firmware files", () => {
  const { root, check } = createCompleteTree();
  const link = join(root, "usr/lib/firmware/intel/ice/ddp/ice.pkg");
  rmSync(link);
  symlinkSync("ice-1.pkg", link);
  expect(check("root")).toThrow("ice.pkg is missing");
  writeFileSync(join(dirname(link), "ice-1.pkg"), "");
  expect(check("root")).not.toThrow();
});

test("requires a newer network driver only with backports, and not in the initramfs for disks", () => {
  const { check } = createCompleteTree("dwmac_motorcomm");
  expect(check("initrd-net")).not.toThrow();
  expect(check("initrd", true)).not.toThrow();
  expect(check("initrd-net", true)).toThrow("the kernel has no module dwmac_motorcomm");
});
