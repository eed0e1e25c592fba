import { describe } from "bun:test";
import { diskByIdPath, testRuleCases } from "../../test/support/rule-cases.ts";

const luks = (...fields: string[]): string => `role: single\nluks: [{name: v, ${fields.join(", ")}}]\n`;
const array = (filesystem: string): string =>
  `raid: [{name: r, level: 1, devices: [${diskByIdPath("a")}, ${diskByIdPath("b")}], filesystem: ${filesystem}}]\n`;

describe("luks", () =>
  testRuleCases([
    ["accepts a volume that the TPM unlocks", luks(`device: ${diskByIdPath("a")}`)],
    [
      "accepts a passphrase from a file",
      luks(`device: ${diskByIdPath("a")}`, "unlock: passphrase", "passphraseFrom: {file: /p}"),
    ],
    [
      "requires a passphrase for unlock: passphrase",
      luks(`device: ${diskByIdPath("a")}`, "unlock: passphrase"),
      "missing luks[0].passphrase",
    ],
    [
      "refuses a passphrase with TPM unlock",
      luks(`device: ${diskByIdPath("a")}`, "passphrase: abc"),
      "conflict luks[0].passphrase",
    ],
    [
      "reports the later of passphrase and passphraseFrom",
      luks(`device: ${diskByIdPath("a")}`, "unlock: passphrase", "passphrase: abc", "passphraseFrom: {file: /p}"),
      "conflict luks[0].passphraseFrom",
    ],
    ["accepts an array without a filesystem", `${luks("device: /dev/md/r")}${array("none")}`],
    [
      "refuses an array that has its own filesystem",
      `${luks("device: /dev/md/r")}${array("xfs")}`,
      "conflict luks[0].device",
    ],
    ["refuses an undeclared array", luks("device: /dev/md/r"), "reference luks[0].device"],
    [
      "refuses a passphrase source without url or file",
      luks(`device: ${diskByIdPath("a")}`, "unlock: passphrase", "passphraseFrom: {authFile: /a}"),
      "missing luks[0].passphraseFrom.url",
      "conflict luks[0].passphraseFrom.authFile",
    ],
    [
      "refuses duplicate names",
      `role: single\nluks: [{name: v, device: ${diskByIdPath("a")}}, {name: v, device: ${diskByIdPath("b")}}]\n`,
      "conflict luks[1].name",
    ],
  ]));
