/** Runs the script that checks the clock at boot. Fake programs replace the clock, the pauses and systemd. */
import { afterAll, expect, test } from "bun:test";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { CLOCK_SET_MARKER_PATH } from "../provision/machine/read-clock.ts";
import { CLOCK_SUSPECT_PATH, SUSPECT_CLOCK_WAIT_MS } from "../supervisor/node/clock-problem.ts";

const directory = mkdtempSync(join(tmpdir(), "corium-clock-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const SCRIPT = join(import.meta.dir, "rootfs/usr/lib/corium/guard-clock");
const SAVED = "/var/lib/systemd/timesync/clock";
const SYNCHRONIZED = "/run/systemd/timesync/synchronized";
const EPOCH = "/usr/lib/clock-epoch";
const DAY = 86_400;
const LAST = Date.UTC(2026, 0, 1) / 1000;
const BUILT = LAST - 90 * DAY;
const FUTURE = LAST + 3650 * DAY;

function createMachine(savedSeconds = LAST) {
  const root = mkdtempSync(join(directory, "root-"));
  const put = (path: string, text: string | number = ""): void => {
    mkdirSync(dirname(root + path), { recursive: true });
    writeFileSync(root + path, String(text));
  };
  const read = (path: string): string => (existsSync(root + path) ? readFileSync(root + path, "utf8").trim() : "");
  const save = (seconds: number): void => utimesSync(root + SAVED, seconds, seconds);
  const run = (verb: string, onSleep = ":"): void => {
    const fakes = `slept=0
      date() { if [ "$1" = -s ]; then echo "\${2#@}" >"$root/now"; else cat "$root/now"; fi; }
      sleep() { slept=$((slept + $1)); ${onSleep}; }
      sync() { :; }
      systemctl() { echo "systemctl $*" >>"$root/log"; }
      notify() { echo "ready after $slept s" >>"$root/log"; }
      alias systemd-notify=notify
      . "${SCRIPT}"`;
    const env = { PATH: process.env["PATH"], CORIUM_ROOT: root };
    const { exitCode, stderr } = Bun.spawnSync(["sh", "-c", fakes, "sh", verb], { env });
    expect([exitCode, stderr.toString()]).toEqual([0, ""]);
  };
  /** Boots as systemd does, with the later of the hardware clock and the saved time, and saves the clock again. */
  const boot = (rtc: number | undefined) => {
    for (const path of ["/run", "/sys"]) rmSync(root + path, { recursive: true, force: true });
    if (rtc !== undefined) put("/sys/class/rtc/rtc0/since_epoch", rtc);
    const readSaved = (): number => statSync(root + SAVED).mtimeMs / 1000;
    put("/now", Math.max(rtc ?? 0, readSaved()));
    run("check");
    const now = Math.max(Number(read("/now")), readSaved());
    save(now);
    return { now, verdict: read(CLOCK_SUSPECT_PATH) };
  };
  put("/var/lib/corium/bootstrapped");
  put(SAVED);
  save(savedSeconds);
  put(EPOCH);
  utimesSync(root + EPOCH, BUILT, BUILT);
  return { put, read, run, boot };
}

test.each([
  ["a quick reboot", LAST - 1, ""],
  ["a month without power", LAST + 30 * DAY, ""],
  ["a hardware clock in the future", FUTURE, `ahead ${LAST}`],
  ["a dead battery", DAY, `restored ${DAY}`],
  ["no hardware clock", undefined, "restored 0"],
])("classifies the clock after %s", (_, rtc, verdict) => {
  expect(createMachine().boot(rtc).verdict).toBe(verdict);
});

test("a first boot that ended before timesyncd saved the clock does not make the next one suspect", () => {
  const systemdBuilt = BUILT - 200 * DAY;
  expect(createMachine(systemdBuilt).boot(LAST).verdict).toBe("");
  expect(createMachine(systemdBuilt).boot(DAY).verdict).toBe(`restored ${DAY}`);
});

test("a time in the future stays suspect across boots, until the hardware clock is right again", () => {
  const { boot } = createMachine();
  for (const rtc of [FUTURE, FUTURE + 60, DAY]) expect(boot(rtc).verdict).toBe(`ahead ${LAST}`);
  expect(boot(LAST + DAY)).toEqual({ now: LAST + DAY, verdict: "" });
});

const touchAfter = (seconds: number, path: string): string =>
  `[ "$slept" -lt ${seconds} ] || { mkdir -p "$root${dirname(path)}"; touch "$root${path}"; }`;
const NETIF = "/run/systemd/netif";
const linkState = (state: string, required: string): string => `OPER_STATE=${state}\nREQUIRED_FOR_ONLINE=${required}\n`;
const leaseAfter = (seconds: number): string =>
  `[ "$slept" -ne ${seconds + 2} ] || printf '${linkState("routable", "yes")}' >"$root${NETIF}/links/2"`;
const RESTART_TIMERS = "systemctl --no-block try-restart corium-*.timer";

test.each([
  ["NTP responds", "yes", touchAfter(10, SYNCHRONIZED), ["ready after 10 s"]],
  [
    "the node was online for 2 min",
    "yes",
    `${leaseAfter(60)}; ${touchAfter(900, CLOCK_SET_MARKER_PATH)}`,
    [`ready after ${60 + SUSPECT_CLOCK_WAIT_MS / 1000} s`, RESTART_TIMERS],
  ],
  [
    "10 min have passed with only an overlay and a link-local address",
    "yes",
    touchAfter(610, SYNCHRONIZED),
    ["ready after 600 s", RESTART_TIMERS],
  ],
  [
    "an optional link was up for 2 min, if no link is required",
    "no",
    touchAfter(610, SYNCHRONIZED),
    ["ready after 120 s", RESTART_TIMERS],
  ],
])("k0s waits until %s, and a verified time is trusted at the next boot", (_, portIsRequired, onSleep, log) => {
  const { boot, put, run, read } = createMachine();
  boot(FUTURE);
  put(`${NETIF}/state`, "OPER_STATE=routable\nONLINE_STATE=online\n");
  put(`${NETIF}/links/2`, linkState("degraded", portIsRequired));
  put(`${NETIF}/links/3`, linkState("routable", "no"));
  run("wait", onSleep);
  expect([read("/log").split("\n"), read(CLOCK_SUSPECT_PATH)]).toEqual([log, `ahead ${LAST}\nverified`]);
  expect(boot(FUTURE + 60).verdict).toBe("");
});

test("timesyncd accepts a Windows server on its own clock, which announces an error of 10 s", () => {
  const settings = readFileSync(
    join(import.meta.dir, "rootfs/usr/lib/systemd/timesyncd.conf.d/50-corium.conf"),
    "utf8",
  );
  expect(Number(/^RootDistanceMaxSec=(\d+)$/m.exec(settings)?.[1])).toBeGreaterThan(10);
});
