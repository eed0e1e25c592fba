/** Test cases: the hardware report is collected on request, in a unit with a time limit and without sockets. */
import { expect, test } from "bun:test";
import type { HardwareReport } from "../../../api/hardware.ts";
import type { ContainerLab } from "../../../sandbox/container/lab.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { HARDWARE_REPORT_PATH, HARDWARE_UNIT } from "../../../supervisor/hardware/request.ts";

const DROP_INS = `/run/systemd/system/${HARDWARE_UNIT}.d`;
const STATUS = ["status", "solo", "--hardware", "--output", "json"];
const TIMEOUT_MS = 120_000;

export function registerHardwareCases({ operator }: ContainerLab, node: ContainerNode): void {
  /** Requests a report while the unit has these settings instead of its own command, and returns cctl's error. */
  async function requestWith(settings: string): Promise<string> {
    await node.shell.must(
      `mkdir -p ${DROP_INS}; printf '[Service]\nExecStart=\n${settings}\n' >${DROP_INS}/test.conf; systemctl daemon-reload`,
    );
    const { stderr } = await operator.cctl(STATUS, TIMEOUT_MS);
    await node.shell.must(`rm -r ${DROP_INS}; systemctl daemon-reload`);
    return stderr;
  }

  test("the hardware report is collected on request, and not at boot", async () => {
    await node.shell.must(`test ! -e ${HARDWARE_REPORT_PATH}`);
    const report = JSON.parse(await operator.must(STATUS, TIMEOUT_MS)) as HardwareReport;
    const memoryKiB = Number(await node.shell.must("awk '/^MemTotal/ { print $2 }' /proc/meminfo"));
    expect(report.memoryBytes).toBe(memoryKiB * 1024);
    expect(report.cpu?.threads).toBeGreaterThan(0);
    expect(report.devicesWithoutDriver).toBeArray();
    // A container has no kernel log.
    expect(report.failedFirmware).toBeUndefined();
  });

  test("the hardware report's unit cannot connect even to the node's own API", async () => {
    const connect = 'bash -c "exec 2>&1; exec 3<>/dev/tcp/127.0.0.1/7443"';
    await node.shell.must(connect);
    await requestWith(`ExecStart=${connect}`);
    expect(await node.shell.must(`cat ${HARDWARE_REPORT_PATH}`)).toContain("Address family not supported");
  });

  test("a hardware report that hangs is stopped, and leaves no failed unit", async () => {
    expect(await node.shell.must(`systemctl show -P TimeoutStartUSec ${HARDWARE_UNIT}`)).toBe("1min");
    expect(await requestWith("ExecStart=sleep infinity\nTimeoutStartSec=100ms")).toContain(
      "failed to collect the hardware report",
    );
    expect(await node.shell.must(`systemctl show -P ActiveState ${HARDWARE_UNIT}`)).toBe("inactive");
  });
}
