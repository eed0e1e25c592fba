import { expect, test } from "bun:test";
import { resolveS3Region } from "./s3-region.ts";

test.each([
  ["s3.eu-central-1.amazonaws.com", "eu-central-1"],
  ["S3.EU-CENTRAL-1.amazonaws.com.:443", "eu-central-1"],
  ["s3-ap-southeast-2.amazonaws.com", "ap-southeast-2"],
  ["s3.dualstack.eu-west-3.amazonaws.com", "eu-west-3"],
  ["s3-fips.us-east-2.amazonaws.com", "us-east-2"],
  ["s3-fips.dualstack.ca-central-1.amazonaws.com", "ca-central-1"],
  ["s3-fips-us-gov-west-1.amazonaws.com", "us-gov-west-1"],
  ["s3.cn-northwest-1.amazonaws.com.cn", "cn-northwest-1"],
  ["s3.eusc-de-east-1.amazonaws.eu", "eusc-de-east-1"],
  ["bucket.vpce-1a2b3c4d-5e6f.s3.us-west-2.vpce.amazonaws.com", "us-west-2"],
  ["s3-eu-west-1.s3.eu-north-1.amazonaws.com", "eu-north-1"],
  ["s3.amazonaws.com", "us-east-1"],
  ["s3-external-1.amazonaws.com", "us-east-1"],
  ["s3-accelerate.dualstack.amazonaws.com", "us-east-1"],
  ["s3.eu-central-1.example.net", "us-east-1"],
  ["s3.eu-central-1.amazonaws.com.example.net", "us-east-1"],
])("requests to %s are signed for %s", (host, region) => {
  expect(resolveS3Region({ endpoint: `https://${host}` })).toBe(region);
});

test("the document's region takes precedence over the endpoint's", () => {
  expect(resolveS3Region({ endpoint: "https://s3.eu-west-1.amazonaws.com", region: "eu-west-2" })).toBe("eu-west-2");
});
