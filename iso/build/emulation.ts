/** Lets the image build run programs of another architecture, which Debian's packages need for their installation. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import {
  type Architecture,
  ARCHITECTURE_NAMES,
  ARCHITECTURES,
  HOST_ARCHITECTURE,
  parseArchitecture,
} from "../../lib/core/architecture.ts";
import { BuildError } from "./run.ts";

const BINFMT_DIRECTORY = "/proc/sys/fs/binfmt_misc";

export function parseArchitectureOption(text: string): Architecture {
  const architecture = parseArchitecture(text);
  if (architecture === undefined) throw new BuildError(`--arch ${text}: expected ${ARCHITECTURE_NAMES.join(" or ")}`);
  return architecture;
}

const handlerNameOf = (architecture: Architecture): string => `qemu-${ARCHITECTURES[architecture].machine}`;

/** A handler works inside a chroot only with the flag F, with which the kernel keeps the emulator open. */
export const isUsableBinfmtHandler = (status: string): boolean => /^enabled$[^]*^flags: \w*F/m.test(status);

export function canRunProgramsOf(architecture: Architecture): boolean {
  const handler = `${BINFMT_DIRECTORY}/${handlerNameOf(architecture)}`;
  return (
    architecture === HOST_ARCHITECTURE || (existsSync(handler) && isUsableBinfmtHandler(readFileSync(handler, "utf8")))
  );
}

/** The first shell waits for its user ID mapping. Only a program that starts after that has root's capabilities. */
const WAIT_FOR_MAPPING = 'echo >&3; exec 3>&-; read -r _; exec sh -c "$0" sh "$@"';

const REGISTER_AND_RUN = `mount -t binfmt_misc binfmt_misc ${BINFMT_DIRECTORY} && cat "$1" >${BINFMT_DIRECTORY}/register || {
  echo "build: failed to register the emulator in a namespace, which needs Linux 6.7 or later; run: systemctl restart systemd-binfmt" >&2
  exit 1
}
shift
exec "$@"`;

/**
 * Runs a command in a user namespace that has its own binfmt_misc with QEMU's handler, so that the host is not changed.
 * Every user keeps its ID there. Returns the command's exit code.
 */
export async function runWithEmulation(architecture: Architecture, argv: readonly string[]): Promise<number> {
  const rule = `/usr/lib/binfmt.d/${handlerNameOf(architecture)}.conf`;
  if (!existsSync(rule))
    throw new BuildError(`building for ${architecture} needs an emulator; run: apt-get install qemu-user-static`);
  const child = Bun.spawn(
    ["unshare", "--user", "--mount", "sh", "-c", WAIT_FOR_MAPPING, REGISTER_AND_RUN, rule, ...argv],
    { stdio: ["pipe", "inherit", "inherit", "pipe"] },
  );
  const hasNamespace = (await Bun.file(Number(child.stdio[3])).text()) !== "";
  if (!hasNamespace)
    throw new BuildError("failed to create a user namespace for the emulator; run: systemctl restart systemd-binfmt");
  for (const map of ["uid_map", "gid_map"])
    writeFileSync(`/proc/${child.pid}/${map}`, mapIdsToThemselves(readFileSync(`/proc/self/${map}`, "utf8")));
  await child.stdin.end();
  return child.exited;
}

/** Takes this process's ID map, which covers only part of the range in a container, and maps each ID to itself. */
export const mapIdsToThemselves = (map: string): string => map.replace(/^ *(\d+) +\d+ +(\d+)$/gm, "$1 $1 $2");
