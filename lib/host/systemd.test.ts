import { expect, test } from "bun:test";

import { fakeHost } from "../../test/support/fake-host.ts";
import { parseUnitStatus, createRealSystemd } from "./systemd.ts";

test("parses the status of a unit that does not exist", () => {
  const text =
    "Result=success\nNRestarts=0\nMainPID=0\nLoadState=not-found\nActiveState=inactive\nSubState=dead\nUnitFileState=\n";
  expect(parseUnitStatus(text)).toEqual({
    loadState: "not-found",
    activeState: "inactive",
    subState: "dead",
    unitFileState: "",
    restarts: 0,
    result: "success",
    mainPid: 0,
  });
});

test("reports a unit's start time in milliseconds since boot, and omits it if the unit never started", () => {
  expect(parseUnitStatus("ExecMainStartTimestampMonotonic=83521034\n").startedMs).toBe(83_521);
  expect(parseUnitStatus("ExecMainStartTimestampMonotonic=0\n").startedMs).toBeUndefined();
});

test("reports a queued job", () => {
  expect(["Job=127\n", "Job=\n"].map((text) => parseUnitStatus(text).hasJob)).toEqual([true, undefined]);
});

test("enable persists the symlinks that systemctl created, but only on success", async () => {
  const fake = fakeHost({
    programs: {
      systemctl: (request, machine) => {
        if (request.argv.includes("bad.timer")) return { exitCode: 1, stderr: "Unit bad.timer does not exist.\n" };
        machine.put("/etc/systemd/system/timers.target.wants/a.timer", "");
        return "";
      },
    },
  });
  const systemd = createRealSystemd(fake.exec, fake.files);
  expect((await systemd.enable("a.timer")).ok).toBe(true);
  expect(fake.text("/var/lib/corium/etc/systemd/system/timers.target.wants/a.timer")).toBe("");
  const refused = await systemd.enable("bad.timer");
  expect(!refused.ok && refused.error.code).toBe("unit-not-found");
  expect(fake.calls.filter((call) => call.startsWith("files.keep"))).toHaveLength(1);
});

test("reports that systemctl is missing", async () => {
  const fake = fakeHost();
  const result = await createRealSystemd(fake.exec, fake.files).restart("x.service");
  expect(!result.ok && result.error.code).toBe("systemd-missing");
});

test("reads a unit's journal from the current boot only", async () => {
  const fake = fakeHost({
    programs: { journalctl: ({ argv }) => `${argv.includes("--boot") ? "" : "Error: long ago\n"}Started k0s\n` },
  });
  const tail = await createRealSystemd(fake.exec, fake.files).journalTail("k0scontroller.service", 300);
  expect(tail).toEqual({ ok: true, value: ["Started k0s"] });
});

test("returns the last lines since a time, without making journalctl step through older ones", async () => {
  const fake = fakeHost({ programs: { journalctl: ({ argv }) => `first\n${argv.join(" ")}\n` } });
  const tail = await createRealSystemd(fake.exec, fake.files).journalTail("x.service", 1, 90_500);
  expect(tail).toEqual({ ok: true, value: ["journalctl --boot --no-pager --output=cat --since=@90 --unit=x.service"] });
});

test.each([
  { units: ["a.service", "b.timer", "a.service"], expected: ["a.service", "b.timer", "a.service"], calls: 1 },
  { units: ["a.service", "in valid"], expected: ["a.service", "systemd"], calls: 3 },
])("concurrent status queries share one systemctl unless it fails: $units", async ({ units, expected, calls }) => {
  const fake = fakeHost({
    programs: {
      systemctl: ({ argv }) => {
        const names = argv.slice(argv.indexOf("--") + 1);
        return names.includes("in valid") ? { exitCode: 1 } : names.map((name) => `Result=${name}\n`).join("\n");
      },
    },
  });
  const systemd = createRealSystemd(fake.exec, fake.files);
  const found = await Promise.all(units.map((unit) => systemd.status(unit)));
  expect(found.map((status) => (status.ok ? status.value.result : status.error.code))).toEqual([...expected]);
  expect(fake.calls).toHaveLength(calls);
});
