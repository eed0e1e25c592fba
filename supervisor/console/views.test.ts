import { expect, test } from "bun:test";
import { loadConsoleDetailView } from "./views.ts";

const logLine = (unit: string, message: string): string =>
  `${JSON.stringify({ at: "2026-01-01T10:00:00Z", unit, message })}\n`;

test("the log view shows each warning once, without control characters", async () => {
  const text = logLine("kernel", "I/O error\u001b[2J") + logLine("k0sworker.service", "no route").repeat(40);
  const lines = await loadConsoleDetailView("l", async () => ({ text }));
  expect(lines?.slice(1)).toEqual(["10:00:00 kernel: I/O error?[2J", "10:00:00 k0sworker: no route"]);
});

test("the log view falls back to the last hour if searching the whole boot times out", async () => {
  const lines = await loadConsoleDetailView("l", async (path) =>
    path.includes("since=1h") ? { text: logLine("kernel", "hot") } : { problem: "not responding yet" },
  );
  expect(lines?.slice(1)).toEqual(["10:00:00 kernel: hot"]);
});

test("the disk view gives each size in a readable unit", async () => {
  const disks = [{ path: "/dev/sda", identity: { serial: "S1" }, sizeBytes: 2 ** 35, usable: true, reason: "blank" }];
  const lines = await loadConsoleDetailView("d", async () => ({ text: JSON.stringify({ disks }) }));
  expect(lines).toEqual(["disks:", "/dev/sda S1, 32 GiB", "  usable: blank"]);
});
