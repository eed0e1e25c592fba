/** `corium rescue TTY` shows the rescue menu, for a node that cannot start or that the operator chose not to start. */
import { aborted } from "../node/aborted.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail, formatError } from "../../lib/core/app-error.ts";
import type { Command, CommandIo } from "../../lib/core/command.ts";
import type { BootFacts, Paths } from "../../lib/core/paths.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import type { Result } from "../../lib/core/result.ts";
import { Secret } from "../../lib/core/secret.ts";
import { version } from "../../lib/core/version.ts";
import { readInventory } from "../../disks/read-inventory.ts";
import { realHost } from "../../lib/host/real.ts";
import { unlockVolume } from "../../luks/volumes.ts";
import { renewExecutors } from "../../provision/renew/run-steps.ts";
import type { State } from "../../state/open.ts";
import { readBootFacts } from "../node/machine.ts";
import { reKey } from "../node/re-key.ts";
import { readMedium } from "../first-boot/install.ts";
import { listOffers, renew, type RenewalPorts } from "../first-boot/renew-system.ts";
import type { Rescue } from "../operations/rescue.ts";
import { createRescue } from "../operations/rescue.ts";
import { nodeVolumes } from "../node/volumes.ts";
import { converse } from "./converse.ts";
import { type Answer, shown } from "./dialogue.ts";
import { beginRenew, type RenewRequest, stepRenew } from "./renew-dialogue.ts";
import type { RescueRequest } from "./rescue-dialogue.ts";
import { beginRescue, stepRescue } from "./rescue-dialogue.ts";
import { terminalOn } from "./terminal.ts";
import { onTty, type Tty } from "./tty.ts";

export const rescueCommand: Command = async (argv, io) => {
  const [name] = argv;
  if (name === undefined || argv.length > 1 || name.startsWith("-")) {
    io.err("usage: corium rescue TTY\n");
    return 2;
  }
  return onTty(name, io, (tty) => serveMenu(tty, io));
};

async function serveMenu(tty: Tty, io: CommandIo): Promise<void> {
  const host = realHost();
  const paths = nodePaths();
  const boot = (await readBootFacts(host, paths)) ?? { mode: "disk" as const };
  const stopped = aborted(io.signal).then(() => fail("stopped", "the rescue menu is ending"));
  // Shutdown does not wait for the disk probe. The probe is read-only, and while the node is starting it can take
  // longer than systemd's stop timeout.
  const readDisks: RenewalPorts["readInventory"] = () => Promise.race([readInventory(host, boot), stopped]);
  const rescue = createRescue({
    host,
    paths,
    boot,
    readInventory: readDisks,
    openState,
    reKey,
    volumesOf: (state) => nodeVolumes(host, state),
    unlock: unlockVolume,
  });
  const terminal = terminalOn(tty, host, io.signal);
  const report = (line: string): void => void terminal.write(`\r\n${shown([line]).join("\r\n")}`);
  const live = { host, paths, boot, readInventory: readDisks, report };
  const perform = async (request: RescueRequest): Promise<Answer> => {
    if (request.do !== "ask-about-renewal") return toDialogueResponse(await executeRescueRequest(rescue, request));
    const performRenewal = async (renewRequest: RenewRequest): Promise<Answer> =>
      toDialogueResponse(await executeRenewRequest(live, renewRequest));
    await converse(terminal, beginRenew(), { step: stepRenew, perform: performRenewal, signal: io.signal });
    return { ok: true, json: undefined };
  };
  while (!io.signal.aborted) await converse(terminal, beginRescue(), { step: stepRescue, perform, signal: io.signal });
}

async function openState(statePaths: Pick<Paths, "database" | "marker">): Promise<Result<State, AppError>> {
  try {
    const { openState: open } = await import("../../state/open.ts");
    return open(statePaths);
  } catch (error) {
    return fail("state-unreadable", `the database can't be opened: ${error instanceof Error ? error.message : "?"}`);
  }
}

const toDialogueResponse = (result: Result<unknown, AppError>): Answer =>
  result.ok ? { ok: true, json: result.value } : { ok: false, lines: formatError(result.error).split("\n") };

async function executeRenewRequest(
  live: Pick<RenewalPorts, "host" | "readInventory" | "report"> & { readonly paths: Paths; readonly boot: BootFacts },
  request: RenewRequest,
): Promise<Result<unknown, AppError>> {
  const cmdline = await live.host.files.readText("/proc/cmdline");
  const medium = cmdline.ok ? await readMedium({ ...live, version, cmdline: cmdline.value }) : cmdline;
  if (!medium.ok) return medium;
  const state = await openState(live.paths);
  if (!state.ok) return state;
  const requester = { kind: "console" } as const;
  const ports = {
    ...live,
    openState,
    requester,
    state: state.value,
    medium: medium.value,
    executors: renewExecutors(),
  };
  try {
    return await (request.do === "list" ? listOffers(ports) : renew(ports, request.installation, request.agreed));
  } finally {
    state.value.close();
  }
}

function executeRescueRequest(
  rescue: Rescue,
  request: Exclude<RescueRequest, { readonly do: "ask-about-renewal" }>,
): Promise<Result<unknown, AppError>> {
  switch (request.do) {
    case "look":
      return rescue.look();
    case "re-key":
      return rescue.reKey(request.device);
    case "reset":
      return rescue.reset(request.device, request.isWipingDisks);
    case "repair":
      return rescue.repair(request.device);
    case "volumes":
      return rescue.lockedVolumes();
    case "unlock":
      return rescue.unlock(request.name, new Secret("key", request.key));
    case "addresses":
      return rescue.askForAddresses();
    case "leave":
      return rescue.leave(request.way);
  }
}
