/** Determines the region for which requests to an S3 store are signed. AWS refuses a request that is signed for another. */

/** Matches `s3.REGION`, `s3-REGION`, and their FIPS, dual-stack and VPC endpoint forms, in every partition of AWS. */
const AWS_HOST =
  /(?:^|\.)s3(?:-fips)?(?:\.dualstack)?[.-]([a-z]{2,4}(?:-[a-z]+)+-\d+)(?:\.vpce)?\.amazonaws\.(?:com|com\.cn|eu)\.?$/;

/** Returns undefined for another provider's endpoint, and for one of AWS that names no region. */
export const findAwsEndpointRegion = (endpoint: string): string | undefined =>
  AWS_HOST.exec(new URL(endpoint).hostname)?.[1];

export const resolveS3Region = (s3: { readonly endpoint: string; readonly region?: string | undefined }): string =>
  s3.region ?? findAwsEndpointRegion(s3.endpoint) ?? "us-east-1";
