/** Tests encrypted state partitions. test/loop/renew.test.ts reads plain ones with the real tools. */
import { describe, expect, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { SYSTEM_TOKENS } from "../../luks/system/parse.ts";
import { createInMemoryState } from "../../state/open.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { recordBaseline } from "../../test/support/in-service.ts";
import { readOfflineNodeState } from "./read-offline-node.ts";

const DEVICE = "/dev/vda7";
const TMP = "/run/tmp";
const CLOSE = "cryptsetup close corium-renew-state";

async function readEncryptedNode(failing?: "tpm" | "copy") {
  const { id, type } = SYSTEM_TOKENS.unlockRecord;
  const record = { type, hostname: "from-header", machineId: "0".repeat(32), networkFiles: {} };
  const host = fakeHost({
    files: { [DEVICE]: Buffer.from("LUKS\xba\xbe\x00\x02", "latin1") },
    programs: {
      losetup: () => "/dev/loop9\n",
      cryptsetup: ({ argv }) =>
        argv[1] === "open" && failing === "tpm"
          ? { exitCode: 1 }
          : JSON.stringify({ keyslots: {}, tokens: { [id]: record } }),
      e2image: () => ({ exitCode: failing === "copy" ? 1 : 0 }),
      debugfs: ({ argv }, fake) => {
        fake.put((argv.at(-1) ?? "").replace("state.img", "corium.db"), "database");
        return "Block size:  4096\n";
      },
    },
  });
  const state = createInMemoryState();
  recordBaseline(state, "role: single\n", { hostname: "node1" });
  const node = await readOfflineNodeState({ host, paths: { tmpDir: TMP }, openState: async () => ok(state) }, DEVICE);
  const commands = host.calls.flatMap((call) => (call.startsWith("exec ") ? [call.slice("exec ".length)] : []));
  return { node, commands, leftovers: host.paths(TMP) };
}

describe("reading an encrypted state partition", () => {
  test("uses only a read-only device, and leaves neither a mapping nor a copy", async () => {
    const { node, commands, leftovers } = await readEncryptedNode();
    expect(node).toMatchObject({ value: { name: "node1", encryption: "unlocked" } });
    expect(commands.filter((each) => each.includes(DEVICE))).toEqual([`losetup --find --show --read-only ${DEVICE}`]);
    expect(commands).toContainEqual(expect.stringMatching(/^e2image -r \/dev\/mapper\/corium-renew-state /));
    expect([commands.at(-1), leftovers]).toEqual([CLOSE, []]);
  });

  test("closes the mapping if the copy fails", async () => {
    const { node, commands } = await readEncryptedNode("copy");
    expect(node).toMatchObject({ error: { code: "state-unreadable" } });
    expect(commands.at(-1)).toBe(CLOSE);
  });

  test("returns only the name from the header if the TPM refuses", async () => {
    const { node, commands } = await readEncryptedNode("tpm");
    expect(node).toEqual(ok({ name: "from-header", encryption: "locked" }));
    expect(commands.at(-1)).toBe("losetup --detach /dev/loop9");
  });
});
