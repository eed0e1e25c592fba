/** Tests the image's units and generators that no other test covers: what starts when, and on which consoles. */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { EXIT_API_DISABLED, WATCHDOG_INTERVAL_MS } from "../supervisor/server/serve.main.ts";
import { DAEMON_ENVIRONMENT } from "../lib/core/daemon-environment.ts";
import { ADMIN_KUBECONFIG_PATH } from "../k0s/paths.ts";
import { LOCKED_REASON_PATH, nodePaths } from "../lib/core/paths.ts";
import { FIREWALL_RULES_FILE, FIREWALL_UNIT } from "../render/firewall/model.ts";
import { UPGRADE_LOCK_GRANT_TIMER_UNIT, UPGRADE_GRANT_UNIT } from "../supervisor/upgrade/auto/grant-watch.ts";
import { renderInstalledGrubConfig } from "./grub-installed.ts";
import { renderMediaGrubConfig } from "./grub-media.ts";
import { MASKED_UNITS } from "./masks.ts";
import { IMAGE_PACKAGES, PRUNED_IMAGE_PATHS } from "./packages.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const lib = join(import.meta.dir, "rootfs/usr/lib/systemd");
const unit = (name: string): string => readFileSync(join(lib, "system", name), "utf8");
const readUnitValues = (text: string, key: string): readonly string[] =>
  [...text.matchAll(new RegExp(`^${key}=(.*)$`, "gm"))].flatMap(([, value]) => (value ?? "").split(" "));

/** Runs the real generator on a fake /proc/cmdline and returns the consoles that it enables. */
function generateConsoles(
  cmdline: string,
  target = "multi-user",
  portTypes: Readonly<Record<string, number>> = {},
  isLocked = false,
  activeConsoles = "tty0",
): readonly string[] {
  const directory = mkdtempSync(join(tmpdir(), "consoles-"));
  try {
    const cmdlineFile = join(directory, "cmdline");
    writeFileSync(cmdlineFile, `${cmdline}\n`);
    const script = readFileSync(join(lib, "system-generators/corium-console-generator"), "utf8");
    expect(script).toContain("/proc/cmdline");
    writeFileSync(
      join(directory, "generator"),
      script
        .replaceAll("/proc/cmdline", cmdlineFile)
        .replaceAll("/sys/class/tty", directory)
        .replace(LOCKED_REASON_PATH, isLocked ? cmdlineFile : "/absent"),
    );
    for (const [port, type] of Object.entries(portTypes)) {
      mkdirSync(join(directory, port));
      writeFileSync(join(directory, port, "type"), `${type}\n`);
    }
    mkdirSync(join(directory, "console"));
    writeFileSync(join(directory, "console/active"), `${activeConsoles}\n`);
    const result = Bun.spawnSync(["sh", join(directory, "generator"), join(directory, "out"), directory]);
    expect([result.exitCode, result.stderr.toString()]).toEqual([0, ""]);
    const wants = join(directory, `out/${target}.target.wants`);
    return existsSync(wants)
      ? readdirSync(wants)
          .map((name) => name.replace(/^.*@|\.service$/g, ""))
          .sort()
      : [];
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

test("a locked node gets the recovery key prompt on its terminals, and neither the console nor the rescue menu", () => {
  const terminals = (target: string, isLocked: boolean) => generateConsoles("console=ttyS2", target, {}, isLocked);
  expect(terminals("corium-locked", true)).toEqual(["tty1", "ttyS2"]);
  expect([terminals("multi-user", true), terminals("corium-rescue", true)]).toEqual([[], []]);
  expect(terminals("corium-locked", false)).toEqual([]);
});

test("containerd flushes every layer that it unpacks, by a drop-in without a version that any k0s accepts", () => {
  const dropIn = readFileSync(join(import.meta.dir, "rootfs/etc/k0s/containerd.d/corium-sync.toml"), "utf8");
  expect(Bun.TOML.parse(dropIn)).toEqual({
    plugins: {
      "io.containerd.service.v1.diff-service": { sync_fs: true },
      "io.containerd.cri.v1.images": { image_pull_with_sync_fs: true },
    },
  });
});

test("the device timeout is long enough for an array that a slow machine starts late", () => {
  const manager = readFileSync(join(lib, "system.conf.d/50-corium.conf"), "utf8");
  const arrays = readFileSync(
    join(import.meta.dir, "rootfs-storage/usr/lib/systemd/system/corium-arrays.service"),
    "utf8",
  );
  const [minutes] = /^DefaultDeviceTimeoutSec=(\d+)min$/m.exec(manager)?.slice(1) ?? [];
  const [seconds] = /^TimeoutStartSec=(\d+)$/m.exec(arrays)?.slice(1) ?? [];
  expect(Number(minutes) * 60).toBeGreaterThan(2 * Number(seconds));
});

test("the image has the AppArmor parser, so pods can use AppArmor profiles", () => {
  expect(IMAGE_PACKAGES).toContain("apparmor");
  const removedBy = (path: string): string | undefined =>
    PRUNED_IMAGE_PATHS.find((pattern) => new Bun.Glob(pattern).match(path) || path.startsWith(`${pattern}/`));
  expect(removedBy("usr/lib/apparmor/profile-load")).toBe("usr/lib/apparmor");
  // Keep the parser and the files that containerd's default profile includes.
  for (const path of ["usr/sbin/apparmor_parser", "etc/apparmor.d/abstractions/base", "etc/apparmor.d/tunables/global"])
    expect([path, removedBy(path)]).toEqual([path, undefined]);
});

describe("consoles", () => {
  test("the console runs on every port that the kernel command line names", () => {
    expect(generateConsoles("quiet console=tty0 console=ttyS1,115200n8")).toEqual(["tty1", "ttyS1"]);
    expect(generateConsoles("console=ttyAMA0 console=hvc0 console=ttyS3,9600")).toEqual([
      "hvc0",
      "tty1",
      "ttyAMA0",
      "ttyS3",
    ]);
    expect(generateConsoles("quiet")).toEqual(["tty1", "ttyS0"]);
    expect(generateConsoles("console=../../x console=null console= console=ttyS0;reboot")).toEqual(["tty1", "ttyS0"]);
  });

  test.each(["multi-user", "corium-rescue", "emergency", "corium-locked"])(
    "%s.target leaves the serial port alone only with corium.serial=off",
    (target) => {
      const types = { ttyS0: 4, ttyAMA0: 32 };
      const generate = (cmdline: string): readonly string[] =>
        generateConsoles(cmdline, target, types, target === "corium-locked");
      expect(generate("corium.serial=off")).toEqual(["tty1"]);
      expect(generate("console=ttyS0 corium.serial=off console=ttyS1")).toEqual(["tty1", "ttyS1"]);
      expect(generate("corium.serial=off 8250.nr_uarts=0 console=ttyS1")).toEqual(["tty1"]);
      expect(generate("console=tty0")).toContain("ttyS0");
    },
  );

  test("on arm64, the console also runs on the firmware's port, and on ttyAMA0 if no port is named", () => {
    expect(generateConsoles("console=tty0", "multi-user", { ttyS0: 0, ttyAMA0: 32 })).toEqual(["tty1", "ttyAMA0"]);
    expect(generateConsoles("console=ttyAMA0", "multi-user", {}, false, "tty0 ttyS2")).toContain("ttyS2");
  });

  test.each(["multi-user", "corium-rescue", "emergency"])(
    "%s.target skips a serial port that has no hardware",
    (target) => {
      const types = { ttyS0: 0, ttyS1: 4 };
      expect(generateConsoles("quiet", target, types)).toEqual(["tty1"]);
      expect(generateConsoles("console=tty0 console=ttyS0,115200", target, types)).toEqual(["tty1"]);
      expect(generateConsoles("console=ttyS0 console=ttyS1 console=hvc0", target, types)).toEqual([
        "hvc0",
        "tty1",
        "ttyS1",
      ]);
    },
  );

  test("the rescue menu runs on the same terminals and replaces the console there", () => {
    for (const cmdline of ["quiet console=tty0 console=ttyS1,115200n8", "quiet"]) {
      for (const target of ["corium-rescue", "emergency"])
        expect(generateConsoles(cmdline, target)).toEqual(generateConsoles(cmdline));
    }
    const menu = unit("corium-rescue@.service");
    expect(readUnitValues(menu, "Conflicts")).toContain("corium-console@%i.service");
    expect(readUnitValues(menu, "After")).toContain("corium-console@%i.service");
    expect(unit("emergency.target")).not.toMatch(/^(?:Requires|Wants)=/m);
    const target = unit("corium-rescue.target");
    expect(target).not.toMatch(/^(?:Requires|Requisite|BindsTo|Condition|Assert)/m);
    expect(readUnitValues(target, "Wants").filter((name) => /apid|bootstrap|k0s|multi-user/.test(name))).toEqual([]);
  });

  test("the default serial console has a baud rate, and a user's console= replaces the default", () => {
    const image = {
      architecture: "amd64" as const,
      version: "1.2.3",
      rootHash: "ab".repeat(32),
      hashOffsetBytes: 163_840,
    };
    for (const [text, pattern] of [
      [renderInstalledGrubConfig("amd64"), "console="],
      [renderMediaGrubConfig(image), "(^| )console="],
    ] as const) {
      expect(text.match(/console=ttyS\d\S*/g)?.every((argument) => /,115200\b/.test(argument))).toBe(true);
      expect(text).toContain(`if regexp '${pattern}' "$args"; then set consoles=""; fi`);
      const kernels = text.match(/^\s*(?:if )?linux .*$/gm) ?? [];
      expect(kernels.length).toBeGreaterThan(0);
      for (const line of kernels) expect(line).toMatch(/\$consoles .*\$args/);
    }
  });
});

describe("k0s", () => {
  const units = ["k0scontroller", "k0sworker"].map((name) => unit(`${name}.service.d/50-corium.conf`));

  test("gets 120 s to stop, whether it is stopped alone or at power-off", () => {
    for (const text of units) expect(Number(readUnitValues(text, "TimeoutStopSec")[0])).toBe(120);
    // Pods and volumes stop after k0s, and the network stays up until k0s has stopped.
    const pods = unit("corium-pods.service");
    for (const name of ["k0scontroller.service", "k0sworker.service"])
      expect(readUnitValues(pods, "Before")).toContain(name);
    for (const text of units) expect(readUnitValues(text, "After")).toContain("network.target");
  });

  test("is restarted however often it exits", () => {
    for (const text of units) {
      expect(readUnitValues(text, "StartLimitIntervalSec")).toEqual(["0"]);
      // systemd reads this setting only in [Unit]; in [Service] it just logs a warning.
      expect(text.indexOf("StartLimitIntervalSec")).toBeLessThan(text.indexOf("[Service]"));
    }
  });
});

describe("crashes and hangs", () => {
  test("Corium's units have no start rate limit", () => {
    expect(unit("corium-.service.d/10-no-start-limit.conf")).toContain("[Unit]\nStartLimitIntervalSec=0\n");
    expect(readUnitValues(unit("corium-bootstrap.service"), "Restart")).toEqual(["on-abnormal"]);
  });

  test("softdog is loaded only if the machine has no hardware watchdog", () => {
    expect(readFileSync(join(lib, "system-preset/00-corium.preset"), "utf8")).toContain(
      "enable corium-softdog.service",
    );
    expect(unit("corium-softdog.service")).toContain("udevadm settle; [ -e /dev/watchdog0 ] || exec modprobe softdog");
    expect(readFileSync(join(lib, "../modules-load.d/corium.conf"), "utf8")).not.toContain("softdog");
  });
});

describe("a reset", () => {
  const { resetIntent, resetErasing } = nodePaths();

  test("runs on every boot while the intent file exists, and restarts if it is killed", () => {
    const reset = unit("corium-reset.service");
    expect(readUnitValues(reset, "ConditionPathExists")).toEqual([resetIntent]);
    expect(readUnitValues(reset, "WantedBy")).toEqual(["multi-user.target"]);
    expect(readUnitValues(reset, "Restart")).toEqual(["on-abnormal"]);
    expect(readFileSync(join(lib, "system-preset/00-corium.preset"), "utf8")).toContain("enable corium-reset.service");
  });

  test("blocks bootstrap while in progress, and blocks k0s once erasing has begun", () => {
    expect(readUnitValues(unit("corium-bootstrap.service"), "ConditionPathExists")).toContain(`!${resetIntent}`);
    for (const name of ["k0scontroller", "k0sworker"])
      expect(readUnitValues(unit(`${name}.service.d/50-corium.conf`), "ConditionPathExists")).toContain(
        `!${resetErasing}`,
      );
  });
});

test("the CNI's configuration is on the data partition before any service starts", () => {
  const mount = unit("local-fs.target.wants/etc-cni.mount");
  expect(["What", "Where", "Options"].flatMap((key) => readUnitValues(mount, key))).toEqual([
    "/var/corium/etc-cni",
    "/etc/cni",
    "bind",
  ]);
});

test("the firewall loads before the network and the API, and nothing in the image flushes it", () => {
  const firewall = unit(FIREWALL_UNIT);
  expect(readFileSync(join(lib, "system-preset/00-corium.preset"), "utf8")).toContain(`enable ${FIREWALL_UNIT}`);
  expect(readUnitValues(firewall, "ConditionPathExists")).toEqual([FIREWALL_RULES_FILE]);
  expect(readUnitValues(firewall, "Before")).toContainValues(["systemd-networkd.service", "corium-apid.service"]);
  expect(firewall).not.toMatch(/^(?:ExecStop|RequiredBy)/m);
  expect(IMAGE_PACKAGES).toContain("nftables");
  expect(MASKED_UNITS).toContain("nftables.service");
});

describe("the API", () => {
  const apid = unit("corium-apid.service");

  test("starts on every boot, regardless of the configuration and its sources", () => {
    expect(apid).not.toMatch(/^(?:Condition|Assert|Requires|Requisite|BindsTo)/m);
    expect(readUnitValues(apid, "After").filter((name) => /network|cloud|bootstrap|mount/.test(name))).toEqual([]);
    expect(readUnitValues(apid, "WantedBy")).toEqual(["multi-user.target"]);
    expect(readFileSync(join(lib, "system-preset/00-corium.preset"), "utf8")).toContain("enable corium-apid.service");
  });

  test("is restarted by the systemd watchdog if it hangs", () => {
    expect(readUnitValues(apid, "Type")).toEqual(["notify"]);
    expect(Number(readUnitValues(apid, "WatchdogSec")[0])).toBeGreaterThan(0);
    expect(readUnitValues(apid, "Restart")).toEqual(["always"]);
  });

  test("uses the benchmark's heap settings, with option names that Bun recognizes", () => {
    const heapSettings = readUnitValues(apid, "Environment").filter((each) => each.startsWith("BUN_"));
    expect(heapSettings).toEqual(Object.entries(DAEMON_ENVIRONMENT).map(([name, value]) => `${name}=${value}`));
    const env = { ...DAEMON_ENVIRONMENT, BUN_JSC_dumpOptions: "2" };
    const options = Bun.spawnSync([process.execPath, "-e", "0"], { env }).stderr.toString();
    for (const each of heapSettings) expect(options).toContain(each.replace("BUN_JSC_", " ").replace(/=0$/, "=false"));
  });

  test("is not killed when a few watchdog pings are late", () => {
    expect(Number(readUnitValues(apid, "WatchdogSec")[0]) * 1000).toBeGreaterThanOrEqual(10 * WATCHDOG_INTERVAL_MS);
  });

  test("stays stopped without failing when the document disables it", () => {
    expect(readUnitValues(apid, "RestartPreventExitStatus")).toEqual([String(EXIT_API_DISABLED)]);
    expect(readUnitValues(apid, "SuccessExitStatus")).toEqual([String(EXIT_API_DISABLED)]);
  });
});

test("the units that grant workers' requests match the names the daemon starts, and run only on controllers", () => {
  expect(UPGRADE_LOCK_GRANT_TIMER_UNIT.replace(/timer$/, "service")).toBe(UPGRADE_GRANT_UNIT);
  expect(readUnitValues(unit(UPGRADE_LOCK_GRANT_TIMER_UNIT), "OnCalendar")).toHaveLength(1);
  expect(readUnitValues(unit(UPGRADE_GRANT_UNIT), "ConditionPathExists")).toContain(ADMIN_KUBECONFIG_PATH);
});
