import { expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { ok } from "../../lib/core/result.ts";
import { createRealHost } from "../../lib/host/real.ts";
import { CONSOLE_INTERFACE_FILE } from "../../render/network.ts";
import { readRevocationsFromBackup } from "../../state/backup-database.ts";
import { createInMemoryState } from "../../state/open.ts";
import { overlayPrivateKeyPath, WIREGUARD_KEY_DIRECTORY } from "../../wireguard/render.ts";
import { createLiveStateCopier } from "./carry-over.ts";

test("the installer copies revocations, and puts overlay keys and network settings where networkd can read them", async () => {
  const directory = mkdtempSync(`${tmpdir()}/carry-over-`);
  const [live, disk] = [`${directory}/live`, `${directory}/disk`];
  const inLive = (path: string): string => (path.startsWith("/etc/") ? `${live}${path}` : path);
  const real = createRealHost();
  const stat: typeof real.files.stat = (path) => real.files.stat(inLive(path));
  const list: typeof real.files.list = (path) => real.files.list(inLive(path));
  const settings = ["/etc/systemd/network/60-corium-seed-eno2.network", "/state/seed-hostname", CONSOLE_INTERFACE_FILE];
  // The bootstrap unit has UMask=0077.
  const exec: typeof real.exec = ({ argv }) =>
    real.exec({
      argv: argv[0] === "sync" ? ["true"] : ["sh", "-c", 'umask 077; exec "$@"', "sh", ...argv.map(inLive)],
    });
  try {
    mkdirSync(inLive(WIREGUARD_KEY_DIRECTORY.path), { recursive: true });
    writeFileSync(inLive(overlayPrivateKeyPath("wg0")), "key\n");
    mkdirSync(`${live}/state`);
    for (const path of settings) writeFileSync(`${live}${path}`, "seed");
    const state = createInMemoryState();
    state.claim.revoke("CN=operators", "4b", 1);
    const copier = createLiveStateCopier({
      host: { ...real, exec, files: { ...real.files, stat, list } },
      stateDir: live,
      snapshotTo: (path) => state.snapshotTo(path),
      documentText: "",
      operation: "o",
    });
    const step = { installation: "i" } as Parameters<typeof copier.copy>[1];
    expect(await copier.copy(disk, step)).toEqual(ok(undefined));
    expect(readFileSync(`${disk}${overlayPrivateKeyPath("wg0")}`, "utf8")).toBe("key\n");
    for (const path of settings) expect(readFileSync(`${disk}${path}`, "utf8")).toBe("seed");
    expect(readRevocationsFromBackup(readFileSync(`${disk}/corium.db`))).toMatchObject({ value: [{ serial: "4b" }] });
    expect(statSync(`${disk}/etc/systemd/network`).mode & 0o777).toBe(0o755);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
});
