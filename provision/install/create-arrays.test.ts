import { expect, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { createOsRenewalExecutors } from "../renew/run-steps.ts";
import { systemArraysExecutor } from "./create-arrays.ts";

const arrays = [{ name: "corium-root-a", uuid: "00000001:00000002:00000003:00000004", members: ["a", "b"] }];
const LINK = "/dev/md/corium-root-a";

/** Simulates a machine on which an array's link appears only once something waits for udev. */
function createSlowUdevMachine() {
  let state: "stopped" | "started" | "linked" = "stopped";
  const flushed: string[] = [];
  const host = fakeHost({
    programs: {
      mdadm: ({ argv }) => {
        if (argv.includes(LINK)) state = "started";
        return "";
      },
      udevadm: () => {
        if (state === "started") state = "linked";
        return "";
      },
      blockdev: ({ argv }) => {
        if (state !== "linked") return { exitCode: 1, stderr: "No such file or directory" };
        flushed.push(argv.at(-1) ?? "");
        return "";
      },
      ...Object.fromEntries(["mkfs.ext4", "mkdir", "mount", "umount", "cp"].map((name) => [name, () => ""])),
    },
  });
  return { flushed, context: { host, secrets: new Map(), report: () => undefined } };
}

test("an installation waits for a slow udev to create a new array's symlink", async () => {
  const { context, flushed } = createSlowUdevMachine();
  const step = { kind: "install:arrays", id: "", title: "", arrays } as const;
  expect(await systemArraysExecutor.run(step, context)).toEqual(ok(undefined));
  expect(flushed).toEqual([LINK]);
});

test("a renewal waits for a slow udev to create an assembled array's symlink", async () => {
  const { context, flushed } = createSlowUdevMachine();
  const write = {
    kind: "install:slot",
    id: "",
    title: "",
    slot: "A",
    image: { directory: "/media", rootBytes: 1, rootHash: "", hashOffsetBytes: 0 },
    rootPath: LINK,
    bootPath: "/dev/md/corium-boot-a",
    bootUuid: "",
    slotEnv: "",
  } as const;
  const step = { kind: "renew:slot", id: "", title: "", arrays, write, copies: [] } as const;
  expect(await createOsRenewalExecutors()["renew:slot"].run(step, context)).toEqual(ok(undefined));
  expect(flushed).toContain(LINK);
});
