/** Manifest stacks as k0s takes them: what it refuses, whether they are in the cluster, and how it is made to try again. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { findObjects } from "../objects/ask.ts";
import { copyOf, kindKey, kindsNotFound, objectsIn, shownName, type WantedObject } from "../objects/wanted.ts";
import { K0S_MANIFESTS } from "../paths.ts";
import { waitFor, type Waiting } from "../service/control.ts";
import { isTaken } from "./taken.ts";
import { mayPass, parseRefusal, type Refusal, tellRefusal } from "./refusals.ts";

const JOURNAL_TIMEOUT_MS = 20_000;
const JOURNAL_LINES = 5_000;
const FILE_BYTES = 2 * 1024 * 1024;

export const stackPath = (stack: string): string => `${K0S_MANIFESTS}/${stack}`;

/** Read from the journal of this boot and after that moment: the latest refusal of each stack. Undefined where the journal can't be read. */
export async function readRefusals(host: Host, afterMs: number): Promise<ReadonlyMap<string, Refusal> | undefined> {
  const since = Math.max(0, Math.floor(afterMs / 1000));
  const argv = [
    "journalctl",
    "--no-pager",
    "--boot",
    // A refusal quotes what is refused: more than 4 KiB would be left out.
    "--all",
    "--output=json",
    "--output-fields=MESSAGE",
    "--unit=k0scontroller.service",
    `--since=@${since}`,
    `--lines=${JOURNAL_LINES}`,
  ];
  const ran = await host.exec({ argv, timeoutMs: JOURNAL_TIMEOUT_MS });
  if (ran.exitCode !== 0) return undefined;
  const refusals = ran.stdout.split("\n").flatMap((line) => parseRefusal(line) ?? []);
  return new Map(refusals.filter(({ atMs }) => atMs > afterMs).map((refusal) => [refusal.stack, refusal]));
}

/** What stands in the stack's folder now. */
export async function readStack(host: Host, stack: string): Promise<readonly WantedObject[]> {
  const objects: WantedObject[] = [];
  for (const path of await yamlFiles(host, stack)) {
    const text = await host.files.readText(path, { maxBytes: FILE_BYTES });
    if (text.ok) objects.push(...objectsIn(text.value));
  }
  return objects;
}

async function yamlFiles(host: Host, stack: string): Promise<readonly string[]> {
  const names = await host.files.list(stackPath(stack));
  return names.ok
    ? names.value.filter((name) => name.endsWith(".yaml")).map((name) => `${stackPath(stack)}/${name}`)
    : [];
}

/** When a file of it was written last, by the wall clock. */
export async function touchedAtMs(host: Host, stack: string): Promise<number> {
  const stats = await Promise.all((await yamlFiles(host, stack)).map((path) => host.files.stat(path)));
  return Math.max(0, ...stats.map((stat) => (stat.ok ? (stat.value?.mtimeMs ?? 0) : 0)));
}

/** k0s looks at a stack only when one of its files changes: the first is written again as it is. */
export async function tryAgain(host: Host, stack: string): Promise<Result<void, AppError>> {
  const [path] = await yamlFiles(host, stack);
  if (path === undefined) return ok(undefined);
  const [stat, content] = [await host.files.stat(path), await host.files.read(path)];
  if (!stat.ok) return stat;
  if (!content.ok) return content;
  return host.files.write(path, content.value, { mode: stat.value?.mode ?? 0o600 });
}

/** Whether the kinds that it stumbled over are there now; false where none was missing. */
export async function hasKindsNow(host: Host, { reasons }: Refusal, wanted: readonly WantedObject[]): Promise<boolean> {
  const missing = new Set(reasons.flatMap(kindsNotFound));
  const of = [...missing].flatMap((kind) => wanted.find((object) => kindKey(object) === kind) ?? []);
  if (of.length === 0) return false;
  const found = await findObjects(host, of);
  return found.ok && found.value.unknownKinds.size === 0;
}

const CORRECT = "the document is applied and nothing was undone; correct what is refused, and apply again";
/** k0s's ten tries take a minute, and after its start it leads only when another minute is over. */
const STACKS_TIMEOUT_MS = 5 * 60_000;

/** Until all that these stacks hold is in the cluster. An error names what k0s refuses, and why. */
export async function waitForStacks(
  context: Waiting,
  { stacks, sinceMs }: { readonly stacks: readonly string[]; readonly sinceMs: number },
): Promise<Result<void, AppError>> {
  const { host } = context;
  let afterMs = sinceMs;
  /** Once is enough: a job may be over and gone in a moment. */
  const seen = new Set<string>();
  return waitFor(context, {
    what: `k0s to apply the manifests ${stacks.join(", ")}`,
    timeoutMs: STACKS_TIMEOUT_MS,
    probe: async () => {
      const refusals = await readRefusals(host, afterMs);
      const open: string[] = [];
      for (const stack of stacks) {
        const wanted = await readStack(host, stack);
        const refusal = refusals?.get(stack);
        const told = refusal === undefined ? undefined : tellRefusal(refusal, wanted);
        if (refusal?.isLast === true) {
          if (!mayPass(refusal) && !(await hasKindsNow(host, refusal, wanted))) {
            return fail("manifests-refused", told ?? "", { hint: CORRECT });
          }
          afterMs = Math.max(afterMs, refusal.atMs);
          const again = await tryAgain(host, stack);
          if (!again.ok) return again;
        }
        const keyOf = (object: WantedObject): string => `${stack} ${kindKey(object)} ${shownName(object)}`;
        const asked = wanted.filter((object) => !seen.has(keyOf(object)));
        const found = await findObjects(host, asked);
        if (!found.ok) return ok(found.error.message);
        // A try that succeeds says nothing.
        const isSettled = host.clock.nowMs() - Math.max(sinceMs, refusal?.atMs ?? 0) >= SETTLED_MS;
        for (const object of asked) {
          if (isTaken(object, copyOf(object, found.value), isSettled)) seen.add(keyOf(object));
        }
        const missing = asked.filter((object) => !seen.has(keyOf(object)));
        if (missing.length > 0) open.push(told ?? `${missing.slice(0, 5).map(shownName).join(", ")} not there yet`);
      }
      return ok(open.length === 0 ? undefined : open.join("; "));
    },
  });
}

/** Longer than k0s waits between two tries; what it reads otherwise than we do is as new as it gets by then. */
const SETTLED_MS = 30_000;
