/**
 * Runs `startNetboot` as a process, so that a test can put it in a network namespace. It prints the server's state for
 * each line on stdin, and closes the server when stdin ends. It runs under Bun, and under Node once it is bundled.
 */
import { createInterface } from "node:readline";
import { startNetboot } from "../../cctl/netboot/netboot.main.ts";
import { switchToSudoUser } from "../../cctl/netboot/sudo.main.ts";
import { fail, formatError } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { createRealFiles } from "../../lib/host/files.ts";
import type { NetbootProcessOptions, NetbootProcessState } from "./server.ts";

const options = JSON.parse(process.argv[2] ?? "") as NetbootProcessOptions;
const reports: string[] = [];
const started = await startNetboot(
  { files: createRealFiles(), io: switchToSudoUser({ env: process.env }) },
  {
    ...options,
    overlayFor: async (mac) => {
      const overlay = options.machines.find((machine) => machine.mac === mac)?.overlayBase64;
      return overlay === undefined ? fail("store", "the store is locked") : ok(Buffer.from(overlay, "base64"));
    },
    prefersDisk: (mac) => options.machines.some((machine) => machine.mac === mac && machine.prefersDisk === true),
    report: (line) => void reports.push(line),
  },
);
if (started.ok) {
  const server = started.value;
  for await (const _ of createInterface({ input: process.stdin })) {
    const failure = server.failure();
    const state: NetbootProcessState = {
      reports,
      unknownMacs: server.unknownMacs(),
      failure: failure && formatError(failure),
      machines: Object.fromEntries(
        options.machines.map(({ name, mac }) => [
          name,
          { stage: server.stageOf(mac), addresses: server.addressesOf(mac) },
        ]),
      ),
    };
    process.stdout.write(`${JSON.stringify(state)}\n`);
  }
  await server.close();
} else process.stderr.write(formatError(started.error));
