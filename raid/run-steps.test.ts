import { describe, expect, test } from "bun:test";
import type { StepBase, StepContext, StepExecutor } from "../lib/core/step.ts";
import type { FakeHost } from "../test/support/fake-host.ts";
import { fakeHost } from "../test/support/fake-host.ts";
import { mdadmAssembleArgv, mdadmCreateArgv, toMdadmUuid } from "./argv.ts";
import { raidExecutors } from "./run-steps.ts";
import type { RaidCreateStep } from "./model.ts";
import { planRaidAssembleStep, planRaidConfigStep } from "./plan.ts";
import { raidReplaceExecutors } from "./replace-disk.ts";
import { unwrap } from "../test/support/unwrap.ts";

const uuid = "00000000:00004000:80000000:00000001";

const step: RaidCreateStep = {
  kind: "raid:create",
  id: "raid:data:create",
  title: "create",
  name: "data",
  level: 1,
  uuid,
  members: ["/dev/vdb", "/dev/vdc"].map((path) => ({ path, identity: { serial: path, sizeBytes: 1 } })),
  spares: [],
  destroys: [],
};

/** Simulates just enough of the kernel and mdadm for member superblocks and one running array. */
function machine(): FakeHost & { superblocks: Map<string, string> } {
  const superblocks = new Map<string, string>();
  const stop = (fake: FakeHost): void => {
    fake.put("/proc/mdstat", "Personalities :\nunused devices: <none>\n");
    fake.drop(`/dev/disk/by-id/md-uuid-${uuid}`);
  };
  const start = (fake: FakeHost, members: readonly string[]): void => {
    const list = members.map((path, at) => `${path.replace("/dev/", "")}[${at}]`).join(" ");
    fake.put("/proc/mdstat", `md127 : active (auto-read-only) raid1 ${list}\n      1 blocks super 1.2 [2/2] [UU]\n`);
    fake.put(`/dev/disk/by-id/md-uuid-${uuid}`, "");
  };
  const host = fakeHost({
    programs: {
      mdadm: ({ argv }, fake) => {
        const paths = argv.filter((each) => each.startsWith("/dev/vd"));
        const [path = ""] = paths;
        if (argv[1] === "--examine") {
          const found = superblocks.get(path);
          return found === undefined ? { exitCode: 1 } : `MD_LEVEL=raid1\nMD_UUID=${found}\n`;
        }
        if (argv[1] === "--detail")
          return / (active|broken)/.test(fake.text("/proc/mdstat") ?? "") ? `MD_UUID=${uuid}\n` : "";
        if (argv[1] === "--stop") stop(fake);
        if (argv[1] === "--create") for (const each of paths) superblocks.set(each, uuid);
        if (argv[1] === "--create" || argv[1] === "--assemble") {
          if (/inactive|broken/.test(fake.text("/proc/mdstat") ?? "")) return { exitCode: 1, stderr: "mdadm: busy\n" };
          start(fake, paths);
        }
        return "";
      },
    },
  });
  stop(host);
  return Object.assign(host, { superblocks });
}

const context = (host: FakeHost): StepContext => ({ host, secrets: new Map(), report: () => {} });
const bound = <S extends StepBase>(executor: StepExecutor<S>): Pick<StepExecutor<S>, "check" | "run"> => ({
  check: (...args) => executor.check(...args),
  run: (...args) => executor.run(...args),
});
const mdadmCalls = (host: FakeHost): string[] =>
  host.calls.filter((call) => /^exec mdadm --(create|assemble|stop)/.test(call)).map((call) => call.slice(5));

describe("raid:create", () => {
  const { check, run } = bound(raidExecutors["raid:create"]);

  test("creates the array, and is done once it runs with its UUID and its symlink exists", async () => {
    const host = machine();
    expect(unwrap(await check(step, context(host)))).toBe("todo");
    unwrap(await run(step, context(host)));
    expect(unwrap(await check(step, context(host)))).toBe("done");
    expect(mdadmCalls(host)).toEqual([mdadmCreateArgv(step).join(" ")]);
    host.drop(`/dev/disk/by-id/md-uuid-${uuid}`);
    expect(unwrap(await check(step, context(host)))).toBe("todo");
  });

  test("assembles instead of recreating after a power loss that left all superblocks written", async () => {
    const host = machine();
    for (const { path } of step.members) host.superblocks.set(path, uuid);
    unwrap(await run(step, context(host)));
    expect(mdadmCalls(host)).toEqual([mdadmAssembleArgv("data", uuid, ["/dev/vdb", "/dev/vdc"]).join(" ")]);
  });

  test("recreates the array with the same UUID after a power loss between two superblocks", async () => {
    const host = machine();
    host.superblocks.set("/dev/vdb", uuid);
    unwrap(await run(step, context(host)));
    expect(mdadmCalls(host)).toEqual([mdadmCreateArgv(step).join(" ")]);
  });

  test("stops its own incomplete array first, but never a foreign one", async () => {
    const host = machine();
    host.superblocks.set("/dev/vdb", uuid);
    host.put("/proc/mdstat", "md127 : inactive vdb[0](S)\n      1 blocks super 1.2\n");
    unwrap(await run(step, context(host)));
    expect(mdadmCalls(host)[0]).toBe("mdadm --stop /dev/md127");
    const other = machine();
    other.superblocks.set("/dev/vdb", "1:2:3:4");
    other.put("/proc/mdstat", "md127 : inactive vdb[0](S)\n      1 blocks super 1.2\n");
    expect(await run(step, context(other))).toMatchObject({ ok: false, error: { code: "mdadm" } });
    expect(mdadmCalls(other).filter((call) => call.includes("--stop"))).toEqual([]);
  });
});

describe("raid:assemble and raid:config", () => {
  test("a running array is left alone", async () => {
    const host = machine();
    const assemble = planRaidAssembleStep("data", uuid, []);
    const { check, run } = bound(raidExecutors["raid:assemble"]);
    expect(unwrap(await check(assemble, context(host)))).toBe("todo");
    unwrap(await run(assemble, context(host)));
    expect(unwrap(await check(assemble, context(host)))).toBe("done");
    unwrap(await run(assemble, context(host)));
    expect(mdadmCalls(host).length).toBe(1);
  });

  test("stops a failed array and assembles it again from its disks", async () => {
    const host = machine();
    for (const { path } of step.members) host.superblocks.set(path, uuid);
    host.put("/proc/mdstat", "md127 : broken raid1 vdb[0](F) vdc[1](F)\n      1 blocks super 1.2 [2/0] [__]\n");
    const assemble = planRaidAssembleStep("data", uuid, []);
    const { check, run } = bound(raidExecutors["raid:assemble"]);
    expect(unwrap(await check(assemble, context(host)))).toBe("todo");
    unwrap(await run(assemble, context(host)));
    expect(mdadmCalls(host)).toMatchObject(["mdadm --stop /dev/md127", expect.stringMatching(/^mdadm --assemble /)]);
    expect(unwrap(await check(assemble, context(host)))).toBe("done");
  });

  test("the config names the array by UUID and survives a reboot", async () => {
    const host = machine();
    const config = planRaidConfigStep("data", uuid, 2);
    const { check, run } = bound(raidExecutors["raid:config"]);
    expect(unwrap(await check(config, context(host)))).toBe("todo");
    unwrap(await run(config, context(host)));
    host.boot();
    expect(unwrap(await check(config, context(host)))).toBe("done");
    expect(host.text("/etc/mdadm/mdadm.conf.d/corium-data.conf")).toContain(
      `# corium-members=2\nARRAY /dev/md/data metadata=1.2 UUID=${uuid}\n`,
    );
  });
});

describe("a superblock that cannot be read", () => {
  const createHost = () => fakeHost({ programs: { mdadm: () => ({ exitCode: null, timedOut: true }) } });
  const refusal = { error: { message: "failed to read the RAID superblock of /dev/vdb" } };

  test("does not lead to a new array", async () => {
    const host = createHost();
    expect(await raidExecutors["raid:create"].run(step, context(host))).toMatchObject(refusal);
    expect(mdadmCalls(host)).toEqual([]);
  });

  test("does not count as erased", async () => {
    const retire = { ...step, kind: "raid:retire", member: { path: "/dev/vdb", identity: { sizeBytes: 1 } } } as const;
    expect(await raidReplaceExecutors["raid:retire"].check(retire, context(createHost()))).toMatchObject(refusal);
  });
});

describe("argv", () => {
  test.each([
    [5, 3, "--bitmap=internal --force"],
    [6, 4, "--bitmap=internal"],
  ] as const)(
    "creates parity arrays complete and with a bitmap: level %d with %d members gets %s",
    (level, length, flags) => {
      const members = Array.from({ length }, (_, at) => ({ path: `/dev/d${at}`, identity: { sizeBytes: 1 } }));
      expect(mdadmCreateArgv({ ...step, level, members }).join(" ")).toContain(
        `--raid-devices=${length} ${flags} --run`,
      );
    },
  );

  test("gives a mirror a bitmap and no homehost, gives a stripe no bitmap, and never assumes clean members", () => {
    expect(mdadmCreateArgv(step)).toEqual([
      "mdadm",
      "--create",
      "/dev/md/data",
      "--metadata=1.2",
      "--homehost=any",
      "--name=data",
      `--uuid=${uuid}`,
      "--level=1",
      "--raid-devices=2",
      "--bitmap=internal",
      "--run",
      "/dev/vdb",
      "/dev/vdc",
    ]);
    expect(mdadmCreateArgv({ ...step, level: 0 }).join(" ")).not.toMatch(/bitmap|assume-clean/);
    expect(mdadmCreateArgv({ ...step, spares: [{ path: "/dev/vdd", identity: { sizeBytes: 1 } }] }).slice(-5)).toEqual([
      "--spare-devices=1",
      "--run",
      "/dev/vdb",
      "/dev/vdc",
      "/dev/vdd",
    ]);
  });

  test("converts a blkid UUID to mdadm's format", () => {
    expect(toMdadmUuid("557c5b94-881b-e2de-bc5f-369b49d8761f")).toBe("557c5b94:881be2de:bc5f369b:49d8761f");
  });
});
