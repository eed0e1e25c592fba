/** The password of a registry, changed on all nodes that pull with it. */
import type { LoginAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Arguments } from "../cli/arguments.ts";
import type { CctlCommand, Context } from "../cli/context.ts";
import { printable } from "../output/printable.ts";
import { fileFlag, newSecretOf, secretTurn } from "./shared.ts";
import { type Member, openMembers, takeTurns, type Turn, TURN_FLAGS } from "./turns.ts";

export const registryCommand: CctlCommand = {
  words: ["cluster", "registry-password"],
  operands: "ADDR…",
  summary: "rotate the password of a registry, on these nodes",
  flags: [
    {
      name: "registry",
      value: "HOST",
      help: "as in registries; each of those that share one file",
      isRepeatable: true,
    },
    fileFlag("holds the new password"),
    ...TURN_FLAGS,
  ],
  run: changePassword,
};

async function changePassword(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const hosts = given.repeated?.get("registry") ?? [];
  if (hosts.length === 0) return fail("usage", "--registry HOST is needed");
  const password = await newSecretOf(context, given);
  if (!password.ok) return password;
  const members = await openMembers(context, given.positionals);
  if (!members.ok) return members;
  const turns: Turn[] = [];
  for (const member of members.value) {
    const { registries = [] } = member.document;
    const places = [];
    for (const host of hosts) {
      const at = registries.findIndex((one) => one.host === host && one.user !== undefined);
      if (at === -1)
        return fail("no-login", `${member.label} has no login for ${host}; nothing was changed on any node`);
      const isInline = registries[at]?.password !== undefined;
      places.push({ field: `registries[${host}].password`, path: ["registries", at, "password"], isInline });
    }
    const turn = secretTurn(member, password.value, places);
    if (!turn.ok) return turn;
    turns.push(turn.value);
  }
  return takeTurns(context, given, turns, {
    notes: ["each node then tries the new password, so the registry must take it already"],
    prove: () => tryLogins(context, members.value, hosts),
  });
}

/** Only a refusal fails: a node may pull from a mirror, and never reach the registry itself. */
async function tryLogins(
  { io, output }: Context,
  members: readonly Member[],
  hosts: readonly string[],
): Promise<Result<void, AppError>> {
  for (const { client, label } of members) {
    for (const host of hosts) {
      const asked = await client.post("/v1/registries/login", { host });
      const login = asked.ok
        ? (asked.value.json as LoginAnswer)
        : ({ verdict: "unknown", why: asked.error.message } as const);
      if (login.verdict === "refused") {
        return fail("login-refused", `${host} refuses the new password from ${label}: ${login.why}`, {
          hint: "check the file, and give the registry the new password first",
        });
      }
      if (login.verdict === "unknown")
        io.err(`cctl: warning: ${printable(`${label} could not try the new password at ${host}: ${login.why}`)}\n`);
      else if (output === "text") io.err(`${printable(`${label}: ${host} takes the new password`)}\n`);
    }
  }
  return ok(undefined);
}
