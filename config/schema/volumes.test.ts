import { expect, test } from "bun:test";
import { parseClusterFile } from "../cluster/load.ts";
import { parseDocument } from "../load.ts";

const options = { nowMs: Date.UTC(2027, 0, 1) };
const validate = (volumes: object) =>
  parseDocument(`role: single\nvolumes: ${JSON.stringify(volumes)}`, options).findings;

test.each([
  "volumes",
  "/data",
  "/srv",
  "/srv/a/",
  "/srv/../etc",
  "/srv/a b",
  "/srv/$(HOME)",
  "/srv/%n",
  "/srv/a\n",
  "/var/lib",
  "/var/lib/k0s",
  "/var/lib/kubelet/v",
  "/var/lib/corium/v",
  "/var/tmp/v",
])("refuses the path %j", (path) => {
  expect(validate({ path })).toMatchObject([{ code: "value", path: "volumes.path", line: 2 }]);
});

test.each(["busybox", "r.example:5000/busybox", "https://r.example/b:1", "ann:hunter2@r.example/b:1", "b:1 --debug"])(
  "refuses the image %s",
  (helper) => {
    const findings = validate({ images: { helper } });
    expect(findings).toMatchObject([{ code: "value", path: "volumes.images.helper" }]);
    expect(JSON.stringify(findings)).not.toContain("hunter2");
  },
);

test.each(["busybox:1", "[2001:db8::1]:5000/a/b:v1", `r.example/b@sha256:${"0".repeat(64)}`])(
  "accepts the image %s",
  (helper) => expect(validate({ path: "/var/lib/k0s-volumes", images: { helper } })).toEqual([]),
);

test.each<[string, readonly string[]]>([
  ["all: { volumes: {} }\ncontrollers: { volumes: { images: { helper: 'b:1' } } }", []],
  ["controllers: { volumes: {} }", ["controllers.volumes"]],
  ["workers: { volumes: {} }", ["workers.volumes"]],
  ["all: { volumes: {} }\nworkers: { volumes: { path: /srv/v } }", ["workers.volumes.path"]],
])("a cluster file needs one directory for all machines: %j", (blocks, paths) => {
  const machines = "[{name: c, role: controller, address: 192.0.2.1}, {name: w, role: worker, address: 192.0.2.2}]";
  const { findings } = parseClusterFile(`${blocks}\nmachines: ${machines}`, options);
  expect(findings).toMatchObject(paths.map((path) => ({ severity: "error", path })));
});
