/** Tests the script that keeps the links' DNS servers away from pods. networkctl and resolvectl are fakes. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { CONSOLE_LEASE_FILE, renderDnsFiles, RESOLVED_CONFIG_FILE } from "../render/network.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const lib = join(import.meta.dir, "rootfs/usr/lib");
const directory = mkdtempSync(join(tmpdir(), "dns-routes-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const LINKS = `  1 lo    loopback carrier  unmanaged
  4 host0 ether    routable configured
 12 bond0 bond     carrier  configuring`;
writeFileSync(join(directory, "networkctl"), `#!/bin/sh\necho '${LINKS}'\n`, { mode: 0o755 });
writeFileSync(join(directory, "resolvectl"), '#!/bin/sh\necho "$@"\n[ "$2" != "$FAILING_LINK" ]\n', { mode: 0o755 });

/** Returns a function that sets a node's `dns`, runs the script, and returns its exit code and resolvectl calls. */
function createNode(root = mkdtempSync(join(directory, "root-"))) {
  const config = join(root, RESOLVED_CONFIG_FILE);
  for (const path of [dirname(config), join(root, "run")]) mkdirSync(path, { recursive: true });
  return (servers: string[], failingLink = "", useDhcpDomains = true) => {
    writeFileSync(
      config,
      renderDnsFiles({ dns: { servers, search: ["example.net"], useDhcpDomains } })[0]?.content ?? "",
    );
    const result = Bun.spawnSync(["sh", join(lib, "corium/dns-routes")], {
      env: { PATH: `${directory}:/usr/bin:/bin`, CORIUM_ROOT: root, FAILING_LINK: failingLink },
    });
    return [result.exitCode, result.stdout.toString()];
  };
}

test("no link is a default route for DNS while dns.servers is set, and other nodes are left alone", () => {
  const run = createNode();
  expect(run([])).toEqual([0, ""]);
  expect(run(["192.0.2.53"])).toEqual([0, "default-route 4 no\ndefault-route 12 no\n"]);
  expect(run([])).toEqual([0, "revert 4\nrevert 12\n"]);
  expect(run([])).toEqual([0, ""]);
});

test("the links have no search domains while dns.useDhcpDomains is false, and get them back afterwards", () => {
  const run = createNode();
  const [revert, servers] = ["revert 4\nrevert 12\n", ["192.0.2.53", "192.0.2.54"]];
  const both = "default-route 4 no\ndomain 4 \ndefault-route 12 no\ndomain 12 \n";
  expect(run([], "", false)).toEqual([0, "domain 4 \ndomain 12 \n"]);
  expect(run(servers, "", false)).toEqual([0, revert + both]);
  expect(run(servers, "", false)).toEqual([0, both]);
  expect(run(servers)).toEqual([0, `${revert}default-route 4 no\ndefault-route 12 no\n`]);
});

test("the links' servers stay while the console has added a lease", () => {
  const root = mkdtempSync(join(directory, "root-"));
  const run = createNode(root);
  run(["192.0.2.53"]);
  mkdirSync(dirname(join(root, CONSOLE_LEASE_FILE)));
  writeFileSync(join(root, CONSOLE_LEASE_FILE), "");
  expect(run(["192.0.2.53"])).toEqual([0, "revert 4\nrevert 12\n"]);
});

test("a failure on one link does not stop the others, and the next run tries again", () => {
  const run = createNode();
  expect(run(["192.0.2.53"], "4")).toEqual([1, "default-route 4 no\ndefault-route 12 no\n"]);
  expect(run([], "4")).toEqual([1, "revert 4\nrevert 12\n"]);
  expect(run([])).toEqual([0, "revert 4\nrevert 12\n"]);
});

test("the units are enabled, and the service runs before k0s on nodes with dns settings", () => {
  const preset = readFileSync(join(lib, "systemd/system-preset/00-corium.preset"), "utf8");
  expect(preset).toContain("enable corium-dns-routes.path\nenable corium-dns-routes.service\n");
  const service = readFileSync(join(lib, "systemd/system/corium-dns-routes.service"), "utf8");
  expect(service).toContain(`ConditionPathExists=|${RESOLVED_CONFIG_FILE}\n`);
  expect(service).toContain("Before=k0scontroller.service k0sworker.service\n");
});

test("handles a link that adds its servers while the script runs", () => {
  const root = mkdtempSync(join(directory, "root-"));
  const [config, servers] = [join(root, RESOLVED_CONFIG_FILE), join(root, "run/systemd/resolve/resolv.conf")];
  for (const path of [config, servers]) mkdirSync(dirname(path), { recursive: true });
  writeFileSync(config, "DNS=192.0.2.53\n");
  // The bond and its server appear just after the first listing.
  const networkctl = `#!/bin/sh
echo '4 host0 ether routable configured'
if [ -e '${servers}' ]; then echo '12 bond0 bond routable configured'; fi
echo 'nameserver 192.0.2.1' >'${servers}'
`;
  writeFileSync(join(root, "networkctl"), networkctl, { mode: 0o755 });
  const { exitCode, stdout } = Bun.spawnSync(["sh", join(lib, "corium/dns-routes")], {
    env: { PATH: `${root}:${directory}:/usr/bin:/bin`, CORIUM_ROOT: root },
  });
  expect([exitCode, stdout.toString()]).toEqual([0, "default-route 4 no\ndefault-route 4 no\ndefault-route 12 no\n"]);
});
