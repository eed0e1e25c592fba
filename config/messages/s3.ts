import { problem, quoteUserText, type ValidationProblem } from "./codes.ts";

/** Messages about the address of an S3 bucket. They never quote the endpoint, because its query might hold a token. */
export const s3ValidationMessages = {
  /** `folder` is the path at which the store has filed the backups so far. */
  bucketInPath: (bucket: string, folder: string): ValidationProblem =>
    problem(
      "bucket-in-endpoint",
      `the endpoint's path includes the bucket ${quoteUserText(bucket)}, so backups cannot be listed or pruned`,
      `remove the path from the endpoint; to keep using earlier backups, set folder to ${quoteUserText(folder)}`,
    ),
  bucketInHost: (bucket: string, folder: string): ValidationProblem =>
    problem(
      "bucket-in-endpoint",
      `the endpoint's host name starts with the bucket ${quoteUserText(bucket)}, so listing and pruning backups may fail`,
      `remove the bucket from the host name and set addressingStyle: virtual (earlier backups are in folder ${quoteUserText(folder)}); if the endpoint is correct, set addressingStyle: path`,
    ),
  bucketTwiceInHost: (bucket: string): ValidationProblem =>
    problem(
      "bucket-in-endpoint",
      `the endpoint's host name starts with the bucket ${quoteUserText(bucket)}, and addressingStyle: virtual adds it again`,
      "remove the bucket from the host name",
    ),
  otherRegion: (region: string, endpointRegion: string): ValidationProblem =>
    problem(
      "other-region",
      `the region is ${quoteUserText(region)}, but the endpoint is in ${quoteUserText(endpointRegion)}, so AWS will refuse the requests`,
      "use the endpoint of the bucket's region, and remove region",
    ),
  ignoredQuery: (): ValidationProblem =>
    problem(
      "no-effect",
      "the endpoint's query is not sent to the store",
      "remove it; requests are signed with accessKeyId and the secret key",
    ),
  virtualWithAddress: (): ValidationProblem =>
    problem(
      "conflict",
      "addressingStyle: virtual puts the bucket in the host name, but the endpoint is an IP address",
      "use the store's host name, or remove addressingStyle",
    ),
  virtualWithBucket: (bucket: string): ValidationProblem =>
    problem(
      "conflict",
      `addressingStyle: virtual puts the bucket in the host name, but ${quoteUserText(bucket)} is not valid there`,
      "use a bucket name of lower-case letters, digits, dots and hyphens, or remove addressingStyle",
    ),
};
