/**
 * Makes `sudo cctl … --netboot` act as the user who typed it. Only dnsmasq needs root. The store and the kubeconfig must
 * belong to the user, whose next command runs without sudo.
 */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import type { CommandIo } from "../../lib/core/command.ts";

const readOutput = (program: string, ...args: readonly string[]): string =>
  spawnSync(program, args, { encoding: "utf8", timeout: 10_000 }).stdout?.trim() ?? "";

/**
 * Changes the effective user, and returns `io` with that user's HOME. The real user stays root, so that dnsmasq can
 * still be given its capabilities.
 */
export function switchToSudoUser<Io extends Pick<CommandIo, "env">>(io: Io): Io {
  const { SUDO_UID: uid = "0", SUDO_COMMAND: command = "", HOME: rootHome = "" } = io.env;
  // In a root shell that sudo opened, the other cctl commands run as root too.
  if (process.geteuid?.() !== 0 || !/^[1-9]\d*$/.test(uid) || !command.includes("--netboot")) return io;
  const [name = "", , , gid, , home = ""] = readOutput("getent", "passwd", uid).split(":");
  if (home === "") return io;
  // Somebody who runs every cctl command with sudo already has a store, in root's home directory.
  if (existsSync(`${rootHome}/.corium`) && !existsSync(`${home}/.corium`)) return io;
  process.setgroups?.(readOutput("id", "-G", "--", name).split(" ").filter(Boolean).map(Number));
  process.setegid?.(Number(gid));
  process.seteuid?.(Number(uid));
  return { ...io, env: { ...io.env, HOME: home } };
}
