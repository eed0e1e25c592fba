/**
 * Tests a state disk that fills up during an apply. The node must end in either the new or the old state, and the
 * operation must always end.
 */
import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { confirmOrCancelApply } from "../../apply/waiting.ts";
import { handleApplyRequest } from "../../apply/service/serve.ts";
import type { Operation } from "../../api/records.ts";
import type { ApplyOutcome } from "../../apply/service/model.ts";
import { createInMemoryState, type NodeStateStore } from "../../state/open.ts";
import { fakeK0s } from "../../test/support/fake-k0s.ts";
import { type ApplyTestNode, createApplyTestNode, cleanUpApplyTestNodes } from "../../test/support/apply-test-node.ts";
import { createWriteBufferedState } from "./buffered-state.ts";

setDefaultTimeout(120_000);
afterEach(cleanUpApplyTestNodes);

const BEFORE = "role: single\nnode: {name: n1}\n";
const ADDON = `${BEFORE}addons:\n  - {name: ingress, chart: "oci://r.example.com/ingress"}\n`;
const LATER = (document: string): string => `${document}backup: {enabled: true, keep: 3}\n`;
const requester = { kind: "local" } as const;

/** Counts the writes to a wrapped state and fails them from write number `fullAt` until `makeRoom` is called. */
class FillableDisk {
  fullAt = Number.POSITIVE_INFINITY;
  #writes = 0;

  get isFull(): boolean {
    return this.#writes >= this.fullAt;
  }

  makeRoom(): void {
    this.fullAt = Number.POSITIVE_INFINITY;
  }

  #write<R>(work: () => R): R {
    this.#writes += 1;
    if (this.isFull) throw Object.assign(new Error("database or disk is full"), { code: "SQLITE_FULL" });
    return work();
  }

  below(state: NodeStateStore): NodeStateStore {
    const { operations, events } = state;
    return {
      ...state,
      operations: {
        ...operations,
        begin: (...args) => this.#write(() => operations.begin(...args)),
        adopt: (...args) => this.#write(() => operations.adopt(...args)),
        step: (...args) => this.#write(() => operations.step(...args)),
        message: (...args) => this.#write(() => operations.message(...args)),
        phase: (...args) => this.#write(() => operations.phase(...args)),
        end: (...args) => this.#write(() => operations.end(...args)),
      },
      events: { ...events, add: (event) => this.#write(() => events.add(event)) },
      transaction: (work) => this.#write(() => state.transaction(work)),
    };
  }
}

interface BufferedFixture {
  readonly state: NodeStateStore;
  readonly said: string[];
  /** Triggers the next retry of the buffered writes. */
  readonly tick: () => Promise<void>;
}

function createBuffered(state: NodeStateStore): BufferedFixture {
  let next = Promise.withResolvers<void>();
  const said: string[] = [];
  const clock = { sleep: () => next.promise };
  return {
    state: createWriteBufferedState(state, { clock, emit: (line) => void said.push(line) }),
    said,
    async tick() {
      next.resolve();
      next = Promise.withResolvers();
      await Bun.sleep(0);
    },
  };
}

interface Node extends BufferedFixture {
  readonly one: ApplyTestNode;
  readonly disk: FillableDisk;
  readonly post: (document: string, needsConfirmation?: boolean) => Promise<ApplyOutcome>;
  readonly confirm: (operation: string) => Promise<ApplyOutcome>;
}

function node(): Node {
  const one = createApplyTestNode(BEFORE, fakeK0s({ slowness: 0 }), { isInMemory: true });
  const disk = new FillableDisk();
  const clocked = createBuffered(disk.below(one.state()));
  const dependencies = {
    ...one.dependencies,
    state: clocked.state,
    lastConnection: () => 1,
    holdFor: () => Promise.withResolvers<void>().promise,
  };
  return {
    ...clocked,
    one,
    disk,
    post: (document, needsConfirmation = false) =>
      handleApplyRequest(dependencies, {
        text: document,
        requester,
        acknowledgesPatch: false,
        isDryRun: false,
        ...(needsConfirmation ? { confirmWithinMs: 60_000 } : {}),
      }),
    confirm: (operation) =>
      confirmOrCancelApply(dependencies, operation, {
        word: "confirm",
        decidedBy: { connection: 2, isFromNewCa: false },
      }),
  };
}

describe("when the disk fills up at any write of an apply", () => {
  test.each([false, true])(
    "with confirmation %p: ends in the old or the new state, records the end and accepts the next apply",
    async (needsConfirmation) => {
      const seen = new Set<unknown>();
      for (let fullAt = 1; ; fullAt += 1) {
        const { one, disk, state, post, confirm, tick } = node();
        disk.fullAt = fullAt;
        const started = await post(ADDON, needsConfirmation).catch((thrown: unknown) => thrown);
        if (fullAt === 1) {
          // The apply could not even start.
          expect(started).toMatchObject({ code: "SQLITE_FULL" });
          continue;
        }
        let outcome = started as ApplyOutcome;
        if (outcome.kind === "answer" && outcome.answer.status === "awaiting-confirmation") {
          outcome = await confirm(outcome.answer.operation ?? "");
        }
        if (!disk.isFull) break;
        const isNew = outcome.kind === "answer";
        const at = [fullAt, isNew];
        expect([...at, one.fake.text("/etc/k0s/k0s.yaml")?.includes("ingress")]).toEqual([...at, isNew]);
        expect([...at, state.baseline.get()?.document.text === ADDON]).toEqual([...at, isNew]);
        disk.makeRoom();
        await tick();
        const [operation] = state.operations.list();
        expect([...at, operation?.phase]).toEqual([...at, isNew ? "succeeded" : "rolled-back"]);
        expect(await post(LATER(isNew ? ADDON : BEFORE))).toMatchObject({ answer: { status: "reconciled" } });
        seen.add(isNew);
      }
      expect(seen).toEqual(new Set([true, false]));
    },
  );
});

test("flushes buffered writes in order once there is space, and logs the problem once", async () => {
  const database = createInMemoryState();
  const disk = new FillableDisk();
  const { state, said, tick } = createBuffered(disk.below(database));
  const started = state.operations.begin({ kind: "apply", requester, version: "1", atMs: 1 });
  const id = started.ok ? started.value.id : "";
  disk.fullAt = 0;
  state.operations.step(id, { id: "a", title: "a", state: "running" }, 2);
  state.operations.step(id, { id: "a", title: "a", state: "done" }, 3);
  state.events.add({ atMs: 4, kind: "applied", severity: "info", message: "it is over" });
  expect(state.operations.end(id, { phase: "failed", failureReason: "why" }, 5)).toMatchObject({
    phase: "failed",
    failureReason: "why",
    endedAtMs: 5,
  });
  await tick();
  expect(database.operations.get(id)).toMatchObject({ phase: "running", steps: [] });
  disk.makeRoom();
  await tick();
  expect(database.operations.get(id)).toMatchObject({
    phase: "failed",
    steps: [{ id: "a", state: "done", startedAtMs: 2, endedAtMs: 3 }],
    endedAtMs: 5,
  });
  expect(state.events.last()).toMatchObject([{ atMs: 4, message: "it is over" }]);
  expect(said).toEqual([
    "cannot write to the state database (SQLITE_FULL): events and progress are buffered until it is writable",
    "the state database is writable again",
  ]);
});

test("shows an operation's latest message and phase while the disk is full", async () => {
  const database = createInMemoryState();
  const disk = new FillableDisk();
  const { state, tick } = createBuffered(disk.below(database));
  const started = state.operations.begin({ kind: "apply", requester, version: "1", atMs: 1 });
  const id = started.ok ? started.value.id : "";
  state.operations.message(id, "waiting for k0s", 2);
  disk.fullAt = 0;
  const revisions = [state.operations.revision(id)];
  const shown = () => [state.operations.get(id), state.operations.list()[0], state.operations.running()];
  state.operations.message(id, "the files can't be put back yet", 3);
  revisions.push(state.operations.revision(id));
  expect(shown().map((operation) => operation?.message)).toEqual(Array(3).fill("the files can't be put back yet"));
  state.operations.phase(id, "awaiting-confirmation", 4);
  expect(shown().map((operation) => operation?.phase)).toEqual(Array(3).fill("awaiting-confirmation"));
  state.operations.end(id, { phase: "rolled-back", failureReason: "no room" }, 5);
  revisions.push(state.operations.revision(id));
  const [fetched, listed, running] = shown();
  expect(fetched).toMatchObject({ phase: "rolled-back", failureReason: "no room", endedAtMs: 5 });
  expect([listed, running, fetched?.message]).toEqual([fetched, undefined, undefined]);
  // Clients that follow an operation reload it when its revision increases.
  expect(new Set(revisions).size).toBe(3);
  disk.makeRoom();
  await tick();
  expect(database.operations.get(id)).toEqual(fetched as Operation);
});

test("starts the next operation without waiting for the retry of the previous one's end", () => {
  const disk = new FillableDisk();
  const { state } = createBuffered(disk.below(createInMemoryState()));
  const begin = () => state.operations.begin({ kind: "apply", requester, version: "1", atMs: 1 });
  const first = begin();
  disk.fullAt = 0;
  state.operations.end(first.ok ? first.value.id : "", { phase: "succeeded" }, 2);
  expect(begin).toThrow("disk is full");
  disk.makeRoom();
  expect(begin().ok).toBe(true);
});

test("does not later write an event from a transaction that was rolled back", async () => {
  const disk = new FillableDisk();
  const { state, tick } = createBuffered(disk.below(createInMemoryState()));
  const event = { atMs: 1, kind: "ca-rotated", severity: "info", message: "it was not" } as const;
  const work = () =>
    state.transaction(() => {
      disk.fullAt = 0;
      state.events.add(event);
    });
  expect(work).toThrow("disk is full");
  disk.makeRoom();
  await tick();
  expect(state.events.last()).toEqual([]);
});

test("throws a programming error instead of treating it as a full disk", () => {
  const { state } = createBuffered(createInMemoryState());
  expect(() => state.operations.end("nothing", { phase: "succeeded" }, 1)).toThrow("operation nothing was not found");
});

test("flushes buffered writes before the database is closed", () => {
  const database = createInMemoryState();
  const disk = new FillableDisk();
  let isWritten = false;
  const wrapped = disk.below(database);
  const add: NodeStateStore["events"]["add"] = (event) => {
    const added = wrapped.events.add(event);
    isWritten = true;
    return added;
  };
  const { state } = createBuffered({ ...wrapped, events: { ...wrapped.events, add } });
  disk.fullAt = 0;
  state.events.add({ atMs: 1, kind: "applied", severity: "info", message: "m" });
  expect(isWritten).toBe(false);
  disk.makeRoom();
  state.close();
  expect(isWritten).toBe(true);
});
