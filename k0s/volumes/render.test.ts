import { expect, test } from "bun:test";
import { parseAllDocuments } from "yaml";
import { DEFAULT_VOLUME_IMAGES } from "../../config/schema/volumes.ts";
import { WORKER_FIELDS, buildNodeDocument } from "../../test/support/local-volumes.ts";
import { renderManifests } from "../render.ts";

const renderManifest = (fields: object): string => renderManifests(buildNodeDocument(fields))[0]?.content ?? "";
const findObject = (kind: string, volumes: object): unknown =>
  parseAllDocuments(renderManifest({ volumes }))
    .find((object) => object.get("kind") === kind)
    ?.toJS();

test("only a controller with the block gets the default class of local volumes", () => {
  expect(findObject("StorageClass", {})).toMatchObject({
    metadata: { annotations: { "storageclass.kubernetes.io/is-default-class": "true", defaultVolumeType: "local" } },
  });
  expect([renderManifest({}), renderManifest({ ...WORKER_FIELDS, volumes: {} })]).toEqual(["", ""]);
});

test("overriding both images leaves no reference to Docker Hub", () => {
  const images = { provisioner: "r.example/p:1", helper: "r.example/h:1" };
  expect(renderManifest({ volumes: {} })).toContain("docker.io");
  expect(renderManifest({ volumes: { images } })).not.toContain("docker.io");
});

test.each([{ path: "/srv/v" }, { images: { helper: "h:1" } }])("%j replaces the provisioner's pod", (volumes) => {
  expect(findObject("Deployment", volumes)).not.toEqual(findObject("Deployment", {}));
});

test("the guide for offline sites lists the pinned images", async () => {
  const guide = await Bun.file(`${import.meta.dir}/../../docs/guides/offline-images.md`).text();
  for (const image of Object.values(DEFAULT_VOLUME_IMAGES)) expect(guide).toContain(image);
});
