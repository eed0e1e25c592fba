/** Decides whether a survivor may become the cluster. Each refusal prevents two clusters with the same keys. */
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import type { RunningController, Survivor } from "./survey.ts";

type Check = Result<void, AppError>;

export const hasQuorumFailure = ({ name }: Survivor["client"]): Result<never, AppError> =>
  fail("has-quorum", `etcd on ${name} has quorum, so there is nothing to recover; nothing was changed`, {
    hint: "to replace a lost controller, run `cctl cluster apply -f FILE --replace NAME`, or `cctl cluster replace` without a cluster file",
  });

export function checkNoControllerRuns(
  { client, status, others }: Survivor,
  running: readonly RunningController[],
): Check {
  const withQuorum = running.find(({ hasQuorum }) => hasQuorum);
  if (withQuorum !== undefined) {
    const message = `${withQuorum.client.label} has quorum: the cluster works, and ${client.name} is cut off from it; nothing was changed`;
    return fail("has-quorum", message, {
      hint: `repair the network between them; if ${client.name} itself is broken, power it off, boot a new machine and run \`cctl cluster apply -f FILE --replace ${status.hostname}\``,
    });
  }
  const seenBySurvivor = others.filter(({ name, isUp }) => isUp && !running.some(({ hostname }) => hostname === name));
  const names = [...running.map((each) => each.client.name), ...seenBySurvivor.map(({ address }) => address)];
  if (names.length === 0) return ok(undefined);
  return fail("former-answers", `other controllers are still running: ${names.join(", ")}; nothing was changed`, {
    hint: `quorum returns by itself once more than half of the controllers run k0s and reach each other; if they cannot, power off all but ${client.name}: ${names.map((name) => `cctl shutdown ${name}`).join("; ")}`,
  });
}

/** `poweredOff` holds the values of `--powered-off`, in lower case. */
export function checkNamesAreMembers({ others }: Survivor, poweredOff: readonly string[]): Check {
  const unknown = poweredOff.find((given) => !others.some(({ name }) => name.toLowerCase() === given));
  if (unknown === undefined) return ok(undefined);
  const names = others.map(({ name }) => name).join(", ");
  return fail("usage", `--powered-off expects the other controllers (${names}), got ${JSON.stringify(unknown)}`);
}

export const formatRecoverCommand = ({ client, others }: Survivor): string =>
  `cctl cluster recover ${client.name} --powered-off ${others.map(({ name }) => name).join(",")}`;

export function checkAllNamedPoweredOff(survivor: Survivor, poweredOff: readonly string[]): Check {
  const unnamed = survivor.others.filter(({ name }) => !poweredOff.includes(name.toLowerCase()));
  if (unnamed.length === 0) return ok(undefined);
  const names = unnamed.map(({ name, address }) => `${name} (${address})`).join(", ");
  return fail("members-silent", `not confirmed as powered off: ${names}; nothing was changed`, {
    details: ["an unreachable controller may still be running the cluster, and --yes does not confirm that it is off"],
    hint: `check that each is powered off or wiped, then run \`${formatRecoverCommand(survivor)}\``,
  });
}
