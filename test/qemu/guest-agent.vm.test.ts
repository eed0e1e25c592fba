// budget: 1800 s
/** Talks to the QEMU guest agent as a hypervisor does. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { createConnection } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { withVm } from "../../sandbox/qemu/vm.ts";
import { getTestImage, prepareDirectLiveBoot } from "./harness/image.ts";

const TIMEOUT_MS = 600_000;
const image = await getTestImage();
const directory = mkdtempSync(join(tmpdir(), "corium-agent-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const path = join(directory, "agent.sock");
const extraArgs = [
  ["-chardev", `socket,id=agent,path=${path},server=on,wait=off`],
  ["-device", "virtio-serial-pci"],
  ["-device", "virtserialport,chardev=agent,name=org.qemu.guest_agent.0"],
].flat();

test(
  "the agent reports addresses and powers the machine off, and does nothing else",
  () =>
    withVm({ name: "guest-agent", memoryMiB: 1536, extraArgs, ...prepareDirectLiveBoot(image) }, async (vm) => {
      await vm.console.expect(/claim with:/, TIMEOUT_MS);
      const socket = createConnection(path);
      const lines = createInterface({ input: socket })[Symbol.asyncIterator]();
      const send = (execute: string, args = {}) => socket.write(`${JSON.stringify({ execute, arguments: args })}\n`);
      const request = async (execute: string, args = {}) => {
        send(execute, args);
        return JSON.parse((await lines.next()).value ?? "");
      };

      expect(JSON.stringify(await request("guest-network-get-interfaces"))).toContain('"ip-address":"10.0.2.15"');
      const commands: { name: string; enabled: boolean }[] = (await request("guest-info")).return.supported_commands;
      expect(commands.flatMap(({ name, enabled }) => (enabled ? name.slice("guest-".length) : [])).toSorted()).toEqual([
        "info",
        "network-get-interfaces",
        "ping",
        "shutdown",
        "sync",
        "sync-delimited",
      ]);
      expect(await request("guest-exec", { path: "/bin/true" })).toMatchObject({ error: { class: "CommandNotFound" } });
      send("guest-shutdown");
      await vm.console.expect(/reboot: Power down/, TIMEOUT_MS);
      socket.destroy();
    }),
  3 * TIMEOUT_MS,
);
