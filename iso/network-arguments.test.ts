/** Tests what the image adds to the network configuration from the kernel command line. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const lib = join(import.meta.dir, "rootfs/usr/lib");
const root = mkdtempSync(join(tmpdir(), "network-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

/** Writes a network file as systemd-network-generator would, and returns the drop-in that our script adds to it. */
function generateDropIn(name: string, network: string): string | undefined {
  const directory = join(root, "run/systemd/network");
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { recursive: true });
  cpSync(join(lib, "systemd/network"), join(root, "usr/lib/systemd/network"), { recursive: true });
  writeFileSync(join(directory, name), network);
  const result = Bun.spawnSync(["sh", join(lib, "corium/dhcp-unless-told")], {
    env: { ...process.env, CORIUM_ROOT: root },
  });
  expect([result.exitCode, result.stderr.toString()]).toEqual([0, ""]);
  const added = join(directory, `${name}.d/50-corium.conf`);
  return existsSync(added) ? readFileSync(added, "utf8") : undefined;
}

const matchAllLinks = "[Match]\nKind=!*\nType=!loopback\n\n[Link]\n\n[Network]\n";

test("keeps DHCP on for all links when only nameserver= is given", () => {
  const added = generateDropIn("71-default.network", `${matchAllLinks}DNS=192.0.2.53\n\n[DHCP]\n`);
  expect(added).toContain("[Network]\nDHCP=yes\nIPv6AcceptRA=yes\n");
  expect(added).toContain("[DHCPv4]\nClientIdentifier=mac\n");
  // A [Match] section in the drop-in would be merged with the existing one.
  expect(added).not.toContain("Match");
  expect(added).not.toContain("Type=");
  const unit = readFileSync(join(lib, "systemd/system/systemd-network-generator.service.d/50-corium.conf"), "utf8");
  expect(unit).toContain("\nExecStartPost=-/usr/lib/corium/dhcp-unless-told\n");
});

test("keeps DHCP on for a link that only has a route", () => {
  const route =
    "[Match]\nName=eth0\n\n[Link]\n\n[Network]\n\n[DHCP]\n\n[Route]\nDestination=10.0.0.0/8\nGateway=192.0.2.1\n";
  expect(generateDropIn("70-eth0.network", route)).toContain("DHCP=yes");
});

test.each([
  ["ip=off", `${matchAllLinks}DHCP=no\nLinkLocalAddressing=no\nIPv6AcceptRA=no\nDNS=192.0.2.53\n`],
  ["ip=dhcp", `${matchAllLinks}DHCP=ipv4\n`],
  ["an address", `${matchAllLinks}\n[DHCP]\n\n[Address]\nAddress=192.0.2.2/24\n`],
  ["a part of a bond", "[Match]\nName=eth0\n\n[Network]\nBond=bond0\n"],
  ["the trunk below a VLAN", "[Match]\nName=eth0\n\n[Network]\nVLAN=eth0.5\n"],
])("leaves %s unchanged", (_, network) => {
  expect(generateDropIn("70-eth0.network", network)).toBeUndefined();
});
