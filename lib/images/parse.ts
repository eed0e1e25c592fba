/** Parses the JSON files of an image archive, and keeps only the fields that decide whether an image is usable. */
import { z } from "zod";
import { parseJson } from "../core/json.ts";

const lowerCaseKeys = (value: unknown): unknown =>
  typeof value === "object" && value !== null && !Array.isArray(value)
    ? Object.fromEntries(Object.entries(value).map(([key, field]) => [key.toLowerCase(), field]))
    : value;

/** containerd is written in Go, whose JSON decoder ignores the case of keys. */
const caseInsensitiveObject = <Shape extends z.ZodRawShape>(shape: Shape) =>
  z.preprocess(lowerCaseKeys, z.object(shape));

/** One schema reads every kind of file, so a field of another type counts as absent. */
const optional = <Schema extends z.ZodType>(schema: Schema) => schema.optional().catch(undefined);

const text = optional(z.string());
const texts = optional(z.array(z.string()));
const platformFields = { os: text, architecture: text, variant: text };

const descriptorSchema = caseInsensitiveObject({
  digest: z.string(),
  platform: optional(caseInsensitiveObject(platformFields)),
  annotations: optional(
    z.object({
      "io.containerd.image.name": text,
      "org.opencontainers.image.ref.name": text,
      "io.containerd.manifest.subject": text,
    }),
  ),
});

const metadataSchema = caseInsensitiveObject({
  imagelayoutversion: text,
  manifests: optional(z.array(descriptorSchema)),
  config: optional(descriptorSchema),
  layers: optional(z.array(descriptorSchema)),
  rootfs: optional(caseInsensitiveObject({ diff_ids: texts })),
  ...platformFields,
});

const dockerImagesSchema = z.array(caseInsensitiveObject({ config: z.string(), repotags: texts, layers: texts }));

export type Descriptor = z.output<typeof descriptorSchema>;
export type DockerImageEntry = z.output<typeof dockerImagesSchema>[number];

/** The fields of `oci-layout`, an index, a manifest, an image's configuration, or Docker's `manifest.json`. */
export type ImageMetadata = Partial<z.output<typeof metadataSchema>> & {
  readonly dockerImages?: readonly DockerImageEntry[];
};

export function parseImageMetadata(json: string): ImageMetadata | undefined {
  const value = parseJson(json);
  if (!Array.isArray(value)) return metadataSchema.safeParse(value).data;
  const dockerImages = dockerImagesSchema.safeParse(value).data;
  return dockerImages && { dockerImages };
}
