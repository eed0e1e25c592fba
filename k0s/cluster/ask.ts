/** Who else is a controller of this cluster, asked on a controller. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { callK0s } from "../call.ts";
import { failureOf, waitFor, type Waiting } from "../service/control.ts";
import type { ControlPlane } from "./model.ts";
import { type Member, ownMember, parseMembers, peerAddressOf } from "./members.ts";
import { parseLeader } from "./parse.ts";

/** A cold start of k0s, which is a program of 250 MB, from a slow disk, while etcd elects. cctl waits twice as long. */
const ASK_TIMEOUT_MS = 25_000;
/** A member that was restarted catches up with the others first. */
const MEMBERS_TIMEOUT_MS = 5 * 60_000;

/** Members that work, or did: one that has only begun to join has no name, no vote and no data. */
export async function readMembers(host: Host): Promise<Result<readonly Member[], AppError>> {
  const members = await listMembers(host);
  return members.ok ? ok(members.value.filter(({ name }) => name !== "")) : members;
}

/** Peer addresses of those that have begun to join and are not through: for a second or two, or for ever after a cut. */
export async function readUnfinished(host: Host): Promise<Result<readonly string[], AppError>> {
  const members = await listMembers(host);
  if (!members.ok) return members;
  const addresses = members.value.filter(({ name }) => name === "").map(({ url }) => peerAddressOf(url));
  // Without an address k0s would take this very node out.
  return ok(addresses.filter((address) => address !== ""));
}

/** Only for one of `readUnfinished`: etcd lets go of whomever it is told. */
export async function freeUnfinished(host: Host, peerAddress: string): Promise<Result<void, AppError>> {
  const args = ["etcd", "leave", "--peer-address", peerAddress];
  const ran = await callK0s(host, args, { timeoutMs: ASK_TIMEOUT_MS });
  return ran.exitCode === 0 ? ok(undefined) : fail("etcd", `k0s etcd leave: ${failureOf(ran)}`);
}

async function listMembers(host: Host): Promise<Result<readonly Member[], AppError>> {
  const result = await callK0s(host, ["etcd", "member-list"], { timeoutMs: ASK_TIMEOUT_MS });
  if (result.exitCode !== 0) return fail("etcd", `k0s etcd member-list: ${failureOf(result)}`);
  const members = parseMembers(result.stdout);
  return members === undefined ? fail("etcd", "k0s etcd member-list printed something else") : ok(members);
}

/** Those of the controllers, of their leader and of the kubelets, as kubectl prints them. */
export async function readLeases(host: Host): Promise<Result<string, AppError>> {
  const args = ["kubectl", "get", "leases", "-n", "kube-node-lease", "-o", "json"];
  const ran = await callK0s(host, args, { timeoutMs: ASK_TIMEOUT_MS });
  return ran.exitCode === 0 ? ok(ran.stdout) : fail("kubernetes", `k0s kubectl get leases: ${failureOf(ran)}`);
}

/** An error says why there is no answer, which may only mean that k0s is down. */
export async function readControlPlane(
  host: Host,
  own: { readonly hostname: string; readonly peerAddress?: string },
): Promise<Result<ControlPlane, AppError>> {
  const members = await readMembers(host);
  if (!members.ok) return members;
  const leases = await readLeases(host);
  const leader = leases.ok ? parseLeader(leases.value) : undefined;
  const self = ownMember(members.value, own)?.name;
  return ok({
    members: members.value.map(({ name }) => name),
    ...(self === undefined ? {} : { self }),
    ...(leader === undefined ? {} : { leader }),
  });
}

/** After a restart: etcd has all of the members that it had, and this node answers for it. */
export function waitForMembers(context: Waiting, wanted: readonly string[]): Promise<Result<void, AppError>> {
  return waitFor(context, {
    what: "etcd to have all of its members",
    timeoutMs: MEMBERS_TIMEOUT_MS,
    unit: "k0scontroller",
    probe: async () => {
      const members = await readMembers(context.host);
      if (!members.ok) return ok(members.error.message);
      const missing = wanted.filter((name) => !members.value.some((member) => member.name === name));
      return ok(missing.length === 0 ? undefined : `${missing.join(", ")} not there`);
    },
  });
}
