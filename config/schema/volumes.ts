import * as z from "zod";
import { isAtOrBelow } from "../../lib/core/paths.ts";
import { isNormalizedPath } from "../values/device.ts";
import type { ValidationProblem } from "../messages/codes.ts";
import { volumesValidationMessages } from "../messages/volumes.ts";
import { absentIfEmpty, checkedStringSchema } from "./fields.ts";

export const DEFAULT_VOLUMES_PATH = "/var/lib/volumes";

/** These are not schema defaults, so that a release can change them without changing what a stored document says. */
export const DEFAULT_VOLUME_IMAGES = {
  provisioner: "docker.io/rancher/local-path-provisioner:v0.0.37",
  helper: "docker.io/library/busybox:1.37.0",
} as const;

/** A reset, a restore or systemd deletes files in these directories, and some of them hold the node's keys. */
export const RESERVED_DIRECTORIES: readonly string[] = [
  "/var/lib/k0s",
  "/var/lib/kubelet",
  "/var/lib/cni",
  "/var/lib/corium",
  "/var/corium",
  "/var/log",
  "/var/lock",
  "/var/run",
  "/var/tmp",
  "/opt/cni",
];

const PATH_PATTERN = /^\/(var|srv|mnt|opt)\/[A-Za-z0-9._/-]+$/;
const MAX_PATH_LENGTH = 200;
const IMAGE_PATTERN =
  /^(?:(?:[A-Za-z0-9][A-Za-z0-9.-]*|\[[0-9A-Fa-f:]+\])(?::\d{1,5})?\/)?[a-z0-9][a-z0-9._-]*(?:\/[a-z0-9][a-z0-9._-]*)*(?=[:@])(?::\w[\w.-]{0,127})?(?:@sha256:[0-9a-f]{64})?$/;

function findPathProblem(path: string): ValidationProblem | undefined {
  if (path.length > MAX_PATH_LENGTH || !PATH_PATTERN.test(path) || !isNormalizedPath(path))
    return volumesValidationMessages.invalidPath(path);
  const reserved = RESERVED_DIRECTORIES.find(
    (directory) => isAtOrBelow(path, directory) || isAtOrBelow(directory, path),
  );
  return reserved === undefined ? undefined : volumesValidationMessages.reservedPath(path, reserved);
}

const IMAGE_RULE = "an image name with a tag or a digest";
const imageSchema = checkedStringSchema((value) =>
  value.length <= 512 && IMAGE_PATTERN.test(value) ? undefined : volumesValidationMessages.invalidImage(),
);

export const volumesSchema = z
  .strictObject({
    path: checkedStringSchema(findPathProblem, { pattern: "^/(var|srv|mnt|opt)/", maxLength: MAX_PATH_LENGTH })
      .default(DEFAULT_VOLUMES_PATH)
      .meta({
        class: "safe",
        description:
          "Directory that holds the volumes. The default is on the data partition. If it is on a declared disk, array or encrypted volume, pods with a volume wait for that mount.",
        rule: "under /var, /srv, /mnt or /opt; required beside a mounted array or encrypted volume; the same on every node; cannot change while volumes exist",
        examples: ["/srv/data/volumes"],
      }),
    images: z
      .strictObject({
        provisioner: imageSchema.optional().meta({
          class: "safe",
          description: `Image of local-path-provisioner. Default: ${DEFAULT_VOLUME_IMAGES.provisioner}.`,
          rule: IMAGE_RULE,
          examples: ["registry.example.net/rancher/local-path-provisioner:v0.0.37"],
        }),
        helper: imageSchema.optional().meta({
          class: "safe",
          description: `Image that creates and deletes a volume's directory. It needs sh, mkdir, mv, rm and sync. Default: ${DEFAULT_VOLUME_IMAGES.helper}.`,
          rule: IMAGE_RULE,
          examples: ["registry.example.net/library/busybox:1.37.0"],
        }),
      })
      .optional()
      .meta({
        normal: absentIfEmpty,
        description: "Images to use instead of the pinned ones. Only controllers read this.",
        examples: [{ helper: "registry.example.net/library/busybox:1.37.0" }],
      }),
  })
  .meta({
    description:
      "Gives the cluster a default StorageClass whose volumes are directories on the nodes. `volumes: {}` turns it on with the defaults.",
    rule: "set it on every node of the cluster; cannot be removed while volumes exist",
    examples: [{ path: "/srv/data/volumes" }],
  });
