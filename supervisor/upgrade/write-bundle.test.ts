import { expect, test } from "bun:test";
import { NEW_RELEASE, TwoSlotMachine } from "../../test/support/two-slots.ts";
import type { FakeProgram } from "../../test/support/fake-host.ts";

const TOO_OLD = "Failed mounting bundle: Unexpected dm-verity status 'V -' (instead of '\\0')";

/** RAUC fails with `reason`. Each write is recorded with the state that the slot had at that time. */
function createNode(reason: string, unreadableFile = "") {
  const node = new TwoSlotMachine({ leastSleepMs: 60_000 });
  const { disks, host } = node;
  const [programs, writes] = [disks.programs(), [] as string[]];
  const extend = (name: string, program: (argv: readonly string[]) => ReturnType<FakeProgram> | undefined): void =>
    void host.programs.set(name, (request, fake) => program(request.argv) ?? programs[name]?.(request, fake) ?? "");
  extend("rauc", ([, verb]) => (verb === "install" ? { exitCode: 1, stderr: `LastError: ${reason}\n` } : undefined));
  let isOpen = false;
  extend("veritysetup", ([, verb]) => {
    if (verb !== "verify") isOpen = verb === "open";
    return verb === "verify" ? undefined : "";
  });
  for (const name of ["mount", "umount", "blockdev"])
    extend(name, (argv) => (isOpen && argv.at(-1)?.endsWith("/corium-bundle") ? "" : undefined));
  extend("dd", ([, source = "", target = ""]) => {
    const file = /corium-bundle\/(.*)/.exec(source)?.[1];
    if (file === undefined) return undefined;
    if (file === unreadableFile) return { exitCode: 1, stderr: "dd: Input/output error\n" };
    writes.push(`${file} ${target} ${disks.esps.get("vda")?.state.B}`);
    if (file === "boot.img") disks.putSlot("B", NEW_RELEASE);
    return "";
  });
  for (const [disk, env] of disks.esps) disks.putBootEnv(disk, { ...env, state: { A: "good", B: "good" } });
  return { node, writes, isOpen: () => isOpen };
}

test("writes the slot itself, after marking it bad, if RAUC is too old for the kernel", async () => {
  const { node, writes, isOpen } = createNode(TOO_OLD);
  expect(await node.upgrade(NEW_RELEASE)).toBeUndefined();
  const [root, boot] = [node.disks.device("root", "B").path, node.disks.device("boot", "B").path];
  expect(writes).toEqual([`root.img of=${root} fail`, `boot.img of=${boot} fail`]);
  expect([node.running, isOpen()]).toEqual([NEW_RELEASE, false]);
});

test.each(["root.img", "boot.img"])("stages nothing if %s cannot be read", async (file) => {
  const { node, isOpen } = createNode(TOO_OLD, file);
  await node.stage(NEW_RELEASE);
  expect([node.last()?.failureReason, isOpen()]).toEqual([expect.stringContaining("Input/output error"), false]);
});

test("writes nothing if RAUC finds the bundle corrupted", async () => {
  const { node, writes } = createNode(TOO_OLD.replace("'V", "'C"));
  await node.stage(NEW_RELEASE);
  expect([node.last()?.failureReason, writes]).toEqual([expect.stringContaining("dm-verity status 'C"), []]);
});
