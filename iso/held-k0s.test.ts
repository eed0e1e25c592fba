/** k0s is held back by what it can't do without: addresses that the node was bootstrapped with, overlays. The units and their waits. */
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { nodePaths } from "../lib/core/paths.ts";
import { peersPath, stoodDownPath } from "../supervisor/restore/stand-down.ts";

setDefaultTimeout(120_000);

const folder = mkdtempSync(join(tmpdir(), "held-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** A folder with an `ip` that prints this file; of several lines those with the address that is asked for. */
function ipSaying(name: string, text: string): { readonly bin: string; readonly answer: string } {
  const bin = join(folder, name);
  mkdirSync(bin);
  const answer = join(bin, "answer");
  writeFileSync(answer, text);
  writeFileSync(join(bin, "ip"), `#!/bin/sh\nfor last; do :; done\ngrep -F " $last/" ${answer}\n`, { mode: 0o755 });
  return { bin, answer };
}

const run = (script: string, argument: string, bin: string, env: Readonly<Record<string, string>> = {}) =>
  Bun.spawn(["sh", join(import.meta.dir, script), argument], {
    env: { PATH: `${bin}:/usr/bin:/bin`, CORIUM_POLL: "0.1", CORIUM_PATIENCE: "0", ...env },
    stdout: "pipe",
    stderr: "pipe",
  });
const waitAddress = "rootfs/usr/lib/corium/wait-address";
const waitOverlay = "rootfs-storage/usr/lib/corium/wait-overlay";
const has = (flags = ""): string => `2: eth0    inet 192.0.2.2/24 scope global${flags} eth0\n`;

describe("an address that the node was bootstrapped with", () => {
  test("there at once: nothing is said, k0s starts", async () => {
    const { bin } = ipSaying("there", has());
    const ran = run(waitAddress, "192.0.2.2", bin);
    expect(await ran.exited).toBe(0);
    expect(await new Response(ran.stdout).text()).toBe("");
  });

  test("gone: k0s is held back with a message for as long as it takes, and starts when it is there again", async () => {
    const { bin, answer } = ipSaying("gone", "");
    const ran = run(waitAddress, "192.0.2.2", bin);
    const decoder = new TextDecoder();
    let said = "";
    for await (const chunk of ran.stdout) {
      said += decoder.decode(chunk, { stream: true });
      if (!said.includes("\n")) continue;
      expect(ran.exitCode).toBeNull();
      writeFileSync(answer, has());
    }
    expect(await ran.exited).toBe(0);
    expect(said).toBe(
      "address 192.0.2.2 is on no interface: k0s is held back until it is, for this node was bootstrapped with it\n" +
        "address 192.0.2.2 is there again: k0s may start\n",
    );
  });

  test("an IPv6 address that another machine has too is not there", async () => {
    const { bin, answer } = ipSaying("twice", has(" dadfailed tentative").replace("192.0.2.2", "fd00::2"));
    const ran = run(waitAddress, "fd00::2", bin);
    await Bun.sleep(300);
    expect(ran.exitCode).toBeNull();
    writeFileSync(answer, has().replace("192.0.2.2", "fd00::2"));
    expect(await ran.exited).toBe(0);
  });

  test("systemd waits as long, and asks anew at each start of k0s", () => {
    const unit = readFileSync(join(import.meta.dir, "rootfs/usr/lib/systemd/system/corium-address@.service"), "utf8");
    expect(unit).toContain("\nTimeoutStartSec=infinity\n");
    expect(unit).toContain("\nExecStart=/usr/lib/corium/wait-address %i\n");
    expect(unit).not.toContain("RemainAfterExit");
  });
});

describe("a restore elsewhere", () => {
  const mayStart = "rootfs/usr/lib/corium/may-start";
  const paths = nodePaths(join(folder, "corium"));
  const [hold, peers, asked] = [stoodDownPath(paths), peersPath(paths), join(folder, "asked")];

  test.each([
    ["knows no other controller, asks nobody and starts", [], "exit 0", [0, false]],
    ["hears of none and starts", [peers], "exit 0", [0, true]],
    ["starts though the asking breaks", [peers], "kill -KILL $$", [0, true]],
    ["hears of one and is held back", [peers], `touch ${hold}`, [1, true]],
    ["has stood down before and is held back", [peers, hold], "exit 0", [1, false]],
  ])("a node that %s", async (_, files, corium, wanted) => {
    for (const path of [paths.stateDir, asked]) rmSync(path, { recursive: true, force: true });
    mkdirSync(join(paths.stateDir, "state"), { recursive: true });
    for (const path of files) writeFileSync(path, "192.0.2.1\n");
    writeFileSync(join(paths.stateDir, "corium"), `#!/bin/sh\ntouch ${asked}\n${corium}\n`, { mode: 0o755 });
    const status = await run(mayStart, "", paths.stateDir, { CORIUM_STATE: paths.stateDir }).exited;
    expect([status, existsSync(asked)]).toEqual(wanted);
  });

  test("it is the condition of a controller's k0s, and can be run", () => {
    const dropIn = join(import.meta.dir, "rootfs/usr/lib/systemd/system/k0scontroller.service.d/50-corium.conf");
    expect(readFileSync(dropIn, "utf8")).toMatch(/\n\[Service\]\n[^[]*\nExecCondition=\/usr\/lib\/corium\/may-start\n/);
    expect(statSync(join(import.meta.dir, mayStart)).mode & 0o100).toBe(0o100);
  });
});

describe("an overlay", () => {
  const root = join(folder, "root");
  mkdirSync(join(root, "etc/systemd/network"), { recursive: true });
  writeFileSync(
    join(root, "etc/systemd/network/50-corium-wg0.network"),
    "[Match]\nName=wg0\n[Network]\nAddress=10.9.0.1/24\nAddress=fd09::1/64\n",
  );
  const both = "5: wg0    inet 10.9.0.1/24 scope global wg0\n5: wg0    inet6 fd09::1/64 scope global \n";

  test("with all its addresses k0s starts, although no peer ever answered and no name resolves", async () => {
    const { bin } = ipSaying("overlay", both);
    expect(await run(waitOverlay, "wg0", bin, { CORIUM_ROOT: root }).exited).toBe(0);
  });

  test("a link-local address held k0s back for ever", async () => {
    writeFileSync(join(root, "etc/systemd/network/50-corium-wg1.network"), "[Network]\nAddress=fe80::1/64\n");
    const { bin } = ipSaying("link-local", "6: wg1    inet6 fe80::1/64 scope link \\\n");
    expect(await run(waitOverlay, "wg1", bin, { CORIUM_ROOT: root, CORIUM_WAIT: "1" }).exited).toBe(0);
  });

  test("one address that nobody asked for does not stand for one that is missing", async () => {
    const other = both.replace("fd09::1", "fe80::9");
    const { bin } = ipSaying("other", other);
    expect(await run(waitOverlay, "wg0", bin, { CORIUM_ROOT: root, CORIUM_WAIT: "1" }).exited).toBe(1);
  });

  test("without the interface k0s is not started: the wait ends, and says what is missing", async () => {
    const { bin } = ipSaying("no-overlay", both.split("\n")[0] ?? "");
    const ran = run(waitOverlay, "wg0", bin, { CORIUM_ROOT: root, CORIUM_WAIT: "1" });
    expect(await ran.exited).toBe(1);
    expect(await new Response(ran.stdout).text()).toContain(
      "overlay wg0 has 1 of 2 addresses after 1 s: k0s is held back",
    );
  });

  test("systemd gives the wait its time", () => {
    const unit = readFileSync(
      join(import.meta.dir, "rootfs-storage/usr/lib/systemd/system/corium-overlay@.service"),
      "utf8",
    );
    const [limit] = /CORIUM_WAIT:-(\d+)/.exec(readFileSync(join(import.meta.dir, waitOverlay), "utf8"))?.slice(1) ?? [];
    const [timeout] = /^TimeoutStartSec=(\d+)$/m.exec(unit)?.slice(1) ?? [];
    expect(Number(timeout)).toBeGreaterThan(Number(limit));
    expect(unit).not.toContain("RemainAfterExit");
  });
});
