import { expect, test } from "bun:test";
import { createInitialBootEnv, encodeBootEnv } from "../../boot/bootenv.ts";
import { derivePartitionUuids } from "../../boot/uuids.ts";
import type { StepContext } from "../../lib/core/step.ts";
import { MIRROR_INSTALLATION_ID as installation } from "../../test/support/fake-disks/system-disks.ts";
import { fakeMirror } from "../../test/support/fake-mirror.ts";
import type { MakeBootableStep } from "./model.ts";
import { makeBootableExecutor } from "./write-table.ts";

test("the last step of an installation is done only once both disks have the active flag", async () => {
  const { host, disks } = fakeMirror(new TextDecoder().decode(encodeBootEnv(createInitialBootEnv(installation))));
  const context: StepContext = { host, secrets: new Map(), report: () => undefined };
  const step: MakeBootableStep = {
    kind: "install:boot",
    id: "install:boot",
    title: "",
    installation,
    disks: disks.map((disk) => ({
      device: { path: `/dev/${disk.name}`, identity: { sizeBytes: 1 } },
      espPartUuid: derivePartitionUuids(disk.installation).esp,
    })),
  };
  disks[0].hasActiveFlag = true;
  expect(await makeBootableExecutor.check(step, context)).toEqual({ ok: true, value: "todo" });
  disks[1].hasActiveFlag = true;
  expect(await makeBootableExecutor.check(step, context)).toEqual({ ok: true, value: "done" });
});
