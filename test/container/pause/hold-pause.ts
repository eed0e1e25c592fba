/** Pauses a directory's containers on a node, from a process in the sandbox of one of Corium's services. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { RUNC_ARGV } from "../../../k0s/pods/freezer.ts";
import type { ContainerNode } from "../../../sandbox/container/node.ts";
import { readFileOrEmpty } from "../../../sandbox/container/process.ts";
import { until } from "../../../sandbox/until.ts";

export const RUNC = RUNC_ARGV.join(" ");
const WAIT = { limitMs: 180_000, everyMs: 100 } as const;

export interface HeldPause {
  /** Lets the work end, and returns "ok" or the error. */
  readonly finish: () => Promise<string>;
  readonly kill: () => Promise<unknown>;
}

interface HoldOptions {
  readonly sandbox?: "corium-volume-backup" | "corium-apid";
  /** With "stall", the process stops itself during the pause. */
  readonly mode?: "wait" | "stall";
}

/** Returns once the containers are paused. */
export async function holdPause(
  node: ContainerNode,
  directory: string,
  { sandbox = "corium-volume-backup", mode = "wait" }: HoldOptions = {},
): Promise<HeldPause> {
  const unit = `hold-${crypto.randomUUID()}`;
  const pathOf = (name: string): string => join(node.directory, "var", unit, name);
  await Bun.build({ entrypoints: [join(import.meta.dir, "hold-pause.main.ts")], target: "bun", outdir: pathOf("") });
  // Without default dependencies, the process outlives the pods at shutdown, as the daemon does.
  const service = `[Unit]
DefaultDependencies=no
[Service]
WorkingDirectory=/var/${unit}
Environment=BUN_BE_BUN=1
StandardError=append:/var/${unit}/result
ExecStart=/usr/bin/corium hold-pause.main.js ${directory} ${mode}
`;
  writeFileSync(pathOf("service"), service);
  await node.shell.must(
    `cat /var/${unit}/service /usr/lib/systemd/system/${sandbox}.service.d/*.conf >/run/systemd/system/${unit}.service &&
     systemctl start ${unit}`,
  );
  const read = (name: string): string | undefined => readFileOrEmpty(pathOf(name)) || undefined;
  const outcome = await until("the pause to begin", async () => read("paused") ?? read("result"), WAIT);
  if (outcome !== "paused") throw new Error(outcome);
  return {
    finish() {
      writeFileSync(pathOf("finish"), "");
      return until("the pause to end", async () => read("result"), WAIT);
    },
    kill: () => node.shell.must(`systemctl kill --kill-whom=main --signal=KILL ${unit}`),
  };
}

/** Lists the paused containers by their names in their pods. */
export async function listPausedContainers(node: ContainerNode): Promise<readonly string[]> {
  const containers = JSON.parse(await node.shell.must(`${RUNC} list --format json`)) as readonly {
    readonly status: string;
    readonly annotations: Readonly<Record<string, string>>;
  }[];
  return containers
    .filter(({ status }) => status === "paused")
    .map(({ annotations }) => annotations["io.kubernetes.cri.container-name"] ?? "")
    .toSorted();
}

export async function waitUntilResumed(node: ContainerNode): Promise<void> {
  await until("the containers to resume", async () => (await listPausedContainers(node)).length === 0, WAIT);
}
