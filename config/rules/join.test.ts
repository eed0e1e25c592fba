import { describe } from "bun:test";
import { testRuleCases } from "../../test/support/rule-cases.ts";

describe("join", () =>
  testRuleCases([
    ["requires a token on a worker", "role: worker\n", "missing join.token"],
    ["requires a token on a worker with join: {}", "role: worker\njoin: {}\n", "missing join.token"],
    ...["token:", "tokenFrom:", "# token: paste it here", "# paste it here"].map(
      (line) =>
        [
          `a controller whose join holds only "${line}" is refused, because it would create a new cluster`,
          `role: controller\njoin:\n  ${line}\n`,
          `missing join${line.startsWith("#") ? "" : `.${line.slice(0, -1)}`}`,
        ] as const,
    ),
    ["refuses join: {} on a controller", "role: controller+worker\njoin: {}\n", "missing join"],
    [
      "treats an empty join with a trailing comment as absent",
      "role: controller\njoin: # none: it founds the cluster\n",
      "no-value join",
    ],
    [
      "does not treat a comment above the next block as part of join",
      "role: controller\njoin:\n# names\nnode: {name: a}\n",
      "no-value join",
    ],
    ["treats null as absent, without a warning", "role: controller\njoin: null\n"],
    ["a single node may leave it empty, with a warning", "role: single\njoin:\n", "no-value join"],
    ["accepts a token source on a worker", "role: worker\njoin: {tokenFrom: {file: /t, waitFor: 1m30s}}\n"],
    ["refuses join on a single node", "role: single\njoin: {tokenFrom: {file: /t}}\n", "role join"],
    [
      "reports the later of token and tokenFrom",
      "role: worker\njoin: {tokenFrom: {file: /t}, token: abc}\n",
      "conflict join.token",
      "value join.token",
    ],
    ["refuses a malformed token", "role: worker\njoin: {token: abc}\n", "value join.token"],
    [
      "reports the later of url and file",
      "role: worker\njoin: {tokenFrom: {file: /t, url: 'https://s.example/t'}}\n",
      "conflict join.tokenFrom.url",
    ],
    ["requires url or file", "role: worker\njoin: {tokenFrom: {waitFor: 5m}}\n", "missing join.tokenFrom.url"],
    [
      "refuses authFile together with file",
      "role: worker\njoin: {tokenFrom: {file: /t, authFile: /a}}\n",
      "conflict join.tokenFrom.authFile",
    ],
    [
      "refuses plain http",
      "role: worker\njoin: {tokenFrom: {url: 'http://s.example/t'}}\n",
      "value join.tokenFrom.url",
    ],
    ...["0s", "61m", "2h"].map(
      (wait) =>
        [
          `refuses a waitFor of ${wait}`,
          `role: worker\njoin: {tokenFrom: {file: /t, waitFor: ${wait}}}\n`,
          "value join.tokenFrom.waitFor",
        ] as const,
    ),
  ]));
