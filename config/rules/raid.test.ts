import { describe } from "bun:test";
import { diskByIdPath, testRuleCases } from "../../test/support/rule-cases.ts";

const raid = (level: number, members: number, more = ""): string =>
  `role: single\nraid: [{name: r, level: ${level}, devices: [${Array.from({ length: members }, (_, index) => diskByIdPath(`m${index}`)).join(", ")}]${more}}]\n`;

describe("raid", () =>
  testRuleCases([
    ...(
      [
        [0, 2],
        [1, 2],
        [5, 3],
        [6, 4],
        [10, 4],
      ] as const
    ).flatMap(([level, minimum]) => [
      [`accepts level ${level} with ${minimum} members`, raid(level, minimum)] as const,
      [`refuses level ${level} with ${minimum - 1}`, raid(level, minimum - 1), "value raid[0].devices"] as const,
    ]),
    [
      "refuses spares on level 0, which has no redundancy",
      raid(0, 2, `, spares: [${diskByIdPath("s")}]`),
      "conflict raid[0].spares",
    ],
    ["accepts spares", raid(1, 2, `, spares: [${diskByIdPath("s")}]`)],
    ...["system", "corium-state", "corium-root-b"].map(
      (name) =>
        [
          `${name} is refused, because the mirrored system uses that array name`,
          `role: single\ninstall: {disk: ${diskByIdPath("x")}, mirror: ${diskByIdPath("y")}}\nraid: [{name: ${name}, level: 1, devices: [${diskByIdPath("a")}, ${diskByIdPath("b")}]}]\n`,
          "conflict raid[0].name",
        ] as const,
    ),
    ...["0", "127", "d7"].map(
      (name) =>
        [
          `${name} is refused, because mdadm reads it as a device number`,
          raid(1, 2).replace("name: r", `name: "${name}"`),
          "value raid[0].name",
        ] as const,
    ),
    ["accepts md0 as a name", raid(1, 2).replace("name: r", "name: md0")],
    ["accepts the name system if the system is not mirrored", raid(1, 2).replace("name: r", "name: system")],
    ["refuses an unsupported level", raid(4, 1), "value raid[0].level"],
    [
      "refuses duplicate names",
      `role: single\nraid:\n  - {name: r, level: 1, devices: [${diskByIdPath("a")}, ${diskByIdPath("b")}]}\n  - {name: r, level: 1, devices: [${diskByIdPath("c")}, ${diskByIdPath("d")}]}\n`,
      "conflict raid[1].name",
    ],
  ]));
