/** Simulates systemd and the units of a fake host. */
import type { AppError } from "../../lib/core/app-error.ts";
import { appError } from "../../lib/core/app-error.ts";
import type { Systemd, UnitStatus } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { err, ok } from "../../lib/core/result.ts";
import type { TrackedHostCall } from "./fake-call.ts";
import type { FakeHost, FakeUnit } from "./fake-host-model.ts";

/** The RestartSec of the units that `k0s install` writes. */
const RESTART_MS = 10_000;

export interface FakeSystemdOptions {
  readonly call: TrackedHostCall;
  readonly hasFile: (path: string) => boolean;
  readonly host: () => FakeHost;
  /** Defines the behavior of a unit that is known only from its unit file. */
  readonly newUnits?: (name: string) => Partial<FakeUnit>;
}

export interface FakeSystemd {
  readonly systemd: Systemd;
  readonly unitTable: Map<string, FakeUnit>;
  /** Stops every unit and then starts the enabled ones. */
  boot(): void;
}

export function fakeSystemd(
  units: Readonly<Record<string, Partial<FakeUnit>>>,
  { call, hasFile, host, newUnits }: FakeSystemdOptions,
): FakeSystemd {
  const unitTable = new Map<string, FakeUnit>();
  let lastPid = 1000;
  for (const [name, unit] of Object.entries(units)) unitTable.set(name, newUnit(unit));
  const tracked = <T>(name: string, work: () => Result<T, AppError>): Promise<Result<T, AppError>> =>
    call(name, work, () => err(appError("systemd", `${name.replace("systemd.", "systemctl ")} failed`)));

  /** The time at which each unit entered its current state. */
  const sinceMs = new WeakMap<FakeUnit, number>();
  /** Applies the exits and restarts that have happened to a unit since it was last queried. */
  const catchUp = (name: string, unit: FakeUnit): void => {
    const nowMs = host().clock.monotonicMs();
    for (;;) {
      const enteredMs = sinceMs.get(unit) ?? nowMs;
      sinceMs.set(unit, enteredMs);
      if (unit.activeState === "active") {
        const end = unit.ends?.(unit.restarts, host());
        if (end === undefined || enteredMs + end.afterMs > nowMs) return;
        sinceMs.set(unit, enteredMs + end.afterMs);
        Object.assign(unit, { activeState: "activating", subState: "auto-restart", result: "exit-code", mainPid: 0 });
        unit.journal = [
          ...unit.journal,
          `Error: ${end.says}`,
          `${name}: Main process exited, code=exited, status=1/FAILURE`,
          `${name}: Failed with result 'exit-code'.`,
        ];
      } else if (unit.subState === "auto-restart") {
        if (enteredMs + RESTART_MS > nowMs) return;
        sinceMs.set(unit, enteredMs + RESTART_MS);
        const startedMs = enteredMs + RESTART_MS;
        Object.assign(unit, { activeState: "active", subState: "running", mainPid: (lastPid += 1), startedMs });
        unit.restarts += 1;
        unit.journal = [...unit.journal, `${name}: Scheduled restart job, restart counter is at ${unit.restarts}.`];
      } else return;
    }
  };

  const unitOf = (name: string): FakeUnit | undefined => {
    const known = unitTable.get(name);
    if (known !== undefined) return known;
    // A unit file written during the test becomes a unit the first time systemd is queried about it.
    if (!hasFile(`/etc/systemd/system/${name}`) && !hasFile(`/usr/lib/systemd/system/${name}`)) return undefined;
    const created = newUnit(newUnits?.(name) ?? {});
    unitTable.set(name, created);
    return created;
  };
  const onUnit = (name: string, change: (unit: FakeUnit) => Result<void, AppError>): Result<void, AppError> => {
    const unit = unitOf(name);
    return unit === undefined ? err(appError("unit-not-found", `systemd knows no unit ${name}`)) : change(unit);
  };
  const startUnit = (unit: FakeUnit): Result<void, AppError> => {
    const result = unit.onStart?.(host()) ?? ok(undefined);
    unit.activeState = result.ok ? "active" : "failed";
    unit.subState = result.ok ? "running" : "failed";
    unit.result = result.ok ? "success" : "exit-code";
    unit.mainPid = result.ok ? (lastPid += 1) : 0;
    unit.startedMs = host().clock.monotonicMs();
    unit.restarts = 0;
    sinceMs.set(unit, host().clock.monotonicMs());
    return result;
  };
  const systemd: Systemd = {
    daemonReload: () => tracked("systemd.daemonReload", () => ok(undefined)),
    start: (name) =>
      tracked(`systemd.start ${name}`, () =>
        onUnit(name, (unit) => (unit.activeState === "active" ? ok(undefined) : startUnit(unit))),
      ),
    stop: (name) =>
      tracked(`systemd.stop ${name}`, () =>
        onUnit(name, (unit) => {
          Object.assign(unit, { activeState: "inactive", subState: "dead", mainPid: 0 });
          unit.onStop?.(host());
          return ok(undefined);
        }),
      ),
    restart: (name) => tracked(`systemd.restart ${name}`, () => onUnit(name, startUnit)),
    enable: (name) =>
      tracked(`systemd.enable ${name}`, () =>
        onUnit(name, (unit) => {
          unit.isEnabled = true;
          return ok(undefined);
        }),
      ),
    disable: (name) =>
      tracked(`systemd.disable ${name}`, () =>
        onUnit(name, (unit) => {
          unit.isEnabled = false;
          return ok(undefined);
        }),
      ),
    resetFailed: (name) =>
      tracked(`systemd.resetFailed ${name}`, () =>
        onUnit(name, (unit) => {
          if (unit.activeState === "failed") Object.assign(unit, { activeState: "inactive", subState: "dead" });
          return ok(undefined);
        }),
      ),
    status: (name) =>
      tracked(`systemd.status ${name}`, () => {
        const unit = unitOf(name);
        if (unit !== undefined) catchUp(name, unit);
        const status: UnitStatus = {
          loadState: unit?.loadState ?? "not-found",
          activeState: unit?.activeState ?? "inactive",
          subState: unit?.subState ?? "dead",
          unitFileState: unit === undefined ? "" : unit.isEnabled ? "enabled" : "disabled",
          restarts: unit?.restarts ?? 0,
          result: unit?.result ?? "success",
          mainPid: unit?.mainPid ?? 0,
          ...(unit?.startedMs === undefined ? {} : { startedMs: unit.startedMs }),
        };
        return ok(status);
      }),
    journalTail: (name, lines) =>
      tracked(`systemd.journalTail ${name}`, () => ok((unitOf(name)?.journal ?? []).slice(-lines))),
  };

  return {
    systemd,
    unitTable,
    boot: () => {
      for (const unit of unitTable.values()) {
        Object.assign(unit, { activeState: "inactive", subState: "dead", mainPid: 0, restarts: 0 });
      }
      for (const unit of unitTable.values()) if (unit.isEnabled) startUnit(unit);
    },
  };
}

function newUnit(more: Partial<FakeUnit>): FakeUnit {
  return {
    activeState: "inactive",
    subState: "dead",
    loadState: "loaded",
    isEnabled: false,
    restarts: 0,
    result: "success",
    mainPid: 0,
    journal: [],
    ...more,
  };
}
