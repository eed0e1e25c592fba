// needs: network namespaces, dnsmasq, curl, Node 26
/** Runs the network boot server with the real dnsmasq, on a LAN of network namespaces. */
import { afterAll, expect, setDefaultTimeout } from "bun:test";
import { chmodSync, cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  readChildPids,
  readFileOrEmpty,
  runOnSandboxHost,
  runProgramOrThrow,
} from "../../sandbox/container/process.ts";
import { until } from "../../sandbox/until.ts";
import { LAN_LAPTOP_ADDRESS, createTestLan, runIpCommands } from "../../test/netboot/lan.ts";
import { NETBOOT_SERVER_SOURCE, startNetbootProcess } from "../../test/netboot/server.ts";
import { nodeJsBinDirectory, testNeeding } from "../../test/runner/needs.ts";
import { listPxeFiles } from "./image.ts";

setDefaultTimeout(120_000);

const NEEDS = ["network namespaces", "dnsmasq", "curl"];
const MACS = { first: "52:54:00:00:00:11", second: "52:54:00:00:00:12", stranger: "52:54:00:00:00:99" };

async function createSite() {
  const lan = await createTestLan();
  const image = join(lan.directory, "pxe");
  mkdirSync(join(image, "ipxe"), { recursive: true });
  for (const name of [...listPxeFiles("amd64"), "private.txt"]) writeFileSync(join(image, name), `content of ${name}`);
  writeFileSync(join(image, "architecture"), "amd64\n");
  const bundle = join(lan.directory, "server.mjs");
  await runProgramOrThrow([process.execPath, "build", "--target=node", `--outfile=${bundle}`, NETBOOT_SERVER_SOURCE]);
  await runProgramOrThrow(["chmod", "-R", "a+rX", lan.directory]);
  const machines = [
    { name: "first", mac: MACS.first, overlayBase64: btoa("key of first") },
    { name: "second", mac: MACS.second, prefersDisk: true },
  ];
  return {
    lan,
    bundle,
    options: { image, interfaceName: "eth0", machines },
    first: await lan.addHost("192.0.2.11", MACS.first),
    second: await lan.addHost("192.0.2.12", MACS.second),
    stranger: await lan.addHost("192.0.2.99", MACS.stranger),
  };
}

let created: ReturnType<typeof createSite> | undefined;
const getSite = () => (created ??= createSite());
afterAll(async () => (await created)?.lan.close());

const curl = (host: readonly string[], ...args: readonly string[]) =>
  runOnSandboxHost([...host, "curl", "--disable", "--silent", "--noproxy", "*", "--path-as-is", ...args]);
const getPath = async (host: readonly string[], path: string, ...args: readonly string[]): Promise<string> =>
  (await curl(host, ...args, "--write-out", " %{http_code}", `http://${LAN_LAPTOP_ADDRESS}:7480/${path}`)).stdout;
const get = (host: readonly string[], name: string, ...args: readonly string[]) =>
  getPath(host, `amd64/${name}`, ...args);
const simulateSudo = (rootHome: string): readonly string[] => [
  "env",
  `HOME=${rootHome}`,
  "SUDO_UID=65534",
  "SUDO_COMMAND=/usr/bin/cctl cluster apply --netboot x",
];
const isRunning = (pid: number | undefined): boolean => /^State:\s+[^Z]/m.test(readFileOrEmpty(`/proc/${pid}/status`));

testNeeding(NEEDS, "answers only listed machines, offers no address, and lists the others", async () => {
  const { lan, options, first } = await getSite();
  await using server = await startNetbootProcess(lan.laptop, options);
  const client = join(import.meta.dir, "../../test/netboot/pxe-client.main.ts");
  const response = await runProgramOrThrow([...first, process.execPath, client, MACS.stranger, MACS.first]);
  expect(JSON.parse(response)).toEqual({ mac: MACS.first, offeredAddress: "0.0.0.0" });
  await until("the log line", async () => (await server.state()).machines["first"]?.stage === "loading iPXE");
  expect(await server.state()).toMatchObject({
    unknownMacs: [MACS.stranger],
    reports: [`ignored a network boot request from ${MACS.stranger}, which is not in the cluster file`],
  });
  const sockets = await runProgramOrThrow([...lan.laptop, "ss", "-4", "-Htuln"]);
  expect(sockets.match(/\S+:\d+/g)?.toSorted()).toEqual([
    "0.0.0.0%eth0:4011",
    "0.0.0.0%eth0:67",
    "192.0.2.2:69",
    "192.0.2.2:7480",
  ]);
});

testNeeding(
  NEEDS,
  "waits for an installed machine to boot in either way, and for others to boot from the network",
  async () => {
    const { lan, options } = await getSite();
    await using server = await startNetbootProcess(lan.laptop, options);
    expect((await server.state()).machines).toEqual({
      first: { stage: "waiting for it to boot from the network", addresses: [] },
      second: { stage: "waiting for it to boot, from its disk or from the network", addresses: [] },
    });
  },
);

for (const [runtime, needs, program] of [
  ["Bun", NEEDS, process.execPath],
  ["Node", [...NEEDS, "Node 26"], join(nodeJsBinDirectory, "node")],
] as const) {
  testNeeding(needs, `serves each machine its own overlay, and only the PXE files, under ${runtime}`, async () => {
    const { lan, options, bundle, first, second, stranger } = await getSite();
    await using server = await startNetbootProcess(lan.laptop, options, [program, bundle]);
    expect(await get(first, "overlay.img")).toBe("key of first 200");
    expect(await get(second, "overlay.img")).toEndWith(" 500");
    for (const name of ["overlay.img", "start.ipxe", "vmlinuz"]) expect(await get(stranger, name)).toEndWith(" 403");
    for (const name of ["private.txt", "ipxe/../private.txt", ""]) expect(await get(first, name)).toEndWith(" 404");
    expect(await get(first, "start.ipxe")).not.toContain("sanboot");
    expect(await get(second, "start.ipxe")).toContain("sanboot");
    expect(await get(first, "find-disk.img", "--range", "3-6")).toBe("tent 206");
    expect((await server.state()).machines["first"]?.addresses).toEqual([]);
    expect(await get(first, "root.squashfs")).toBe("content of root.squashfs 200");
    const { machines, reports } = await server.state();
    expect(machines["first"]).toEqual({ stage: "downloading the root image", addresses: ["192.0.2.11"] });
    expect(reports[0]).toBe("second cannot boot the installer: the store is locked");
    expect((await curl(first, `tftp://${LAN_LAPTOP_ADDRESS}/snponly.efi`)).stdout).toBe("content of ipxe/snponly.efi");
    expect((await curl(first, `tftp://${LAN_LAPTOP_ADDRESS}/private.txt`)).stdout).toBe("");
  });
}

testNeeding(NEEDS, "serves each machine the files of its architecture, and reports when they are missing", async () => {
  const { lan, options, first } = await getSite();
  const image = join(lan.directory, "mixed");
  for (const name of ["pxe-amd64", "pxe-arm64"]) cpSync(options.image, join(image, name), { recursive: true });
  const start = () => startNetbootProcess(lan.laptop, { ...options, image });
  await expect(start()).rejects.toThrow(/both \S+pxe-amd64 and \S+pxe-arm64 have PXE files for amd64/);
  writeFileSync(join(image, "pxe-arm64/architecture"), "arm64\r\n");
  writeFileSync(join(image, "pxe-arm64/vmlinuz"), "arm64 kernel");
  rmSync(join(image, "pxe-arm64/find-disk.img"));
  {
    await using _ = await start();
    expect(await getPath(first, "amd64/vmlinuz")).toBe("content of vmlinuz 200");
    expect(await getPath(first, "arm64/vmlinuz")).toBe("arm64 kernel 200");
    expect(await getPath(first, "arm64/start.ipxe")).toContain(
      "chain --autofree http://192.0.2.2:7480/arm64/boot.ipxe",
    );
    for (const path of ["vmlinuz", "riscv64/vmlinuz"]) expect(await getPath(first, path)).toEndWith(" 404");
    expect((await curl(first, `tftp://${LAN_LAPTOP_ADDRESS}/ipxe-arm64.efi`)).stdout).toContain("ipxe-arm64.efi");
  }
  await using amd64Only = await startNetbootProcess(lan.laptop, options);
  expect(await getPath(first, "arm64/start.ipxe")).toEndWith(" 404");
  expect((await amd64Only.state()).reports).toEqual([expect.stringContaining("first is an arm64 machine")]);
});

testNeeding(NEEDS, "dnsmasq ends with a killed cctl, and the server can start again", async () => {
  const { lan, options } = await getSite();
  const server = await startNetbootProcess(lan.laptop, options);
  const [dnsmasq] = readChildPids(server.pid);
  expect(isRunning(dnsmasq)).toBe(true);
  await expect(startNetbootProcess(lan.laptop, options)).rejects.toThrow(
    "TCP port 7480 on 192.0.2.2 is already in use",
  );
  await server.kill();
  await using again = await startNetbootProcess(lan.laptop, options);
  await until("dnsmasq to end", async () => !isRunning(dnsmasq));
  for (const pid of readChildPids(again.pid)) process.kill(pid, "SIGKILL");
  expect(await until("the failure", async () => (await again.state()).failure)).toContain("dnsmasq stopped (SIGKILL)");
});

testNeeding(NEEDS, "under sudo, cctl and dnsmasq run as the user, and dnsmasq still ends with cctl", async () => {
  const { lan, options, bundle, first } = await getSite();
  const sudo = simulateSudo(lan.directory);
  const server = await startNetbootProcess([...lan.laptop, ...sudo], options, [process.execPath, bundle]);
  const [dnsmasq] = readChildPids(server.pid);
  expect(readFileSync(`/proc/${server.pid}/status`, "utf8")).toMatch(/^Uid:\t0\t65534\t/m);
  expect(readFileSync(`/proc/${dnsmasq}/status`, "utf8")).toMatch(/^Uid:\t65534\t65534\t65534/m);
  expect((await curl(first, `tftp://${LAN_LAPTOP_ADDRESS}/snponly.efi`)).stdout).toBe("content of ipxe/snponly.efi");
  await server.kill();
  await until("dnsmasq to end", async () => !isRunning(dnsmasq));
});

testNeeding(NEEDS, "explains why it cannot start", async () => {
  const { lan, options, bundle } = await getSite();
  const failure = (change: Partial<typeof options>, prefix: readonly string[] = []): Promise<string> =>
    startNetbootProcess([...lan.laptop, ...prefix], { ...options, ...change }, [process.execPath, bundle]).then(
      (server) => server.kill().then(() => "started"),
      (error: Error) => error.message,
    );
  expect(await failure({ interfaceName: "eth7" })).toMatch(/eth7 does not exist\n.*eth0 \(192.0.2.2\)/);
  await runIpCommands(lan.laptop, ["link add bare up type bridge"]);
  expect(await failure({ interfaceName: "bare" })).toContain("has no IPv4 address");
  expect(await failure({}, ["setpriv", "--bounding-set=-all"])).toMatch(/needs root[^]*with sudo/);
  const hideSbin = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs none /usr/sbin && PATH=/none exec "$@"', "sh"];
  expect(await failure({}, hideSbin)).toMatch(/needs dnsmasq[^]*install dnsmasq-base/);

  const holdPort = `require("dgram").createSocket("udp4").bind(69, () => console.log("bound"))`;
  await using tftp = Bun.spawn([...lan.laptop, process.execPath, "-e", holdPort]);
  await tftp.stdout.getReader().read();
  expect(await failure({})).toContain("a port for network boot is already in use");
  tftp.kill();
  await tftp.exited;

  expect(await failure({ image: lan.directory })).toBe("started");
  expect(await failure({ image: bundle })).toContain(`--netboot ${options.image}`);
  expect(await failure({ image: join(options.image, "ipxe") })).toContain("has no boot.ipxe");
  const baked = join(lan.directory, "baked");
  cpSync(options.image, baked, { recursive: true });
  writeFileSync(join(baked, "baked.img"), "");
  expect(await failure({ image: baked })).toContain("has an embedded document");
});

testNeeding(NEEDS, "refuses PXE files that it could not serve, and reports one that becomes unreadable", async () => {
  const { lan, options, bundle, first } = await getSite();
  const image = join(lan.directory, `my "own" #2 pxe`);
  cpSync(options.image, image, { recursive: true });
  await runProgramOrThrow(["chmod", "-R", "a+rX", image]);
  const start = (prefix: readonly string[]) =>
    startNetbootProcess([...lan.laptop, ...prefix], { ...options, image }, [process.execPath, bundle]);
  const sudo = simulateSudo(lan.directory);
  for (const [name, prefix, message] of [
    ["root.squashfs", sudo, "root.squashfs cannot be accessed: permission denied"],
    ["ipxe", sudo, "undionly.kpxe cannot be accessed: permission denied"],
    [".", sudo, "architecture cannot be accessed: permission denied"],
    ["ipxe/snponly.efi", [], "snponly.efi, because it is not world-readable"],
  ] as const) {
    chmodSync(join(image, name), 0o700);
    await expect(start(prefix)).rejects.toThrow(`${message}\n  hint: run: sudo chmod -R a+rX`);
    chmodSync(join(image, name), 0o755);
  }

  await using server = await start(sudo);
  expect((await curl(first, `tftp://${LAN_LAPTOP_ADDRESS}/snponly.efi`)).stdout).toBe("content of ipxe/snponly.efi");
  chmodSync(join(image, "vmlinuz"), 0o700);
  await get(first, "vmlinuz");
  const report = await until("the report", async () => (await server.state()).reports[0]);
  expect(report).toMatch(/^first cannot boot the installer: .*vmlinuz cannot be accessed/);
  writeFileSync(join(image, "vmlinuz"), "");
  await expect(start([])).rejects.toThrow("vmlinuz is empty");
});
