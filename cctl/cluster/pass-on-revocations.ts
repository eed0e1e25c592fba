/**
 * Gives the machines that join a cluster the revocations of its controllers, which the operator's store may lack.
 *
 * The lists never enter the store, because the store sends its revocations to the nodes of every cluster. Workers are
 * not queried, so that root on a worker cannot lock anybody out of a new controller.
 */
import { fail, formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import type { CertificateId } from "../../lib/pki/model.ts";
import type { NodeClient } from "../client/client.ts";
import { sendRevocations } from "../client/send-revocations.ts";
import { failuresToResult } from "../engine/execute.ts";
import { forEachNode } from "../engine/for-each-node.ts";
import type { Known, RunNode } from "../engine/model.ts";
import type { Run } from "../engine/run.ts";
import { MAX_CONCURRENT_NODES } from "../nodes/many-nodes.ts";
import { escapeControlChars } from "../output/printable.ts";

/** A node limits the size of a request, but not the number of its revocations. */
const CERTIFICATES_PER_REQUEST = 1_000;

type JoiningNode = RunNode & { readonly client: NodeClient };

/**
 * Call this before the machines get their documents, because an installation keeps only the revocations that it started
 * with. A machine that `hasDocument` may be rebooting, and then gets the revocations with its join token.
 */
export async function passOnRevocations<N extends JoiningNode>(
  run: Run,
  nodes: readonly N[],
  hasDocument: (node: N) => boolean = () => false,
): Promise<Known<void>> {
  const revoked = await readControllerRevocations(run);
  if (!revoked.ok) return revoked;
  const failures = await forEachNode(run, nodes, {
    batchSize: MAX_CONCURRENT_NODES,
    async work(node) {
      const sent = await sendInChunks(node.client, revoked.value);
      return !sent.ok && sent.error.code === "unreachable" && hasDocument(node) ? ok(undefined) : sent;
    },
  });
  return failuresToResult(failures, (label) => `failed to send the cluster's revoked certificates to ${label}`);
}

async function sendInChunks(client: NodeClient, revoked: readonly CertificateId[]): Promise<Known<void>> {
  for (let at = 0; at < revoked.length; at += CERTIFICATES_PER_REQUEST) {
    const sent = await sendRevocations(async () => ok(client), revoked.slice(at, at + CERTIFICATES_PER_REQUEST));
    if (!sent.ok) return sent;
  }
  return ok(undefined);
}

/** Every controller is queried, because one may have been unreachable when a certificate was revoked. */
async function readControllerRevocations(run: Run): Promise<Known<readonly CertificateId[]>> {
  const responses = await Promise.all(run.controllers.map(({ client }) => client.get("/v1/ca/revoked")));
  const errors = responses.flatMap((one) => (one.ok ? [] : one.error));
  const message = "failed to read the revoked certificates of a controller";
  const [cause] = errors;
  if (cause !== undefined && errors.length === responses.length) return fail(cause.code, message, { cause });
  for (const error of errors) warn(run, `${message}: ${formatErrorOnOneLine(error)}`);
  const all = responses.flatMap((one) => (one.ok ? one.value.json.revoked : []));
  return ok([...new Map(all.map((one) => [`${one.serial} ${one.issuer}`, one])).values()]);
}

const warn = ({ context }: Run, text: string): void => context.notify(`warning: ${escapeControlChars(text)}`);
