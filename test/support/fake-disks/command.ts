/** What the fake disk tools share: reading a command line, failing, and flushing at exit. */
import type { FakeHost, FakeProgram } from "../fake-host.ts";
import type { SimulatedBlockLayer } from "./block-layer.ts";
import type { FakeBlockDevice } from "./device.ts";

export const failWith = (stderr: string, exitCode = 1) => ({ exitCode, stderr: `${stderr}\n` });

/** Returns the value of `NAME=VALUE` or `NAME VALUE`. */
export function optionOf(argv: readonly string[], name: string): string | undefined {
  const at = argv.findIndex((word) => word === name || (word[name.length] === "=" && word.startsWith(name)));
  if (at === -1) return undefined;
  return argv[at] === name ? argv[at + 1] : argv[at]?.slice(name.length + 1);
}

/** Creates a program that works on the last device on its command line, and fails if that device does not exist. */
export const createDeviceTool =
  (
    machine: SimulatedBlockLayer,
    work: (device: FakeBlockDevice, ...call: Parameters<FakeProgram>) => ReturnType<FakeProgram> | undefined,
  ): FakeProgram =>
  (request, fake) => {
    const path = request.argv.findLast((word) => word.startsWith("/dev/"));
    const device = machine.find(path);
    if (device === undefined) return failWith(`${request.argv[0]}: cannot open ${path}: No such file or directory`);
    return work(device, request, fake) ?? "";
  };

/** Flushes as a tool does just before it exits, unless a power loss interrupts it or tools are set not to flush. */
export function flushAtExit(machine: SimulatedBlockLayer, device: FakeBlockDevice, fake: FakeHost): string {
  if (!fake.isTearing && !machine.isLazy) device.flush();
  return "";
}
