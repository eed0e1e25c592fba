/** A scripted terminal and a fake encrypted machine, for the tests of the consoles. */
import type { BootFacts } from "../../lib/core/paths.ts";
import type { LineBufferedTerminal } from "../../supervisor/console/terminal.ts";
import { type FakeHost, fakeHost } from "./fake-host.ts";

export const RECOVERY_KEY = Array.from({ length: 8 }, () => "cbdefghi").join("-");
export const WRONG_RECOVERY_KEY = RECOVERY_KEY.replace("c", "v");
export const SYSTEM_DEVICES = { state: "/dev/vda7", data: "/dev/vda8" };
export const ENCRYPTED_BOOT: BootFacts = { mode: "disk", encryption: { devices: SYSTEM_DEVICES, unlockedBy: "tpm" } };
export const RECOVERY_KEY_TOKEN = { 29: { type: "systemd-recovery", keyslots: ["1"] } };

/** Returns a machine whose volumes accept `RECOVERY_KEY`, and the TPM only after an enrollment. */
export function fakeEncryptedHost(tokens: object = RECOVERY_KEY_TOKEN, files: Record<string, string> = {}): FakeHost {
  const boundPaths = new Set<string | undefined>();
  return fakeHost({
    files,
    units: { "corium-resume-boot.service": {} },
    programs: {
      ip: () => "[]",
      systemctl: () => "",
      "systemd-cryptenroll": ({ argv }) => {
        boundPaths.add(argv.at(-1));
        return "";
      },
      cryptsetup: ({ argv, stdinText }) => {
        if (argv.includes("luksDump")) return JSON.stringify({ keyslots: {}, tokens });
        if (argv.includes("import")) return "";
        if (argv.includes("--token-only")) return { exitCode: boundPaths.has(argv.at(-1)) ? 0 : 1 };
        return { exitCode: stdinText === RECOVERY_KEY ? 0 : 2 };
      },
    },
  });
}

/** Returns a terminal that types `lines` one by one and then aborts `signal`. Its output includes the echo. */
export function scriptedTerminal(lines: readonly string[], isScreen = false) {
  const queue = [...lines];
  const stop = new AbortController();
  let output = "";
  let isEchoing = true;
  const terminal: LineBufferedTerminal = {
    isScreen,
    write: async (text) => void (output += text),
    nextLine: async () => {
      const line = queue.shift();
      if (line === undefined) stop.abort();
      else if (isEchoing) output += `${line}\r\n`;
      return line;
    },
    forget: () => undefined,
    setEcho: async (isOn) => {
      isEchoing = isOn;
      return true;
    },
    hasLine: () => queue.length > 0,
    isEmptyNext: () => queue[0] === "",
    pause: async () => stop.abort(),
  };
  return { terminal, signal: stop.signal, output: () => output };
}
