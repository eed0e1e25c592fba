/** Runs NUT's upsd and its dummy driver on loopback, with a UPS named `ups` whose status a test can set. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createConnection } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { findFreePort } from "../../../sandbox/qemu/vm.ts";
import { until } from "../../../sandbox/until.ts";
import { runHostTool } from "./disk.ts";

export interface NutServer {
  readonly port: number;
  /** Sets `ups.status`, such as `OL`, `OB` or `OB LB`, and waits until the server reports it. */
  setStatus(status: string): Promise<void>;
  countLogins(): Promise<number>;
  stop(): Promise<void>;
}

export async function startNutServer(login: { readonly user: string; readonly password: string }): Promise<NutServer> {
  const directory = mkdtempSync(join(tmpdir(), "corium-nut-"));
  const port = await findFreePort();
  const write = (name: string, text: string): void => writeFileSync(join(directory, name), text, { mode: 0o600 });
  write("ups.conf", "[ups]\ndriver = dummy-ups\nport = ups.seq\n");
  write("upsd.conf", `LISTEN 127.0.0.1 ${port}\n`);
  write("upsd.users", `[${login.user}]\npassword = "${login.password}"\nupsmon secondary\n`);
  write("ups.seq", "ups.status: OL\n");
  const env = { NUT_CONFPATH: directory, NUT_STATEPATH: directory, NUT_ALTPIDPATH: directory };
  // Bun takes the name of the user from the environment, which may not have it.
  const user = (await runHostTool(["id", "--user", "--name"])).trim();
  const start = (...argv: string[]) => Bun.spawn([...argv, "-F", "-u", user], { env, stdout: "ignore" });
  const children = [start("/lib/nut/dummy-ups", "-a", "ups"), start("/lib/nut/upsd")];
  const query = (request: string): Promise<string> =>
    new Promise((resolve) => {
      const socket = createConnection(port, "127.0.0.1", () => socket.write(`${request}\n`));
      socket.on("error", () => resolve(""));
      socket.once("data", (response) => {
        socket.destroy();
        resolve(response.toString());
      });
    });
  const setStatus = async (status: string): Promise<void> => {
    write("ups.seq", `ups.status: ${status}\n`);
    await until(`the UPS to be ${status}`, async () => (await query("GET VAR ups ups.status")).includes(`"${status}"`));
  };
  await setStatus("OL");
  return {
    port,
    setStatus,
    countLogins: async () => Number(/^NUMLOGINS ups (\d+)/.exec(await query("GET NUMLOGINS ups"))?.[1]),
    async stop() {
      for (const child of children) child.kill();
      await Promise.all(children.map((child) => child.exited));
      rmSync(directory, { recursive: true, force: true });
    },
  };
}
