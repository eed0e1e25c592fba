/**
 * Tests changes that need confirmation: confirming, rolling back, resuming the wait after a process restart, and
 * rolling back after a reboot.
 */
import { afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { realRandom } from "../lib/host/random.ts";
import { createOperatorCa } from "../lib/pki/issue.ts";
import { fingerprintOfPem } from "../lib/pki/fingerprint.ts";
import { fakeK0s } from "../test/support/fake-k0s.ts";
import { type ApplyTestNode, createApplyTestNode, cleanUpApplyTestNodes } from "../test/support/apply-test-node.ts";
import { recoverInterruptedApplies } from "./recover.ts";
import { handleApplyRequest } from "./service/serve.ts";
import type { ApplyDependencies, ApplyOutcome, ApplyRequest } from "./service/model.ts";
import { confirmOnNewCaConnection, pendingOperatorCaOf, confirmOrCancelApply } from "./waiting.ts";
import { resumeConfirmationWaits } from "./operation.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(60_000);

const BEFORE = "role: single\nnode: {name: n1}\n";
const ADDON = `${BEFORE}addons:\n  - {name: ingress, chart: "oci://r.example.com/ingress"}\n`;
const STACK = `${BEFORE}manifests:\n  - name: site\n    files:\n      - {name: a.yaml, content: "{apiVersion: v1, kind: Namespace, metadata: {name: a}}"}\n`;
const API_DISABLED = `${BEFORE}api: {enabled: false}\n`;
const CONFIG = "/etc/k0s/k0s.yaml";
const requester = { kind: "local" } as const;
const newConnection = { connection: 2, isFromNewCa: false } as const;
afterEach(cleanUpApplyTestNodes);

/** Drives a node through a confirmation window. The deadline expires only when `pass` is called. */
class ConfirmationWindow {
  readonly one: ApplyTestNode;
  #late = Promise.withResolvers<void>();

  constructor(before = BEFORE, k0s = fakeK0s({ slowness: 0 })) {
    this.one = createApplyTestNode(before, k0s);
    this.fit(this.one.dependencies);
  }

  fit(dependencies: ApplyDependencies): ApplyDependencies {
    this.#late = Promise.withResolvers();
    return Object.assign(dependencies, { holdFor: () => this.#late.promise, lastConnection: () => 1 });
  }

  post(document: string, more: Partial<ApplyRequest> = {}): Promise<ApplyOutcome> {
    const request = {
      text: document,
      requester,
      acknowledgesPatch: false,
      isDryRun: false,
      confirmWithinMs: 60_000,
      ...more,
    };
    return handleApplyRequest(this.one.dependencies, request);
  }

  /** Applies the document, expects it to await confirmation, and returns the operation ID. */
  async open(document: string): Promise<string> {
    const outcome = await this.post(document);
    expect(outcome).toMatchObject({ answer: { status: "awaiting-confirmation" } });
    return outcome.kind === "answer" ? (outcome.answer.operation ?? "") : "";
  }

  tell(
    id: string,
    word: "confirm" | "take-back" = "confirm",
    decidedBy = newConnection as { connection: number; isFromNewCa: boolean },
  ) {
    return confirmOrCancelApply(this.one.dependencies, id, { word, decidedBy });
  }

  async pass(): Promise<void> {
    this.#late.resolve();
    while (this.one.state().operations.running() !== undefined) await Bun.sleep(1);
    this.#late = Promise.withResolvers();
  }

  /** Simulates a kill and restart of the daemon. */
  async restart(bootId?: string): Promise<void> {
    const dependencies = this.fit(this.one.reopen(bootId));
    Object.assign(this.one.dependencies, dependencies);
    expect((await recoverInterruptedApplies(dependencies)).ok).toBe(true);
    await resumeConfirmationWaits(dependencies);
  }

  phase(id: string): unknown {
    return this.one.state().operations.get(id)?.phase;
  }

  /** Returns everything that a rollback must restore byte for byte. */
  shape(): unknown {
    const { fake } = this.one;
    const state = this.one.state();
    const files = fake.paths().filter((path) => !/^\/(?:var\/lib\/corium\/undo|run)\//.test(path));
    return [state.baseline.get(), state.claim.get(), files.map((path) => [path, fake.text(path)])];
  }
}

describe("a change awaiting confirmation", () => {
  test("becomes the baseline and updates config.yaml when confirmed", async () => {
    const window = new ConfirmationWindow();
    const id = await window.open(ADDON);
    expect(window.one.fake.text(CONFIG)).toContain("ingress");
    expect(window.one.state().baseline.get()?.document.text).toBe(BEFORE);
    expect(window.one.state().operations.get(id)).toMatchObject({
      phase: "awaiting-confirmation",
      message: expect.stringMatching(/rolls back at 20.*Z unless .* over a new connection: cctl confirm ADDR /),
    });
    expect(await window.tell(id)).toMatchObject({ answer: { status: "reconciled", operation: id } });
    expect(window.phase(id)).toBe("succeeded");
    expect(window.one.state().baseline.get()?.document.text).toBe(ADDON);
    expect(window.one.fake.text("/etc/corium/config.yaml")).toBe(ADDON);
    expect(await window.tell(id)).toMatchObject({ status: 409, body: { reason: "not-waiting" } });
  });

  test.each([ADDON, STACK, API_DISABLED])("is rolled back byte for byte when not confirmed", async (document) => {
    const window = new ConfirmationWindow();
    const before = window.shape();
    const id = await window.open(document);
    await window.pass();
    expect(window.one.state().operations.get(id)).toMatchObject({
      phase: "rolled-back",
      failureReason: expect.stringContaining("not confirmed in time"),
    });
    expect(window.shape()).toEqual(before);
    expect(window.one.state().documents.list()).toHaveLength(1);
    // The rollback is complete, so a later apply succeeds.
    const later = await window.open(ADDON);
    await window.tell(later);
    expect(window.phase(later)).toBe("succeeded");
  });

  describe("saves a copy of manual edits made during the wait", () => {
    const savedHandEdits = ({ one: { fake } }: ConfirmationWindow): readonly string[] =>
      fake.paths("/var/lib/corium/by-hand").map((path) => fake.text(path) ?? "");

    test("to a file that the rollback restores and to one that it removes", async () => {
      const window = new ConfirmationWindow();
      const id = await window.open(`${ADDON}${STACK.slice(BEFORE.length)}`);
      const stack = "/var/lib/k0s/manifests/site/a.yaml";
      for (const path of [CONFIG, stack]) window.one.fake.put(path, `# mine: ${path}`);
      await window.tell(id, "take-back");
      expect(window.one.fake.text(CONFIG)).not.toContain("mine");
      expect(window.one.fake.text(stack)).toBeUndefined();
      expect(savedHandEdits(window).toSorted()).toEqual([`# mine: ${CONFIG}`, `# mine: ${stack}`]);
    });

    test("when the next boot rolls the change back", async () => {
      const window = new ConfirmationWindow();
      await window.open(ADDON);
      for (const path of [CONFIG, `/var/lib/corium${CONFIG}`]) window.one.fake.put(path, "# mine");
      window.one.fake.sync();
      window.one.fake.boot();
      await window.restart("the next boot");
      expect(window.one.fake.text(CONFIG)).not.toContain("mine");
      expect(savedHandEdits(window)).toEqual(["# mine"]);
    });

    test("to config.yaml when the change is confirmed", async () => {
      const window = new ConfirmationWindow();
      const id = await window.open(ADDON);
      window.one.fake.put("/etc/corium/config.yaml", `${BEFORE}# mine`);
      await window.tell(id);
      expect(window.one.fake.text("/etc/corium/config.yaml")).toBe(ADDON);
      expect(savedHandEdits(window)).toEqual([`${BEFORE}# mine`]);
    });

    test("and saves nothing if nothing was edited", async () => {
      const window = new ConfirmationWindow();
      await window.tell(await window.open(ADDON), "take-back");
      await window.tell(await window.open(`${ADDON}${STACK.slice(BEFORE.length)}`));
      expect(savedHandEdits(window)).toEqual([]);
    });
  });

  test.each([false, true])(
    "is reported as running while it is being rolled back (restarted: %p)",
    async (isRestarted) => {
      const window = new ConfirmationWindow();
      const id = await window.open(ADDON);
      if (isRestarted) await window.restart();
      const { fake } = window.one;
      const phasesDuringRollback: unknown[] = [];
      const write = fake.files.write.bind(fake.files);
      Object.assign(fake.files, {
        write: (...args: Parameters<typeof fake.files.write>) => {
          if (args[0] === CONFIG) phasesDuringRollback.push(window.phase(id));
          return write(...args);
        },
      });
      await window.pass();
      expect([phasesDuringRollback, window.phase(id)]).toEqual([["running"], "rolled-back"]);
    },
  );

  test("is rolled back immediately when cancelled", async () => {
    const window = new ConfirmationWindow();
    const before = window.shape();
    const id = await window.open(ADDON);
    expect(await window.tell(id, "take-back")).toMatchObject({ body: { reason: "taken-back" } });
    expect([window.phase(id), window.shape()]).toEqual(["cancelled", before]);
  });

  test("cannot be confirmed over a connection that is older than the change", async () => {
    const window = new ConfirmationWindow();
    const id = await window.open(ADDON);
    const old = await window.tell(id, "confirm", { connection: 1, isFromNewCa: false });
    expect(old).toMatchObject({ status: 409, body: { reason: "old-connection" } });
    expect(window.phase(id)).toBe("awaiting-confirmation");
    await window.tell(id);
  });

  test("is rolled back without waiting if k0s does not come back", async () => {
    const window = new ConfirmationWindow(BEFORE, fakeK0s({ slowness: 0, poison: "ingress" }));
    const before = window.shape();
    expect(await window.post(ADDON)).toMatchObject({ status: 409, body: { reason: "rolled-back" } });
    expect(window.shape()).toEqual(before);
  });

  test("blocks other applies, even of the old document, but allows dry runs", async () => {
    const window = new ConfirmationWindow();
    const id = await window.open(ADDON);
    const calls = window.one.fake.calls.length;
    for (const document of [STACK, BEFORE]) {
      expect(await window.post(document, { isDryRun: true })).toMatchObject({ kind: "answer" });
      expect(await window.post(document)).toMatchObject({ status: 409, body: { reason: "busy", operation: id } });
    }
    // The only access to the machine is each plan's attempt to compare its Kubernetes Node.
    expect([...new Set(window.one.fake.calls.slice(calls))]).toEqual(["files.readText /var/lib/k0s/kubelet.conf"]);
    expect(window.phase(id)).toBe("awaiting-confirmation");
    await window.tell(id);
  });
});

describe("the daemon dies while a change awaits confirmation", () => {
  test("a restart before the deadline resumes the wait and accepts a confirmation", async () => {
    const window = new ConfirmationWindow();
    const id = await window.open(ADDON);
    await window.restart();
    expect([window.phase(id), window.one.state().baseline.get()?.document.text]).toEqual([
      "awaiting-confirmation",
      BEFORE,
    ]);
    expect(await window.tell(id)).toMatchObject({ answer: { restarted: ["k0scontroller"] } });
    expect([window.phase(id), window.one.state().baseline.get()?.document.text]).toEqual(["succeeded", ADDON]);
    expect(window.one.state().documents.list()[0]?.requester).toEqual(requester);
  });

  test("a restart before the deadline resumes the wait and rolls back without a confirmation", async () => {
    const window = new ConfirmationWindow();
    const before = window.shape();
    const id = await window.open(ADDON);
    await window.restart();
    await window.pass();
    expect([window.phase(id), window.shape()]).toEqual(["rolled-back", before]);
  });

  test("a restart after the deadline rolls the change back", async () => {
    const window = new ConfirmationWindow();
    const before = window.shape();
    const id = await window.open(ADDON);
    await window.one.fake.clock.sleep(60_001);
    await window.restart();
    expect([window.phase(id), window.shape()]).toEqual(["rolled-back", before]);
    expect(window.one.state().operations.get(id)?.failureReason).toContain("not confirmed");
  });

  test.each([0, 3_600_000])(
    "a reboot rolls the change back before k0s reads it, regardless of the clock (%i ms later)",
    async (later) => {
      const window = new ConfirmationWindow();
      const before = window.shape();
      const id = await window.open(ADDON);
      window.one.fake.boot();
      await window.one.fake.clock.sleep(later);
      await window.restart("another-boot");
      expect([window.phase(id), window.shape()]).toEqual(["rolled-back", before]);
    },
  );
});

describe("a change to the api block", () => {
  const ca = async (name: string): Promise<string> =>
    (await createOperatorCa({ commonName: name, nowMs: Date.UTC(2026, 0, 1), random: realRandom })).certificate;
  const withCa = (pem: string): string =>
    `${BEFORE}api:\n  enabled: true\n  operatorCA: |\n    ${pem.trim().replaceAll("\n", "\n    ")}\n`;
  async function setUpCaRotation(): Promise<{ window: ConfirmationWindow; old: string; next: string }> {
    const [old, next] = [await ca("old"), await ca("next")];
    const window = new ConfirmationWindow(withCa(old));
    const fingerprint = fingerprintOfPem(old) ?? "";
    window.one.state().claim.record({ operatorCA: old, fingerprint, atMs: 1, by: "document" });
    return { window, old, next };
  }

  test("is refused without --confirm-within, except in a dry run", async () => {
    const window = new ConfirmationWindow();
    const refused = await window.post(API_DISABLED, { confirmWithinMs: undefined as unknown as number });
    expect(refused).toMatchObject({ status: 409, body: { reason: "needs-confirmation" } });
    expect(refused.kind === "refused" ? refused.body.error : "").toContain("--confirm-within 2m");
    const { confirmWithinMs: _none, ...plain } = { confirmWithinMs: 0, isDryRun: true };
    expect(
      await handleApplyRequest(window.one.dependencies, {
        text: API_DISABLED,
        requester,
        acknowledgesPatch: false,
        ...plain,
      }),
    ).toMatchObject({
      answer: { status: "planned", consequences: [expect.stringContaining("--confirm-within"), expect.any(String)] },
    });
  });

  test("a new CA must be confirmed by an operator of that CA, and then replaces the old one", async () => {
    const { window, old, next } = await setUpCaRotation();
    const id = await window.open(withCa(next));
    expect(pendingOperatorCaOf(window.one.state())).toBe(next);
    expect(window.one.state().claim.get()?.operatorCA).toBe(old);
    // An operator of the old CA gets the old-ca error on any connection, instead of being sent to a newer connection in
    // vain.
    for (const connection of [1, 2]) {
      expect(await window.tell(id, "confirm", { connection, isFromNewCa: false })).toMatchObject({
        status: 409,
        body: { reason: "old-ca", error: expect.stringContaining("cctl --dir") },
      });
    }
    await window.tell(id, "confirm", { connection: 2, isFromNewCa: true });
    expect(window.phase(id)).toBe("succeeded");
    expect(window.one.state().claim.get()).toMatchObject({ operatorCA: next, fingerprint: fingerprintOfPem(next) });
    expect(pendingOperatorCaOf(window.one.state())).toBeUndefined();
    expect(
      window.one
        .state()
        .events.since(0)
        .some(({ kind }) => kind === "ca-rotated"),
    ).toBe(true);
  });

  test("a new CA is rolled back if no operator confirms it", async () => {
    const { window, next } = await setUpCaRotation();
    const before = window.shape();
    await window.open(withCa(next));
    await window.pass();
    expect([pendingOperatorCaOf(window.one.state()), window.shape()]).toEqual([undefined, before]);
  });

  test("a new CA is still accepted after the daemon restarts", async () => {
    const { window, next } = await setUpCaRotation();
    const id = await window.open(withCa(next));
    await window.restart();
    expect(pendingOperatorCaOf(window.one.state())).toBe(next);
    await window.tell(id, "confirm", { connection: 2, isFromNewCa: true });
    expect(window.one.state().claim.get()?.operatorCA).toBe(next);
  });

  test("with confirmation by connection, the first connection from the new CA confirms it and otherwise it rolls back", async () => {
    const { window, next } = await setUpCaRotation();
    const before = window.shape();
    const rotate = async (): Promise<void> => {
      const outcome = await window.post(withCa(next), { isConfirmedByConnection: true });
      expect(outcome).toMatchObject({ answer: { status: "awaiting-confirmation" } });
    };
    await rotate();
    await window.pass();
    expect(window.shape()).toEqual(before);
    await rotate();
    await confirmOnNewCaConnection(window.one.dependencies, 1);
    expect(window.one.state().claim.get()?.operatorCA).not.toBe(next);
    await window.restart();
    await confirmOnNewCaConnection(window.one.dependencies, 2);
    expect(window.one.state().claim.get()?.operatorCA).toBe(next);
    expect(window.one.state().operations.running()).toBeUndefined();
  });

  test("a document cannot set the operator CA of an unclaimed, bootstrapped node", async () => {
    const window = new ConfirmationWindow();
    expect(await window.post(withCa(await ca("eve")))).toMatchObject({ status: 409, body: { reason: "unclaimed" } });
    expect(window.one.state().operations.list()).toEqual([]);
  });
});
