/** Runs the initramfs's download loop on simulated interfaces. Time passes only when the script sleeps or waits. */
import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const directory = mkdtempSync(join(tmpdir(), "initramfs-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));
const scripts = ["corium", "corium-network"]
  .map((name) => readFileSync(join(import.meta.dir, "initramfs/scripts", name), "utf8"))
  .join("");

/** The second from which an interface has each of these. The default is 0. */
interface Port {
  readonly carrier?: number;
  readonly dhcp?: number;
  readonly server?: number;
  readonly bootFile?: string;
}

const NEVER = 99_999;
const URL = "http://server/root.squashfs";
const BOOTED_FROM_ETH1 = "BOOTIF=01-52-54-00-00-00-A1";

const SIMULATION = `now=0 bb=busybox configured=
corium_uptime() { echo "$now"; }
sleep() { now=$((now + $1)); [ "$now" -lt 2000 ] || { echo "still waiting"; exit; }; }
has() { eval "[ $now -ge \\$$1_$2 ]"; }
corium_say() { echo "$*"; }
corium_has_carrier() { has "$1" carrier; }
wait_for_udev() { :; }
netinfo_to_resolv_conf() { :; }
ipconfig() {
  asked="$3"
  has "$interface" dhcp || { sleep "$2"; return 1; }
  configured="$configured$interface"
  eval "echo \\"filename='\\$$interface""_file'\\"" >"run/net-$interface.conf"
}
busybox() {
  case "$*" in
  *flush*) configured="\${configured#"$6"}" ;;
  wget*) has "$interface" server || { echo unreachable >&2; return 1; } ;;
  esac
}`;

/** Returns the console's lines. The last one has the interfaces with an address, the URL and ipconfig's argument. */
function download(ports: readonly Port[], variables = "", location = URL): readonly string[] {
  const root = mkdtempSync(join(directory, "root-"));
  mkdirSync(join(root, "run/corium"), { recursive: true });
  const facts = ports.map(({ carrier = 0, dhcp = 0, server = 0, bootFile = "" }, index) => {
    const name = `eth${index}`;
    mkdirSync(join(root, "sys/class/net", name, "device"), { recursive: true });
    writeFileSync(join(root, "sys/class/net", name, "address"), `52:54:00:00:00:a${index}\n`);
    return `${name}_carrier=${carrier} ${name}_dhcp=${dhcp} ${name}_server=${server} ${name}_file=${bootFile}`;
  });
  const commands = `corium_start_network; corium_fetch ${location} file; echo "$configured $url $asked"`;
  const script = [scripts.replaceAll(/\/(?:run|sys|etc)\//g, `${root}$&`), SIMULATION, ...facts, variables, commands];
  writeFileSync(join(root, "script"), script.join("\n"));
  const result = Bun.spawnSync(["/bin/sh", "script"], { cwd: root, env: { PATH: "/usr/bin:/bin" } });
  expect(result.stderr.toString()).toBe("");
  return result.stdout.toString().trimEnd().split("\n");
}

test("waits half an hour for DHCP, and reports each reason once", () => {
  expect(download([{ carrier: 35, dhcp: 1800 }])).toEqual([
    "configuring the network",
    "waiting for the network: eth0 has no carrier",
    "waiting for the network: eth0 got no address",
    `downloading ${URL}`,
    `eth0 ${URL} :::::eth0:`,
  ]);
});

test("waits for the boot loader's interface although another one could reach the server", () => {
  expect(download([{}, { carrier: 35 }], BOOTED_FROM_ETH1).at(-1)).toStartWith("eth1 ");
});

test.each<[string, readonly Port[], string]>([
  ["no interface is named", [{ server: NEVER }, { server: NEVER }, { carrier: 35 }], ""],
  ["the boot loader's does not reach it", [{ dhcp: NEVER }, { server: NEVER }, {}], BOOTED_FROM_ETH1],
  ["the boot loader's has no carrier", [{ server: NEVER }, { carrier: NEVER }, {}], BOOTED_FROM_ETH1],
])("finds the interface that reaches the server, and leaves no other address, if %s", (_, ports, variables) => {
  expect(download(ports, variables).at(-1)).toStartWith("eth2 ");
});

test("takes a relative location from the network that names a boot file", () => {
  const lines = download([{}, { carrier: 35, bootFile: "http://server/boot.ipxe" }], "", "root.squashfs");
  expect(lines).toContain("corium.root=root.squashfs is not a URL, and DHCP on eth0 names none");
  expect(lines.at(-1)).toStartWith(`eth1 ${URL} `);
});

test.each([
  ["dhcp", ":::::eth1:dhcp"],
  [":::::eth0:dhcp", ":::::eth0:dhcp"],
  [
    "192.0.2.9::192.0.2.1:255.255.255.0:n1::none:192.0.2.53",
    "192.0.2.9::192.0.2.1:255.255.255.0:n1:eth1:none:192.0.2.53",
  ],
])("passes ip=%s on to ipconfig", (value, argument) => {
  expect(download([{}, {}], `IP=${value} ${BOOTED_FROM_ETH1}`).at(-1)).toEndWith(` ${argument}`);
});

test("never uses another interface than the one that ip= names", () => {
  expect(download([{}, { dhcp: NEVER }], "IP=:::::eth1:dhcp").at(-1)).toBe("still waiting");
});
