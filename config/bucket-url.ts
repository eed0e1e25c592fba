/** Names the part of a bucket that holds a cluster's backups. The endpoint is left out, because a store can have several. */

export const formatBucketUrl = ({
  bucket,
  folder,
}: {
  readonly bucket: string;
  readonly folder?: string | undefined;
}): string => `s3://${bucket}/${folder ?? ""}`;
