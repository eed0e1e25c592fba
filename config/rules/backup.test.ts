import { describe, expect, test } from "bun:test";
import { testRuleCases } from "../../test/support/rule-cases.ts";
import { parseDocument } from "../load.ts";
import { EXAMPLE_AGE_RECIPIENT } from "../values/age-key.ts";

const KEY = "age12f8n88gmn6ej5q0cnex9q6zcr8j0dud68uexmdtkf8fcsscj75cq0ccky4";
const keys = (...all: string[]): string => `role: single\nbackup: {enabled: true, recipients: [${all.join(", ")}]}\n`;
const s3 = (more: string): string =>
  keys(KEY).replace("]}", `], s3: {endpoint: "http://s3.lan:9000", accessKeyId: a, ${more}}}`);

const fakeFingerprint = (number: number): string => `"SHA256:${String(number).padStart(43, "A")}"`;
const sending = (address: string, fingerprint = fakeFingerprint(1)): string =>
  keys(KEY).replace("]}", `], receiver: {address: "${address}", fingerprint: ${fingerprint}}}`);
const receiving = (...senders: (readonly [string, number])[]): string =>
  `role: worker\njoin: {tokenFrom: {file: /t}}\nbackupStore: {senders: [${senders.map(([name, number]) => `{name: "${name}", fingerprint: ${fakeFingerprint(number)}}`).join(", ")}]}\n`;

test("refuses a private key among the recipients without printing it", () => {
  const { findings } = parseDocument(keys("AGE-SECRET-KEY-1QQQ"), { nowMs: 0 });
  expect(findings).toMatchObject([{ code: "compromised", path: "backup.recipients[0]" }]);
  expect(JSON.stringify(findings)).not.toContain("QQQ");
});

describe("backup", () =>
  testRuleCases([
    ["needs no recipient, because cctl supplies one", "role: single\nbackup: {}\n"],
    ["accepts a recipient", keys(KEY)],
    ["refuses a recipient with a typo", keys(KEY.replace("gmn", "mgn")), "value backup.recipients[0]"],
    ["warns of a key from the manual", keys(KEY, EXAMPLE_AGE_RECIPIENT), "example-key backup.recipients[1]"],
    ["refuses too many recipients", keys(...Array<string>(33).fill(KEY)), "value backup.recipients"],
    ["accepts an S3 bucket", s3("bucket: shop, folder: a/b, secretAccessKeyFrom: {file: /s}")],
    ["requires a secret key for S3", s3("bucket: shop"), "missing backup.s3.secretAccessKey"],
    [
      "refuses both an inline secret key and a source for it",
      s3("bucket: shop, secretAccessKey: x, secretAccessKeyFrom: {file: /s}"),
      "conflict backup.s3.secretAccessKeyFrom",
    ],
    [
      "refuses an invalid bucket name and folder",
      s3("bucket: a/b, folder: ../a, secretAccessKey: x"),
      "value backup.s3.bucket",
      "value backup.s3.folder",
    ],
    ["accepts another node as the receiver", sending("[2001:db8::2]:7443")],
    [
      "refuses a URL as the receiver, and a truncated fingerprint",
      sending("https://vault", "SHA256:abc"),
      "value backup.receiver.address",
      "value backup.receiver.fingerprint",
    ],
    ["does not treat a mistyped IP address as a hostname", sending("10.0.0.256"), "value backup.receiver.address"],
    ["refuses an IP address with a leading zero", sending("010.0.0.1:7443"), "value backup.receiver.address"],
    [
      "warns that a node with its API disabled cannot receive backups",
      `${receiving(["shop", 1])}api: {enabled: false}\n`,
      "overruled backupStore.senders",
    ],
    ["lets a worker store backups for other nodes", receiving(["shop", 1], ["ship", 2])],
    ["refuses a path as the name of a sender", receiving(["../shop", 1]), "value backupStore.senders[0].name"],
    [
      "refuses a duplicate sender",
      receiving(["shop", 1], ["shop", 1]),
      "conflict backupStore.senders[1].name",
      "conflict backupStore.senders[1].fingerprint",
    ],
    [
      "refuses too many senders",
      receiving(...Array.from({ length: 65 }, (_, at) => [`s${at}`, at] as const)),
      "value backupStore.senders",
    ],
    [
      "refuses backups on a worker",
      "role: worker\njoin: {tokenFrom: {file: /t}}\nbackup: {enabled: true}\n",
      "role backup",
    ],
    ["accepts disabled backups on a worker", "role: worker\njoin: {tokenFrom: {file: /t}}\nbackup: {enabled: false}\n"],
    [
      "keeps the settings of paused backups",
      "role: single\nbackup: {enabled: false, path: /srv/b, keep: 3, volumes: {}}\n",
    ],
    ["needs no enabled", "role: single\nbackup: {path: /srv/b, keep: 3, schedule: hourly}\n"],
    [
      "reports only enabled when it has the wrong type",
      "role: single\nbackup: {enabled: yes, keep: 3}\n",
      "type backup.enabled",
    ],
    ["refuses keep: 0", "role: single\nbackup: {enabled: true, keep: 0}\n", "value backup.keep"],
  ]));

describe("the address of an S3 bucket", () => {
  const at = (endpoint: string, more = "bucket: shop"): string =>
    s3(`secretAccessKey: x, ${more}`).replace("http://s3.lan:9000", endpoint);
  const AWS = "https://s3.eu-west-1.amazonaws.com";
  const IN_ENDPOINT = "bucket-in-endpoint backup.s3.endpoint";
  const [PATH, VIRTUAL] = ["bucket: shop, addressingStyle: path", "bucket: shop, addressingStyle: virtual"];
  testRuleCases([
    ["warns about the bucket in the path", at("https://s3.example.net/shop/"), IN_ENDPOINT],
    ["warns about the bucket and a folder in the path", at("https://s3.example.net/shop/prod"), IN_ENDPOINT],
    ["accepts another path", at("https://example.net/storage/v1/s3")],
    ["warns about the bucket in the host name", at("https://shop.s3.example.net"), IN_ENDPOINT],
    ["accepts a host named like the bucket if the style is explicit", at("https://shop.example.net", PATH)],
    ["accepts virtual-hosted style", at("https://s3.example.net", VIRTUAL)],
    ["warns if virtual-hosted style repeats the bucket", at("https://shop.s3.example.net", VIRTUAL), IN_ENDPOINT],
    ["refuses virtual-hosted style for an address", at("http://[::1]", VIRTUAL), "conflict backup.s3.addressingStyle"],
    [
      "refuses virtual-hosted style for a bucket that cannot be in a host name",
      at("https://s3.example.net", "bucket: Shop_1, addressingStyle: virtual"),
      "conflict backup.s3.addressingStyle",
    ],
    ["accepts the region of an AWS endpoint", at(AWS, "bucket: shop, region: eu-west-1")],
    ["refuses another region", at(AWS, "bucket: shop, region: us-east-1"), "other-region backup.s3"],
    ["warns about a query", at("https://s3.example.net?a=b"), "no-effect backup.s3.endpoint"],
  ]);

  test("a final slash in the folder and the default style change nothing", () => {
    const parse = (more: string) => parseDocument(at("https://s3.example.net", more), { nowMs: 0 }).document?.backup;
    expect(parse(`${PATH}, folder: prod/`)?.s3?.folder).toBe("prod");
    expect(parse(`${PATH}, folder: prod/`)).toEqual(parse("bucket: shop, folder: prod"));
  });
});
