/** A UEFI machine with a TPM, which tests of `install.encrypt` start again with other disks, firmware or TPM. */
import { copyFileSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { NodeAnswer } from "../../../api/wire.ts";
import { createTestCctlUser, type TestCctlUser } from "../../../sandbox/qemu/node.ts";
import { DISABLE_ASLR_ARGUMENT, type VmOptions } from "../../../sandbox/qemu/options.ts";
import { findFreePort, startVm, type Vm } from "../../../sandbox/qemu/vm.ts";
import { until } from "../../../sandbox/until.ts";
import { type TestImage, buildImageInto } from "./image.ts";
import { markClockSynchronized } from "./inside.ts";

export const BOOT_TIMEOUT_MS = 1_200_000;
export const LOCKED_MENU_PATTERN =
  /this node is locked[^]*reason: ([^]*?)address: [^]*type a letter, then press Enter:/;

export interface BootOptions extends Pick<VmOptions, "disks" | "media" | "isRebootExit"> {
  /** Each name is a separate TPM. */
  readonly tpm?: string;
  /** Defaults to true. Switching Secure Boot changes PCR 7. */
  readonly hasSecureBoot?: boolean;
}

export interface EncryptedVmNode {
  readonly operator: TestCctlUser;
  /** The running machine. Accessing it throws while the machine is switched off. */
  readonly vm: Vm;
  /** Builds a test image for this node alone. It turns address randomization off, which shortens every emulated boot. */
  buildImage(...buildOptions: readonly string[]): Promise<TestImage>;
  /** Cuts the power if the machine is running, and starts it. */
  boot(options: BootOptions): Promise<Vm>;
  cut(): Promise<void>;
  /** Waits until the node listens on the API port and has an address, whether it is locked or not. */
  waitListening(): Promise<unknown>;
  /** Waits until `node1` returns a status that passes the check. */
  waitForStatus(what: string, check: (status: NodeAnswer) => boolean): Promise<NodeAnswer>;
  /** Waits until the node is in service as `node1`. */
  waitInService(): Promise<NodeAnswer>;
  /** Runs a script as root. */
  run(script: string): Promise<string>;
  /** Returns the recovery keys that cctl has saved and considers valid. */
  readSavedKeys(): readonly string[];
  /** Returns the exit status of testing a key against each volume: 0 if it opens it, and 2 if not. */
  testKey(key: string): Promise<readonly number[]>;
  close(): Promise<void>;
}

/** With `isInSetupMode`, the firmware starts without Secure Boot keys, and otherwise with Microsoft's. */
export async function createEncryptedVmNode(name: string, { isInSetupMode = false } = {}): Promise<EncryptedVmNode> {
  const operator = await createTestCctlUser();
  if (isInSetupMode) copyFileSync("/usr/share/OVMF/OVMF_VARS_4M.fd", join(operator.directory, "secure.fd"));
  const hostPorts = { 7443: await findFreePort() };
  let running: Vm | undefined;
  const requireVm = (): Vm => {
    if (running === undefined) throw new Error(`${name} is switched off`);
    return running;
  };
  const readyShell = async (): Promise<Vm["shell"]> => {
    const { shell } = requireVm();
    await shell.waitReady(BOOT_TIMEOUT_MS);
    return shell;
  };
  const waitForStatus: EncryptedVmNode["waitForStatus"] = async (what, check) => {
    let last: NodeAnswer | undefined;
    const poll = async (): Promise<NodeAnswer | false> => {
      last = await operator.status("node1");
      return last !== undefined && check(last) && last;
    };
    return until(what, poll, { limitMs: BOOT_TIMEOUT_MS, everyMs: 2_000 }).catch((cause: unknown) => {
      throw new Error(`the last status was ${JSON.stringify(last)}`, { cause });
    });
  };
  const run: EncryptedVmNode["run"] = async (script) => (await readyShell()).must(script, BOOT_TIMEOUT_MS);
  const cut = async (): Promise<void> => {
    await running?.kill();
    await running?.stop();
    running = undefined;
  };
  return {
    operator,
    run,
    cut,
    waitForStatus,
    get vm() {
      return requireVm();
    },
    buildImage: (...options) =>
      buildImageInto(join(operator.directory, "image"), ["--args", DISABLE_ASLR_ARGUMENT, ...options]),
    async boot({ tpm = "tpm", hasSecureBoot = true, ...options }) {
      await cut();
      const firmwareVars = join(operator.directory, hasSecureBoot ? "secure.fd" : "plain.fd");
      const firmware = { firmware: "ovmf", hasSecureBoot, firmwareVars, tpm: join(operator.directory, tpm) } as const;
      running = await startVm({ name, memoryMiB: 1536, forwards: [7443], hostPorts, ...firmware, ...options });
      return running;
    },
    waitListening: () => run("until ss -Hltn | grep -q :7443; do sleep 1; done; systemctl start network-online.target"),
    async waitInService() {
      // The firmware and GRUB would read what is sent to the shell's port, so the shell is used only once the API is up.
      await waitForStatus("the API of the installed system", ({ encryption }) => encryption !== undefined);
      await markClockSynchronized(await readyShell());
      return operator.waitInService("node1", BOOT_TIMEOUT_MS);
    },
    readSavedKeys() {
      const directory = join(operator.directory, "store/recovery-keys");
      const files = readdirSync(directory).filter((file) => file.endsWith(".key"));
      return files.map((file) => readFileSync(join(directory, file), "utf8"));
    },
    async testKey(key) {
      const test = `printf %s ${key} | cryptsetup open --test-passphrase --disable-external-tokens --key-file - $device`;
      const device = "$(cryptsetup status corium-$role | sed -n 's/^ *device: *//p')";
      return (await run(`for role in state data; do device=${device}; ${test}; echo $?; done`)).split("\n").map(Number);
    },
    async close() {
      await running?.stop();
      operator.dispose();
    },
  };
}
