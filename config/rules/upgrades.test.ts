import { describe } from "bun:test";
import { ruleCases } from "../../test/support/rule-cases.ts";

const SOURCE = "source: {url: 'https://u.example/'}";

describe("upgrades", () =>
  ruleCases([
    ["a schedule for nothing", "role: single\nupgrades: {schedule: Sun 04:00}\n", "conflict upgrades.schedule"],
    [
      "a schedule with automatic none",
      "role: single\nupgrades: {automatic: none, schedule: weekly}\n",
      "conflict upgrades.schedule",
    ],
    ["the default spelled out is none", "role: single\nupgrades: {schedule: daily}\n"],
    ["all that it needs", `role: single\nupgrades: {automatic: apply, schedule: Sun 04:00, ${SOURCE}}\n`],
    ["no source", "role: single\nupgrades: {automatic: apply}\n", "no-source upgrades.automatic"],
    ["external looks at a schedule", `role: single\nupgrades: {mode: external, schedule: weekly, ${SOURCE}}\n`],
    ["external without a source", "role: single\nupgrades: {mode: external}\n", "no-source upgrades.mode"],
    [
      "external overrules automatic",
      `role: single\nupgrades: {mode: external, automatic: apply, ${SOURCE}}\n`,
      "overruled upgrades.automatic",
    ],
    [
      "self looks at no schedule",
      "role: single\nupgrades: {mode: self, schedule: weekly}\n",
      "conflict upgrades.schedule",
    ],
    ["a mode that there is not", "role: single\nupgrades: {mode: flux, schedule: weekly}\n", "value upgrades.mode"],
    [
      "a worker may start releases too",
      `role: worker\njoin: {tokenFrom: {file: /etc/corium/secrets/t}}\nupgrades: {automatic: apply, ${SOURCE}}\n`,
    ],
    ["a source alone waits for a mode", "role: single\nupgrades: {source: {url: 'https://u.example/'}}\n"],
    ["a source by http", "role: single\nupgrades: {source: {url: 'http://u.example/'}}\n", "value upgrades.source.url"],
    ["a wrong mode", "role: single\nupgrades: {automatic: always, schedule: weekly}\n", "value upgrades.automatic"],
    [
      "cron",
      "role: single\nupgrades: {automatic: apply, schedule: '0 4 * * 0'}\n",
      "no-source upgrades.automatic",
      "value upgrades.schedule",
    ],
  ]));
