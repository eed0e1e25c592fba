import { expect, test } from "bun:test";
import { nodePaths } from "../../lib/core/paths.ts";
import { ok } from "../../lib/core/result.ts";
import type { StepContext } from "../../lib/core/step.ts";
import type { ResetStepDependencies } from "../../provision/reset/model.ts";
import { createResetEraseExecutors } from "../../provision/reset/run-steps.ts";
import { createInMemoryState } from "../../state/open.ts";
import { getRecordedInventory } from "../../test/machines/machines.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { recordBaseline } from "../../test/support/in-service.ts";
import { unwrap } from "../../test/support/unwrap.ts";
import { writeDataOrigin } from "../volume-backup/origin.ts";
import { inspectAndPlanReset } from "./reset-plan.ts";

const REHEARSED = ["/var/lib/volumes/pvc-1_shop_db", "/srv/a"];
const EARLIER = ["/var/lib/volumes/pvc-2_old_db", "/srv/b"];

test("the reset of a rehearsal deletes the rehearsal's data, as its plan says, and no other", async () => {
  const state = createInMemoryState();
  const host = fakeHost({ files: { "/proc/self/mountinfo": "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n" } });
  recordBaseline(state, "role: single\nvolumes: {}\n");
  for (const path of [...REHEARSED, ...EARLIER]) {
    host.put(`${path}/rows`, "1");
    await writeDataOrigin(host, path, { by: REHEARSED.includes(path) ? "rehearsal" : "backup" });
  }
  const readInventory = async () => ok(getRecordedInventory("blank-pair"));
  const plan = async () =>
    unwrap(await inspectAndPlanReset({ host, state, readInventory }, { kind: "last" }, false)).plan;
  expect(JSON.stringify(await plan())).not.toContain("rehearsal");

  const rehearsal = { copies: { volumes: { directories: ["/srv/a", "/srv/b"] } } };
  state.meta.set("restored", JSON.stringify({ rehearsal }));
  const { erased, kept, erase } = await plan();
  expect(erased.join("\n")).toMatch(/rehearsal's data of volume claim shop\/db.*\n.*rehearsal's data in \/srv\/a$/);
  expect(kept.filter((line) => line.includes("volume claim"))).toEqual([expect.stringContaining("old/db")]);

  const executor = createResetEraseExecutors(nodePaths(), {} as ResetStepDependencies)["reset:rehearsal"];
  const context = { host } as unknown as StepContext;
  for (const step of erase.filter((each) => each.kind === "reset:rehearsal")) {
    expect(await executor.check(step, context)).toEqual(ok("todo"));
    unwrap(await executor.run(step, context));
    expect(await executor.check(step, context)).toEqual(ok("done"));
  }
  expect([...REHEARSED, ...EARLIER].filter((path) => host.text(`${path}/rows`) !== undefined)).toEqual(EARLIER);
});
