/** Implements `cctl access kubeconfig list` and `cctl access kubeconfig revoke`. */
import { toKubeconfigEntry } from "../../../api/revoked-keys.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../../lib/core/arguments.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../../cli/context.ts";
import { createNodeClient, type NodeClient } from "../../client/client.ts";
import { printResponse } from "../../shell/print-response.ts";
import { formatGrantTable, REVOCATION_LIMIT_NOTE } from "../../output/kubeconfig-grants.ts";
import { type Change, changeNode } from "../../shell/change.ts";
import { saveKeyEntries, sendKeyEntries } from "./record-keys.ts";

export const kubeconfigGrantCommands: readonly CctlCommand[] = [
  {
    words: ["access", "kubeconfig", "list"],
    operands: "ADDR",
    summary: "List the kubeconfigs that can be revoked",
    example: "cctl access kubeconfig list node1",
    flags: [],
    run: list,
  },
  {
    words: ["access", "kubeconfig", "revoke"],
    operands: "ADDR [ID]",
    summary: "Revoke one kubeconfig, or all of a user's, in the whole cluster",
    example: "cctl access kubeconfig revoke node1 --user bob",
    flags: [{ name: "user", value: "NAME", help: "Revoke every kubeconfig that was issued to this user" }],
    run: changeNode(planRevocation),
  },
];

async function list(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const client = await createNodeClient(context, args.positionals[0] ?? "");
  const listed = client.ok ? await client.value.get("/v1/kubeconfigs") : client;
  if (!listed.ok) return listed;
  printResponse(context, listed.value, ({ grants }) =>
    grants.length === 0 ? "the cluster has no revocable kubeconfigs\n" : formatGrantTable(grants),
  );
  return ok(cctlExitCodes.done);
}

async function planRevocation(
  client: NodeClient,
  args: ParsedArguments,
  context: CctlContext,
): Promise<Result<Change, AppError>> {
  const [, id] = args.positionals;
  const user = args.flags.get("user");
  if ((id === undefined) === (user === undefined))
    return fail("usage", "access kubeconfig revoke takes either an ID or --user NAME");
  const listed = await client.get("/v1/kubeconfigs");
  if (!listed.ok) return listed;
  const chosen = listed.value.json.grants.filter(
    (grant) => grant.id === id || grant.user.toLowerCase() === user?.toLowerCase(),
  );
  if (chosen.length === 0) {
    const wanted = id === undefined ? `for the user '${user}'` : `with the ID '${id}'`;
    return fail("no-such-name", `no kubeconfig found ${wanted}; nothing was revoked`, {
      hint: `cctl access kubeconfig list ${client.name}`,
    });
  }
  return ok({
    text: formatGrantTable(chosen),
    question: `Revoke ${chosen.length === 1 ? "this kubeconfig" : "these kubeconfigs"}`,
    async execute() {
      // A restore brings a grant back, so the revocation is also recorded outside Kubernetes.
      const entries = chosen.map((one) => ({
        ...toKubeconfigEntry(one.id),
        name: `kubeconfig ${one.id} of ${one.user}`,
      }));
      const saved = await saveKeyEntries(context, entries);
      if (!saved.ok) return saved;
      const revoked = await client.post("/v1/kubeconfigs/revoke", { ids: chosen.map((grant) => grant.id) });
      if (!revoked.ok) return revoked;
      await sendKeyEntries(context, entries, [client.pin]);
      if (chosen.some(({ role }) => role === "admin")) context.io.err(REVOCATION_LIMIT_NOTE);
      return ok({ text: "revoked\n", response: revoked.value });
    },
  });
}
