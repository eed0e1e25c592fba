/** Plans `cctl cluster defrag` from what each controller reports about its etcd member. */
import type { EtcdMemberAnswer } from "../../../api/datastore.ts";
import { describeDatastoreSize, findDefragRefusal, formatDefragCommand } from "../../../api/messages/datastore.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../../lib/core/result.ts";
import type { LiveNode, Phase } from "../../engine/model.ts";

export interface EtcdNode extends LiveNode {
  readonly member: EtcdMemberAnswer;
}

export interface DefragPhase extends Phase {
  readonly kind: "defrag";
  readonly nodes: readonly EtcdNode[];
}

/** The etcd leader goes last, because its pause may cause an election. */
export function planDefrag(controllers: readonly EtcdNode[]): Result<DefragPhase, AppError> {
  const [first] = controllers;
  if (first === undefined)
    return fail("no-answer", "etcd is not responding on any controller", { hint: "see `cctl status`" });
  const stranger = controllers.find(({ member }) => member.etcdClusterId !== first.member.etcdClusterId);
  if (stranger !== undefined)
    return fail("other-cluster", `${first.label} and ${stranger.label} belong to different etcd clusters`);
  const [refusal] = controllers.flatMap(({ member }) => findDefragRefusal(member) ?? []);
  if (refusal !== undefined) return err(refusal);
  const running = [
    ...new Set(controllers.flatMap(({ member }) => member.members.flatMap(({ name, up }) => (up ? name : [])))),
  ];
  const missing = running.filter((name) => controllers.every(({ member }) => member.name !== name));
  if (missing.length > 0) {
    return fail("not-all", `all running etcd members must be defragmented, including ${missing.join(", ")}`, {
      hint: `check that every controller is reachable, and run \`${formatDefragCommand(running)}\``,
    });
  }
  const nodes = controllers.toSorted((a, b) => Number(a.member.leader) - Number(b.member.leader));
  const hasAlarm = nodes.some(({ member }) => member.datastore.alarms.includes("NOSPACE"));
  const steps = [
    ...nodes.map(({ label, member }) => `compact and defragment ${label}: ${describeDatastoreSize(member.datastore)}`),
    hasAlarm ? "clear the NOSPACE alarm and test a write" : "test a write",
  ];
  return ok({ kind: "defrag", steps, nodes, stops: "checked-by-node" });
}
