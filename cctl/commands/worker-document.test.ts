import { expect, test } from "bun:test";
import { VOLUMES_ON_DISK, WORKER_FIELDS, buildNodeDocument } from "../../test/support/local-volumes.ts";
import { buildWorkerDocument, listWorkerNotices } from "./worker-document.ts";

const SETTINGS = { labels: {}, installDisk: { type: "nvme" } };

test("a worker gets the volumes' path, with a notice that it lacks their disk and their backup", () => {
  const backup = { enabled: true, volumes: { path: "/srv/copies" } };
  const controller = buildNodeDocument({ role: "controller+worker", ...VOLUMES_ON_DISK, backup });
  const worker = buildNodeDocument(buildWorkerDocument(controller, SETTINGS, WORKER_FIELDS.join) as object);
  expect(worker.volumes).toEqual(VOLUMES_ON_DISK.volumes);
  expect(listWorkerNotices(controller, worker, SETTINGS).join("\n")).toMatch(
    /system disk.*\/srv\/data\n.*backup\.volumes/,
  );
});
