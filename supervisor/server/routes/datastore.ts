/** The routes of `cctl cluster defrag`. etcd accepts clients only on loopback, so each controller handles its own member. */
import { z } from "zod";
import type { DefragAnswer, DefragBody, EtcdMemberAnswer } from "../../../api/datastore.ts";
import { findDefragRefusal } from "../../../api/messages/datastore.ts";
import { err, type Result } from "../../../lib/core/result.ts";
import { inspectEtcdMember } from "../../node/datastore.ts";
import { startDefragOperation } from "../../operations/defrag.ts";
import { requireController } from "../controller.ts";
import { type ErrorResponse, formatErrorForResponse, jsonResponse, problem } from "../problem.ts";
import type { RouteResult } from "../reply.ts";
import { MAX_SMALL_BODY_BYTES, type Route, type RouteContext, defineRouteWithBody } from "../route.ts";
import type { ApiServices } from "../services.ts";

export const DATASTORE_ROUTES: readonly Route[] = [
  {
    id: "getEtcdMember",
    method: "GET",
    path: "/v1/etcd",
    role: "readonly",
    summary: "Get the size, quota and alarms of this node's etcd member (controllers only)",
    refuses: { 409: "this node does not run etcd", 503: "etcd is not responding" },
    async run({ services }) {
      const member = await requireEtcdMember(services);
      return member.ok ? jsonResponse(200, member.value) : member.error;
    },
  },
  defineRouteWithBody({
    id: "defragEtcdMember",
    method: "POST",
    path: "/v1/etcd/defrag",
    role: "operator",
    summary: "Compact etcd and defragment this node's member (controllers only)",
    schema: z.strictObject({
      last: z.boolean().optional().meta({
        description: "if true, the other members are done, so also clear the NOSPACE alarm and test a write",
      }),
    }),
    limitBytes: MAX_SMALL_BODY_BYTES,
    run: handleDefrag,
  }),
];

async function requireEtcdMember(services: ApiServices): Promise<Result<EtcdMemberAnswer, ErrorResponse>> {
  const controller = requireController(services);
  if (!controller.ok) return controller;
  if (controller.value.document.storage.type !== "etcd") {
    const message = "this node's datastore is SQLite, which has no quota and needs no defragmentation";
    return err(problem(409, message, { reason: "no-etcd" }));
  }
  const member = await inspectEtcdMember(services.host);
  return member.ok ? member : err(problem(503, formatErrorForResponse(member.error), { reason: "etcd" }));
}

async function handleDefrag(context: RouteContext<DefragBody>): Promise<RouteResult<"defragEtcdMember">> {
  const { services, body, requester, note } = context;
  const member = await requireEtcdMember(services);
  if (!member.ok) return member.error;
  const refusal = findDefragRefusal(member.value);
  if (refusal !== undefined) return problem(409, formatErrorForResponse(refusal), { reason: refusal.code });
  const controllers = member.value.members.filter(({ up }) => up).map(({ name }) => name);
  const started = startDefragOperation(services, { isLast: body.last === true, controllers }, requester);
  if (started.kind === "busy") return problem(409, started.message, { reason: "busy", operation: started.operation });
  // This rejects only if the database is gone or was closed during shutdown. The next daemon closes the operation.
  started.ended.catch((thrown: unknown) => void process.stderr.write(`defrag: ${String(thrown)}\n`));
  note(`operation ${started.operation}`);
  return jsonResponse(202, { operation: started.operation } satisfies DefragAnswer);
}
