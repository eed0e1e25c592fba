/** Rotates a container registry's password on all nodes that pull with it. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import type { CctlCommand, CctlContext } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";
import { createFileFlagSpec, readNewSecretFromFileFlag, buildSecretRotationStep } from "./controller-settings.ts";
import {
  type ConfigRolloutNode,
  confirmAndRollOutToNodes,
  type ConfigRolloutStep,
  CONFIG_ROLLOUT_FLAGS,
  readRolloutNode,
} from "./rollout.ts";
import { loadNodes } from "../engine/load.ts";

export const registryPasswordCommand: CctlCommand = {
  words: ["cluster", "registry-password"],
  operands: "ADDR…",
  summary: "Rotate a container registry's password on these nodes",
  example: "cctl cluster registry-password c1 w1 --registry registry.example.net -f password.txt",
  editsDocument: true,
  flags: [
    {
      name: "registry",
      value: "HOST",
      help: "Select a registry by host; repeat for all that share a password file",
      isRepeatable: true,
    },
    createFileFlagSpec("Read the new password from this file"),
    ...CONFIG_ROLLOUT_FLAGS,
  ],
  run: changePassword,
};

async function changePassword(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const hosts = args.repeated?.get("registry") ?? [];
  if (hosts.length === 0) return fail("usage", "--registry HOST is required");
  const password = await readNewSecretFromFileFlag(context, args);
  if (!password.ok) return password;
  const members = await loadNodes(context, args.positionals, readRolloutNode);
  if (!members.ok) return members;
  const steps: ConfigRolloutStep[] = [];
  for (const member of members.value.nodes) {
    const { registries = [] } = member.document;
    const fields = [];
    for (const host of hosts) {
      const at = registries.findIndex((one) => one.host === host && one.user !== undefined);
      if (at === -1)
        return fail(
          "no-login",
          `${member.label} has no credentials for registry ${host}; nothing was changed on any node`,
        );
      const isInline = registries[at]?.password !== undefined;
      fields.push({ field: `registries[${host}].password`, path: ["registries", at, "password"], isInline });
    }
    const turn = buildSecretRotationStep(member, password.value, fields);
    if (!turn.ok) return turn;
    steps.push(turn.value);
  }
  return confirmAndRollOutToNodes(context, args, steps, {
    notes: ["each node then tests the new password, so the registry must already accept it"],
    prove: () => tryLogins(context, members.value.nodes, hosts),
  });
}

/**
 * Has each node test the new password. Only a rejected login is an error, because a node may pull from a mirror and
 * never reach the registry itself.
 */
async function tryLogins(
  { io }: CctlContext,
  members: readonly ConfigRolloutNode[],
  hosts: readonly string[],
): Promise<Result<void, AppError>> {
  for (const { client, label } of members) {
    for (const host of hosts) {
      const response = await client.post("/v1/registries/login", { host });
      const login = response.ok ? response.value.json : ({ verdict: "unknown", why: response.error.message } as const);
      if (login.verdict === "refused") {
        return fail("login-refused", `registry ${host} rejected the new password from ${label}: ${login.why}`, {
          hint: "check the password file, and set the new password on the registry first",
        });
      }
      if (login.verdict === "unknown")
        io.err(
          `cctl: warning: ${escapeControlChars(`${label} could not test the new password with registry ${host}: ${login.why}`)}\n`,
        );
      else io.err(`${escapeControlChars(`${label}: registry ${host} accepts the new password`)}\n`);
    }
  }
  return ok(undefined);
}
