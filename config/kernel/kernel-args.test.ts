import { expect, test } from "bun:test";
import { listDocumentKernelArgs } from "./kernel-args.ts";
import { parseDocument } from "../load.ts";

const parseNode = (node: object) => parseDocument(`role: single\nnode: ${JSON.stringify(node)}\n`, { nowMs: 0 });

test.each([
  "nvme_core.default_ps_max_latency_us=0",
  "pcie_aspm=off",
  "iommu.passthrough=1",
  "nomodeset",
  "module_blacklist=iTCO_wdt",
  "iTCO_wdt.heartbeat=60",
  "vfio-pci.ids=10de:1b80,10de:10f0",
  "video=HDMI-A-1:1024x768@60",
  "isolcpus=managed_irq,2-7",
  "acpi_osi=!",
  "console=ttyS1,115200n8",
  "rootdelay=20",
  "systemd.log_level=debug",
  "memmap=4K$0x1000",
  "ivrs_ioapic[4]=00:14.0",
  "pci=resource_alignment=20@00:1f.0;20@00:1f.1",
  "-ivrs_ioapic[4]",
  "-nomodeset",
  "-corium.ntp",
])("accepts %s", (argument) => {
  expect(parseNode({ kernelArgs: [argument] }).findings).toEqual([]);
});

const REFUSED = {
  "open a shell": `init=/bin/sh init[0]=/bin/sh rdinit=/bin/sh break break=top rd.break rd.shell single S 1 emergency rescue
    systemd.debug_shell systemd.debug-shell=1 rd.systemd.debug_shell systemd.unit=rescue.target systemd.run=/bin/sh kgdboc=ttyS0`,
  "configures systemd itself": `systemd.unified_cgroup_hierarchy=1
    systemd.set_credential=a:b systemd.set-credential-binary=a:Yg== systemd.import_credentials=yes
    systemd.mask=corium-trial@B.service systemd.setenv=A=1`,
  dracut: "rd.luks=0 rd.driver.pre=vfio-pci",
  "environment variable": "SYSTEMD_UNIT_PATH=/var LD_PRELOAD=/var/x.so",
  "root filesystem": `root=/dev/sda1 rootflags=rw boot=local rw initrd=x resume=/dev/sda2 dm-mod.create=x
    dm_verity.require_signatures=0 dm-verity.prefetch_cluster=0 roothash=00 luks.options=x`,
  "roll back": "panic=0 panic= softdog.soft_noboot=1",
  reserved: "corium.roothash=00 corium.part.root=x corium.rescue=1 corium.document-args net.naming-scheme=v240",
  "sets a sysctl": "sysctl.kernel.core_pattern=x",
  secret: "site.token=hunter2 wifi.psk=hunter2 url=https://ann:hunter2@example.net/",
  misread: `-- - -a=1 =1 "init=/bin/sh" a="b a='b' a\\b a=\${root} a;b a=* a=? [i]nit=x i[n=]it ini[t] lib6[4] a=b#c a=(hd0) a=é sysctl/vm/x=1`,
};

test.each(
  Object.entries(REFUSED).flatMap(([reason, text]) => text.split(/\s+/).map((argument) => [argument, reason] as const)),
)("refuses %s (%s)", (argument, reason) => {
  const { findings } = parseNode({ kernelArgs: [argument] });
  expect(findings).toMatchObject([
    { severity: "error", path: "node.kernelArgs[0]", message: expect.stringContaining(reason) },
  ]);
  expect(JSON.stringify(findings)).not.toContain("hunter2");
});

test.each([" ", "\t", "\n", "\r", "\u00a0"])("refuses a second argument after %j", (separator) => {
  expect(parseNode({ kernelArgs: [`quiet${separator}break`] }).document).toBeUndefined();
  expect(parseNode({ modules: [{ name: "nbd", options: [`a=1${separator}break`] }] }).document).toBeUndefined();
});

test.each([
  [{ name: "dm-verity", options: ["require_signatures=0"] }, "node.modules[0].options[0]"],
  [{ name: "corium", options: ["rescue=1"] }, "node.modules[0].options[0]"],
  [{ name: "nbd", options: [""] }, "node.modules[0].options[0]"],
  [{ name: "nbd", options: "max_part=8" }, "node.modules[0].options"],
  [{ name: "nbd.ko" }, "node.modules[0].name"],
])("refuses the module %j at %s", (entry, path) => {
  expect(parseNode({ modules: [entry] }).findings).toMatchObject([{ severity: "error", path }]);
});

test("turns module options into kernel arguments, and keeps the order of the others", () => {
  const { document, findings } = parseNode({
    modules: ["nbd", { name: "nf-conntrack", options: ["hashsize=4096"] }],
    kernelArgs: ["hugepagesz=1G", "hugepages=4", "-nomodeset", "hugepagesz=2M", "hugepages=4"],
  });
  expect(findings).toEqual([]);
  expect(listDocumentKernelArgs(document?.node ?? {}).join(" ")).toBe(
    "nf_conntrack.hashsize=4096 hugepagesz=1G hugepages=4 hugepagesz=2M hugepages=4",
  );
});

test("limits the arguments and module options to 1024 characters together", () => {
  const kernelArgs = [`a=${"1".repeat(1022)}`];
  expect(parseNode({ kernelArgs }).findings).toEqual([]);
  expect(parseNode({ kernelArgs, modules: [{ name: "nbd", options: ["a"] }] }).findings).toMatchObject([
    { path: "node.kernelArgs", message: expect.stringContaining("1030 characters together, but the limit is 1024") },
  ]);
});

test.each<[string, readonly string[]]>([
  ["kernelArgs: [isolcpus=2,4-7]", ["node.kernelArgs[0]"]],
  [
    "kernelArgs: [quiet, console=ttyS1,115200n8, pci=noaer,realloc=on,nomsi]",
    ["node.kernelArgs[1]", "node.kernelArgs[3]"],
  ],
  ["modules: [{ name: nbd, options: [ids=a1,b2] }]", ["node.modules[0].options[0]"]],
  ['kernelArgs: ["isolcpus=2,4-7","iommu=pt",quiet,splash, iommu=pt, nomodeset]', []],
  ["kernelArgs:\n  - isolcpus=2,4-7\n  - quiet", []],
])("refuses each new unquoted argument that YAML splits at a comma in %j", (fields, paths) => {
  // cctl parses the document for a node in service without a time.
  for (const [nowMs, severity] of [
    [0, "error"],
    [Number.NaN, "warning"],
  ] as const) {
    expect(parseDocument(`role: single\nnode:\n  ${fields}\n`, { nowMs }).findings).toMatchObject(
      paths.map((path) => ({ severity, path, hint: expect.stringContaining("quote") })),
    );
  }
});
