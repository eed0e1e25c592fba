// budget: 300 s
/**
 * Crashes a change that needs confirmation at every host call, by a power loss or by killing only the process.
 * Afterwards the files, baseline, claim and config file must all match either the old or the new document, and the
 * operation must say which. A change that was reported as kept must stay.
 */
import { afterAll, describe, expect, test } from "bun:test";
import { resumeConfirmationWaits } from "../../apply/operation.ts";
import { recoverInterruptedApplies } from "../../apply/recover.ts";
import { handleApplyRequest } from "../../apply/service/serve.ts";
import type { ApplyDependencies } from "../../apply/service/model.ts";
import { confirmOrCancelApply } from "../../apply/waiting.ts";
import { realRandom } from "../../lib/host/random.ts";
import { createOperatorCa } from "../../lib/pki/issue.ts";
import { fingerprintOfPem } from "../../lib/pki/fingerprint.ts";
import { MachineDied } from "../support/fake-host.ts";
import { fakeK0s } from "../support/fake-k0s.ts";
import { type ApplyTestNode, createApplyTestNode, cleanUpApplyTestNodes } from "../support/apply-test-node.ts";
import { cacheParsedDocuments } from "./cached-documents.ts";

cacheParsedDocuments();

const TIMEOUT_MS = 250_000;
const requester = { kind: "local" } as const;
const decidedBy = { connection: 2, isFromNewCa: true } as const;

const ca = async (name: string): Promise<string> =>
  (await createOperatorCa({ commonName: name, nowMs: Date.UTC(2026, 0, 1), random: realRandom })).certificate;
const [OLD_CA, NEW_CA] = [await ca("old"), await ca("new")];
const document = (pem: string, extraYaml: string): string =>
  `role: single\nnode: {name: n1}\napi:\n  enabled: true\n  operatorCA: |\n    ${pem.trim().replaceAll("\n", "\n    ")}\n${extraYaml}`;
const OLD = document(OLD_CA, "");
/** The new document adds an add-on whose release is awaited, a stack in a new directory, timers and a new CA. */
const NEW = document(
  NEW_CA,
  `addons: [{name: ingress, chart: "oci://r.example.com/ingress", version: 1.0.0}]
manifests: [{name: site, files: [{name: a.yaml, content: "{apiVersion: v1, kind: Namespace, metadata: {name: a}}"}]}]
upgrades: {automatic: download, source: {url: https://localhost/corium}}
`,
);

afterAll(cleanUpApplyTestNodes);

class Fixture {
  readonly one: ApplyTestNode = createApplyTestNode(OLD, fakeK0s({ slowness: 0 }), { isInMemory: true });
  dependencies: ApplyDependencies = this.#fit(this.one.dependencies);
  isKept = false;
  #late = Promise.withResolvers<void>();

  constructor() {
    const fingerprint = fingerprintOfPem(OLD_CA) ?? "";
    this.one.state().claim.record({ operatorCA: OLD_CA, fingerprint, atMs: 1, by: "document" });
  }

  #fit(dependencies: ApplyDependencies): ApplyDependencies {
    return Object.assign(dependencies, { holdFor: () => this.#late.promise, lastConnection: () => 1 });
  }

  /** Applies the new document and returns the operation ID. Throws if the apply is refused. */
  async make(): Promise<string> {
    const request = { text: NEW, requester, acknowledgesPatch: false, isDryRun: false, confirmWithinMs: 60_000 };
    const outcome = await handleApplyRequest(this.dependencies, request);
    if (outcome.kind === "refused") throw new Error(outcome.body.error);
    return outcome.answer.operation ?? "";
  }

  async tell(id: string, word: "confirm" | "take-back"): Promise<void> {
    const outcome = await confirmOrCancelApply(this.dependencies, id, { word, decidedBy });
    this.isKept ||= outcome.kind === "answer";
  }

  async start(bootId?: string): Promise<void> {
    this.dependencies = this.#fit(this.one.reopen(bootId));
    const recovered = await recoverInterruptedApplies(this.dependencies);
    if (!recovered.ok) throw new Error(recovered.error.message);
    await resumeConfirmationWaits(this.dependencies);
  }

  /** Confirms any operation that is still waiting, or lets its confirmation time expire. */
  async end(how: "confirm" | "late"): Promise<void> {
    const open = this.one.state().operations.running();
    if (open === undefined) return;
    expect(open.phase).toBe("awaiting-confirmation");
    if (how === "confirm") return this.tell(open.id, "confirm");
    this.#late.resolve();
    while (this.one.state().operations.running() !== undefined) await Bun.sleep(0);
  }

  shape(): unknown {
    const { fake } = this.one;
    const state = this.one.state();
    const baseline = state.baseline.get();
    const files = fake.paths().filter((path) => !/^\/(?:var\/lib\/corium\/undo|run)\//.test(path));
    return {
      files: Object.fromEntries(files.map((path) => [path, fake.text(path)])),
      folder: fake.paths("/var/lib/k0s/manifests/site/").length > 0,
      timer: fake.unitTable.get("corium-upgrade.timer")?.isEnabled === true,
      baseline: [baseline?.document.text, baseline?.inputHash, baseline?.rendered],
      ca: state.claim.get()?.operatorCA,
      undo: fake.paths("/var/lib/corium/undo/").filter((path) => fake.text(path)?.includes('"open"') === true),
    };
  }
}

const oldState = new Fixture().shape();
const newState = await (async () => {
  const fixture = new Fixture();
  await fixture.tell(await fixture.make(), "confirm");
  return fixture.shape();
})();

/** Returns true if `work` finished without the machine dying. */
async function survives(work: () => Promise<void>): Promise<boolean> {
  try {
    await work();
    return true;
  } catch (thrown) {
    if (!(thrown instanceof MachineDied)) throw thrown;
    return false;
  }
}

function expectConsistent(fixture: Fixture): void {
  const [operation] = fixture.one.state().operations.list();
  const isNew = fixture.one.state().baseline.get()?.document.text === NEW;
  expect(fixture.shape()).toEqual(isNew ? newState : oldState);
  expect(fixture.one.state().operations.running()).toBeUndefined();
  if (operation !== undefined) {
    const { phase, failureReason, steps } = operation;
    const isApplied = phase === "succeeded" || /the change (was already|is) recorded/.test(failureReason ?? "");
    expect([isApplied, phase === "succeeded"]).toEqual([isNew, steps.at(-1)?.state === "done"]);
  }
  if (fixture.isKept) expect(isNew).toBe(true);
  fixture.one.state().close();
  cleanUpApplyTestNodes();
}

/**
 * Crashes `work` at each of its calls and restarts the node each time. Returns, for each crash point in order, whether
 * the new document was kept.
 */
async function crashAtEveryCall(
  work: (fixture: Fixture) => Promise<void>,
  { fate, after }: { readonly fate: "before" | "after"; readonly after: (fixture: Fixture) => Promise<void> },
): Promise<readonly boolean[]> {
  const kept: boolean[] = [];
  for (let callNumber = 1; ; callNumber += 1) {
    const fixture = new Fixture();
    fixture.one.fake.dieAt(callNumber, fate);
    const isCompleted = await survives(() => work(fixture));
    if (!isCompleted) await after(fixture);
    kept.push(fixture.one.state().baseline.get()?.document.text === NEW);
    expectConsistent(fixture);
    if (isCompleted) return kept;
    expect(callNumber).toBeLessThan(500);
  }
}

const confirmed = async (fixture: Fixture): Promise<void> => fixture.tell(await fixture.make(), "confirm");
const cancelled = async (fixture: Fixture): Promise<void> => fixture.tell(await fixture.make(), "take-back");

const powerCycle = async (fixture: Fixture): Promise<void> => {
  fixture.one.fake.boot();
  await fixture.start("the-next-boot");
};
const killed =
  (how: "confirm" | "late") =>
  async (fixture: Fixture): Promise<void> => {
    fixture.one.fake.respawn();
    await fixture.start();
    await fixture.end(how);
  };

describe.each(["before", "after"] as const)("with a crash %s each call", (fate) => {
  test(
    "a power loss up to the confirmation leaves either the old or the new state",
    async () => {
      const kept = await crashAtEveryCall(confirmed, { fate, after: powerCycle });
      expect([kept[0], kept.at(-1)]).toEqual([false, true]);
    },
    TIMEOUT_MS,
  );

  test(
    "a waiting change survives a process crash and can still be confirmed",
    async () => {
      const kept = await crashAtEveryCall(confirmed, { fate, after: killed("confirm") });
      expect([kept[0], kept.at(-1)]).toEqual([false, true]);
    },
    TIMEOUT_MS,
  );

  test(
    "an unconfirmed change is rolled back after a process crash, unless it was already recorded",
    async () => {
      await crashAtEveryCall(confirmed, { fate, after: killed("late") });
    },
    TIMEOUT_MS,
  );

  test(
    "a partly rolled-back change can no longer be confirmed after a power loss or process crash",
    async () => {
      const kept = await crashAtEveryCall(cancelled, { fate, after: powerCycle });
      expect(kept.filter(Boolean)).toEqual([]);
      await crashAtEveryCall(cancelled, { fate, after: killed("confirm") });
    },
    TIMEOUT_MS,
  );

  test(
    "a second crash during recovery still leaves either the old or the new state",
    async () => {
      for (let callNumber = 1, isCompleted = false; !isCompleted; callNumber += 1) {
        const fixture = new Fixture();
        const id = await fixture.make();
        fixture.one.fake.respawn();
        fixture.one.fake.dieAt(callNumber, fate);
        isCompleted = await survives(async () => {
          await fixture.start();
          await fixture.tell(id, "confirm");
        });
        if (!isCompleted) await powerCycle(fixture);
        expectConsistent(fixture);
      }
    },
    TIMEOUT_MS,
  );
});

test("negative control: detects a file that matches neither the old nor the new state", async () => {
  const fixture = new Fixture();
  const id = await fixture.make();
  await fixture.tell(id, "take-back");
  fixture.one.fake.put("/etc/k0s/k0s.yaml", "of neither");
  expect(() => expectConsistent(fixture)).toThrow();
});
