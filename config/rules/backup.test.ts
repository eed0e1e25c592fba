import { describe, expect, test } from "bun:test";
import { ruleCases } from "../../test/support/rule-cases.ts";
import { parseDocument } from "../load.ts";

const KEY = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p";
const keys = (...all: string[]): string => `role: single\nbackup: {enabled: true, recipients: [${all.join(", ")}]}\n`;
const s3 = (more: string): string =>
  keys(KEY).replace("]}", `], s3: {endpoint: "http://s3.lan:9000", accessKeyId: a, ${more}}}`);

const print = (number: number): string => `"SHA256:${String(number).padStart(43, "A")}"`;
const sending = (address: string, fingerprint = print(1)): string =>
  keys(KEY).replace("]}", `], receiver: {address: "${address}", fingerprint: ${fingerprint}}}`);
const receiving = (...senders: (readonly [string, number])[]): string =>
  `role: worker\njoin: {tokenFrom: {file: /t}}\nbackupStore: {senders: [${senders.map(([name, number]) => `{name: "${name}", fingerprint: ${print(number)}}`).join(", ")}]}\n`;

test("a private key among the recipients is not shown again", () => {
  const { findings } = parseDocument(keys("AGE-SECRET-KEY-1QQQ"), { nowMs: 0 });
  expect(findings).toMatchObject([{ code: "compromised", path: "backup.recipients[0]" }]);
  expect(JSON.stringify(findings)).not.toContain("QQQ");
});

describe("backup", () =>
  ruleCases([
    [
      "switched on without a key stays valid, and is told so",
      "role: single\nbackup: {enabled: true}\n",
      "no-recipients backup.enabled",
    ],
    ["with a key", keys(KEY)],
    ["a slip in a key", keys(KEY.replace("z7h", "zh7")), "value backup.recipients[0]"],
    ["too many keys", keys(...Array<string>(33).fill(KEY)), "value backup.recipients"],
    ["a bucket", s3("bucket: shop, folder: a/b, secretAccessKeyFrom: {file: /s}")],
    ["a bucket without its secret", s3("bucket: shop"), "missing backup.s3.secretAccessKey"],
    [
      "two secrets",
      s3("bucket: shop, secretAccessKey: x, secretAccessKeyFrom: {file: /s}"),
      "conflict backup.s3.secretAccessKeyFrom",
    ],
    [
      "paths that are none",
      s3("bucket: a/b, folder: ../a, secretAccessKey: x"),
      "value backup.s3.bucket",
      "value backup.s3.folder",
    ],
    ["another node", sending("[2001:db8::2]:7443")],
    [
      "a URL for it, and a fingerprint that was cut",
      sending("https://vault", "SHA256:abc"),
      "value backup.receiver.address",
      "value backup.receiver.fingerprint",
    ],
    ["a slip in its address is not taken for a name", sending("10.0.0.256"), "value backup.receiver.address"],
    ["nor a leading zero for octal", sending("010.0.0.1:7443"), "value backup.receiver.address"],
    [
      "a receiver whose API is off is told that nothing arrives",
      `${receiving(["shop", 1])}api: {enabled: false}\n`,
      "overruled backupStore.senders",
    ],
    ["a worker keeps backups for others", receiving(["shop", 1], ["ship", 2])],
    ["a sender's name is no path", receiving(["../shop", 1]), "value backupStore.senders[0].name"],
    [
      "one sender twice",
      receiving(["shop", 1], ["shop", 1]),
      "conflict backupStore.senders[1].name",
      "conflict backupStore.senders[1].fingerprint",
    ],
    [
      "too many senders",
      receiving(...Array.from({ length: 65 }, (_, at) => [`s${at}`, at] as const)),
      "value backupStore.senders",
    ],
    ["not on a worker", "role: worker\njoin: {tokenFrom: {file: /t}}\nbackup: {enabled: true}\n", "role backup"],
    ["off on a worker is fine", "role: worker\njoin: {tokenFrom: {file: /t}}\nbackup: {enabled: false}\n"],
    [
      "fields without the switch",
      "role: single\nbackup: {path: /srv/b, keep: 3, schedule: hourly}\n",
      "conflict backup.path",
      "conflict backup.keep",
      "conflict backup.schedule",
    ],
    ["a schedule that spells out the default is none", "role: single\nbackup: {schedule: daily}\n"],
    ["the switch itself is wrong", "role: single\nbackup: {enabled: yes, keep: 3}\n", "type backup.enabled"],
    [
      "nothing to keep",
      "role: single\nbackup: {enabled: true, keep: 0}\n",
      "no-recipients backup.enabled",
      "value backup.keep",
    ],
  ]));
