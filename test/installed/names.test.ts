/** Whoever registers `cctl` or `corium` with npm would have their code run by those who are told to ask for that name. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { findSources } from "../runner/files.ts";
import { root } from "../support/guides.ts";

const BY_NAME =
  /\b(?:npx|bunx|pnpx|(?:npm|bun|pnpm|yarn)(?: +(?:-\S+|global))* +(?:i|install|add|exec|x|dlx|update))(?: +-\S*)* +(?:cctl|corium)(?![\w./-]*\w)(?!-)/;

test("nothing tells anybody to fetch cctl or corium from the npm registry", () => {
  const told = [
    "npx cctl status",
    "npx -y corium@1",
    "npm i -g cctl.",
    "npm -g install corium",
    "yarn global add cctl",
  ];
  const fine = ["npm install -g ./corium-1.tgz", "npm install -g corium-*.tgz", "npm uninstall -g corium"];
  expect([...told, ...fine].filter((line) => BY_NAME.test(line))).toEqual(told);
  const files = ["dev", ...[".md", ".ts", ".tsx"].flatMap((ending) => findSources(root, ending))];
  const telling = files.filter((file) => BY_NAME.test(readFileSync(join(root, file), "utf8")));
  expect(telling).toEqual(["test/installed/names.test.ts"]);
});
