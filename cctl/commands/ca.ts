/**
 * Implements `cctl pki rotate-ca`, which switches nodes to a new operator CA. cctl proves that it holds a certificate of
 * the new CA. The first connection with that certificate confirms the change; without one, the node rolls back.
 */
import { withOperatorCaInDocument } from "../../config/edit/with-operator-ca.ts";
import type { ApplyBody } from "../../api/wire.ts";
import { type AppError, fail, hasErrorCode } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { Operation } from "../../api/records.ts";
import { signCaRotationProof } from "../../lib/pki/proof.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type ApiResponse, type NodeClient, createNodeClient } from "../client/client.ts";
import { refuseIfChangePending } from "../actions/confirm.ts";
import type { CctlCommand, CctlContext } from "../cli/context.ts";
import { operationToResult } from "../shell/follow.ts";
import { copyKeysAndRecords } from "../store/copy-keys.ts";
import { type KnownNode, sortNamedNodesFirst, stripNodeNameFromError } from "../store/pins.ts";
import { escapeControlChars } from "../output/printable.ts";
import { openCctlStore, type CctlStore } from "../store/store.ts";
import { changeNodesInTurn } from "../engine/in-turn.ts";
import { checkAllNodesWereReached, loadReachableNodes, warnAboutSkippedNodes } from "../engine/load.ts";
import { formatLabels } from "../engine/model.ts";
import { formatLines, printProgress } from "../engine/progress.ts";
import { runPlan } from "../engine/run-plan.ts";
import { createRun } from "../engine/run.ts";
import { fetchRunningDocument } from "../engine/snapshot.ts";
import { resolveTargetNodes } from "../nodes/target-nodes.ts";

export const caRotateCommand: CctlCommand = {
  words: ["pki", "rotate-ca"],
  operands: "[ADDR…]",
  summary: "Switch nodes (default: all) to a new CA; old certificates stop working",
  example: "cctl pki rotate-ca --to ./new-ca",
  flags: [{ name: "to", value: "DIR", help: "Use the new CA and admin certificate in DIR (see cctl pki init)" }],
  run: rotateCa,
};

interface NewCa {
  readonly store: CctlStore;
  readonly operatorCA: string;
  readonly certificate: string;
  readonly privateKey: string;
}

async function readNewCa(context: CctlContext, directory: string): Promise<Result<NewCa, AppError>> {
  const store = openCctlStore(context.files, directory);
  const operatorCA = await store.readText("ca");
  if (!operatorCA.ok) return operatorCA;
  const certificate = await store.readText("certificate");
  if (!certificate.ok) return certificate;
  const key = await store.readKey("key");
  if (!key.ok) return key;
  if (operatorCA.value === undefined || certificate.value === undefined || key.value === undefined) {
    return fail("no-ca", `the CA, client certificate or client key is missing from ${directory}`, {
      hint: `run \`cctl --dir ${directory} pki init\` to create them`,
    });
  }
  const [ca, own] = [operatorCA.value, certificate.value];
  return ok({ store, operatorCA: ca, certificate: own, privateKey: key.value.reveal() });
}

async function rotateCa(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const directory = args.flags.get("to");
  if (directory === undefined)
    return fail("usage", "pki rotate-ca requires --to DIR, the directory that holds the new CA");
  const newCa = await readNewCa(context, directory);
  if (!newCa.ok) return newCa;
  const ca = newCa.value;
  const targets = await resolveTargetNodes(context, args.positionals);
  if (!targets.ok) return targets;
  const loaded = await loadReachableNodes(context, targets.value, (limited, at) => checkRotationState(limited, ca, at));
  if (!loaded.ok) return loaded;
  const { nodes, skipped } = loaded.value;
  const pending = nodes.filter(({ isDone }) => !isDone);
  const run = createRun(context, [], { hasOneTarget: targets.value.length === 1 });
  const answers = new Map<string, object>();
  for (const node of nodes.filter(({ isDone }) => isDone)) {
    printProgress(context, `${node.label} already trusts the CA in ${directory}`);
    run.changes.set(node, "", "up to date");
  }
  for (const { node } of skipped) run.changes.set(node, "", "unreachable");
  warnAboutSkippedNodes(context, skipped);
  const rotateInTurn = (): Promise<Result<void, AppError>> =>
    changeNodesInTurn(run, pending, async ({ label, address }) => {
      const result = await rotateOne(context, ca, address);
      if (!result.ok) return result;
      answers.set(label, result.value.json);
      return ok(printProgress(context, `${label} now trusts the CA in ${directory}`));
    });
  const result = await runPlan(run, args, {
    text: formatLines(pending.map(({ label }) => `${label} will trust only the CA in ${directory}`)),
    question: `Switch ${formatLabels(pending)} to the CA in ${directory} and reject all certificates of the old CA`,
    phases: [
      // The new store is filled first, so that it has the fingerprint and the keys of every node that trusts it.
      { kind: "fill-store" as const, steps: [], nodes: [], stops: [] },
      { kind: "rotate" as const, steps: [], nodes: pending, stops: [] },
    ],
    executors: { "fill-store": () => fillNewStore(context, ca, targets.value), rotate: rotateInTurn },
    async finish() {
      const rows = nodes.map(({ label }) => ({ node: label, answer: answers.get(label) ?? { status: "unchanged" } }));
      const next = `Next: ${["cctl --dir", directory, "status", ...args.positionals].join(" ")}\n`;
      return ok({
        text: skipped.length === 0 ? next : "",
        data: args.positionals.length === 1 ? rows[0]?.answer : rows,
      });
    },
  });
  return result.ok
    ? checkAllNodesWereReached(skipped, "still use the old CA (keep its directory to manage them)")
    : result;
}

async function fillNewStore(
  context: CctlContext,
  newCa: NewCa,
  nodes: readonly KnownNode[],
): Promise<Result<void, AppError>> {
  const pinned = await copyPinsToNewStore(context, newCa, nodes);
  if (!pinned.ok) return pinned;
  const { files, io, store } = context;
  const to = newCa.store.dir;
  const copied = await copyKeysAndRecords({ files, from: store.dir, to });
  if (!copied.ok) return fail("store", `failed to copy the keys and records to ${to}`, { cause: copied.error });
  const report = (line: string): void => io.err(`${escapeControlChars(line)}\n`);
  const entries = new Set(copied.value.map(({ name }) => name.split("/")[0]));
  if (entries.size > 0) report(`copied ${[...entries].join(", ")} to ${to}; back up that directory again`);
  for (const { name, copyName } of copied.value.filter((file) => file.name !== file.copyName))
    report(`cctl: warning: ${to} keeps its own, different ${name}; the old one is now ${to}/${copyName}`);
  return ok(undefined);
}

/** Copies the nodes' pinned fingerprints and names to the new CA's store. */
async function copyPinsToNewStore(
  context: CctlContext,
  newCa: NewCa,
  nodes: readonly KnownNode[],
): Promise<Result<void, AppError>> {
  const pins = await context.store.nodes();
  if (!pins.ok) return pins;
  const addresses = new Set(nodes.flatMap((node) => node.addresses));
  const selected = pins.value.filter(({ address }) => addresses.has(address));
  // Named entries are pinned last, because a name moves to the most recently pinned address.
  return newCa.store.pinAll(sortNamedNodesFirst(selected).toReversed(), context.clock);
}

/** Returns a context that uses the new CA's certificate but resolves nodes from the current store. */
const withNewCaCredentials = (context: CctlContext, { store }: NewCa): CctlContext => ({
  ...context,
  store: { ...store, resolve: context.store.resolve },
});

/**
 * Checks whether the node would accept the new CA or already has it. A rotation that an interrupted cctl left pending
 * is confirmed by this check's connection.
 */
async function checkRotationState(
  context: CctlContext,
  newCa: NewCa,
  address: string,
): Promise<Result<{ readonly address: string; readonly isDone: boolean }, AppError>> {
  const oldCaClient = await createNodeClient(context, address);
  const planned = oldCaClient.ok ? await dryRunRotation(oldCaClient.value, newCa) : oldCaClient;
  if (planned.ok) return ok({ address, isDone: false });
  if (!hasErrorCode(planned.error, "not-authorised", "busy")) return planned;
  const newCaClient = await createNodeClient(withNewCaCredentials(context, newCa), address);
  return newCaClient.ok && (await refuseIfChangePending(newCaClient.value)).ok
    ? ok({ address, isDone: true })
    : planned;
}

/** Dry-runs the same apply that the rotation will perform. */
async function dryRunRotation(client: NodeClient, { operatorCA }: NewCa): Promise<Result<unknown, AppError>> {
  const own = await fetchRunningDocument(client);
  if (!own.ok) return own;
  const text = withOperatorCaInDocument(own.value.document, operatorCA);
  return text.ok ? client.post("/v1/config?dryRun=true", { document: text.value } satisfies ApplyBody) : text;
}

async function rotateOne(
  context: CctlContext,
  newCa: NewCa,
  address: string,
): Promise<Result<ApiResponse<object>, AppError>> {
  const client = await createNodeClient(context, address);
  if (!client.ok) return client;
  const challenge = await client.value.get("/v1/ca/rotate");
  if (!challenge.ok) return challenge;
  const proof = signCaRotationProof(challenge.value.json.nonce, newCa);
  const result = await client.value.post("/v1/ca/rotate", { operatorCA: newCa.operatorCA, proof });
  if (!result.ok) return result;
  const { operation = "" } = result.value.json;
  const confirmed = await confirmWithNewCa(withNewCaCredentials(context, newCa), address, operation);
  if (confirmed.ok) return result;
  return fail(confirmed.error.code, `failed to connect to ${client.value.label} with the new CA`, {
    cause: stripNodeNameFromError(client.value.label, confirmed.error),
    hint: `the node rolls back to the old CA within ten minutes; to roll back now: cctl cancel ${client.value.name}`,
  });
}

/** Connects with the new CA's certificate, which confirms the rotation, and checks that the operation succeeded. */
async function confirmWithNewCa(
  context: CctlContext,
  address: string,
  operation: string,
): Promise<Result<Operation, AppError>> {
  const client = await createNodeClient(context, address);
  if (!client.ok) return client;
  const answer = await client.value.get(`/v1/operations/${encodeURIComponent(operation)}`);
  return answer.ok ? operationToResult(answer.value.json) : answer;
}
