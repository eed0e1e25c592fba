import { describe } from "bun:test";
import { testRuleCases } from "../../test/support/rule-cases.ts";

const SOURCE = "source: {url: 'https://u.example/'}";

describe("upgrades", () =>
  testRuleCases([
    [
      "refuses a schedule without automatic upgrades",
      "role: single\nupgrades: {schedule: Sun 04:00}\n",
      "conflict upgrades.schedule",
    ],
    [
      "refuses a schedule with automatic none",
      "role: single\nupgrades: {automatic: none, schedule: weekly}\n",
      "conflict upgrades.schedule",
    ],
    ["accepts the default schedule without automatic upgrades", "role: single\nupgrades: {schedule: daily}\n"],
    [
      "accepts a complete configuration",
      `role: single\nupgrades: {automatic: apply, schedule: Sun 04:00, ${SOURCE}}\n`,
    ],
    [
      "refuses automatic upgrades without a source",
      "role: single\nupgrades: {automatic: apply}\n",
      "no-source upgrades",
    ],
    ["accepts a schedule in external mode", `role: single\nupgrades: {mode: external, schedule: weekly, ${SOURCE}}\n`],
    [
      "warns about external mode without a source",
      "role: single\nupgrades: {mode: external}\n",
      "no-source upgrades.mode",
    ],
    [
      "warns that external mode overrides automatic",
      `role: single\nupgrades: {mode: external, automatic: apply, ${SOURCE}}\n`,
      "overruled upgrades.automatic",
    ],
    [
      "refuses a schedule with only mode: self",
      "role: single\nupgrades: {mode: self, schedule: weekly}\n",
      "conflict upgrades.schedule",
    ],
    ["refuses an unknown mode", "role: single\nupgrades: {mode: flux, schedule: weekly}\n", "value upgrades.mode"],
    [
      "accepts automatic upgrades on a worker",
      `role: worker\njoin: {tokenFrom: {file: /etc/corium/secrets/t}}\nupgrades: {automatic: apply, ${SOURCE}}\n`,
    ],
    ["accepts a source on its own", "role: single\nupgrades: {source: {url: 'https://u.example/'}}\n"],
    [
      "refuses a plain http source",
      "role: single\nupgrades: {source: {url: 'http://u.example/'}}\n",
      "value upgrades.source.url",
    ],
    [
      "refuses an unknown value for automatic",
      "role: single\nupgrades: {automatic: always, schedule: weekly}\n",
      "value upgrades.automatic",
    ],
    [
      "refuses a cron schedule",
      "role: single\nupgrades: {automatic: apply, schedule: '0 4 * * 0'}\n",
      "no-source upgrades",
      "value upgrades.schedule",
    ],
  ]));
