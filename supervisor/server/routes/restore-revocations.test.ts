/** Tests that each kind of restore adds the backup's revoked certificates to the node's own. */
import { describe, expect, test } from "bun:test";
import { sha256Of } from "../../../lib/core/sha256.ts";
import { writeAwaitedBackup } from "../../../state/awaited.ts";
import { SINGLE, createMachine } from "../../../test/support/restore-machine.ts";
import {
  createDecryptedBackup,
  serializeTestDatabase,
  uploadAndRestoreBackup,
} from "../../../test/support/restoring.ts";

const ISSUER = "CN=Corium operators";
const [ANN, BOB, EVE] = ["4a", "4b", "4e"];
const database = serializeTestDatabase(({ claim }) => claim.revoke(ISSUER, BOB, 1));
const BACKUP = await createDecryptedBackup({}, { document: SINGLE, database });

describe.each(["in service", "without a document", "that waits for the backup"])("a machine %s", (kind) => {
  /** The store has already revoked eve. `caller` makes the request, and bob has another connection open. */
  async function connect(caller: string, issuer = ISSUER) {
    const { api, state, ended } = await createMachine(kind === "in service" ? SINGLE : undefined);
    if (kind === "that waits for the backup") {
      writeAwaitedBackup(state.meta, { name: "backup", sha256: sha256Of(BACKUP), clusterId: "" });
      state.documents.add({ text: SINGLE, atMs: 1, requester: { kind: "local" }, origin: "apply" });
      api.bootstrap = "waiting";
    }
    state.claim.revoke(ISSUER, EVE, 1);
    const closed: number[] = [];
    const identities = [
      { issuer, serial: caller },
      { issuer: ISSUER, serial: BOB },
    ];
    const certified = () =>
      identities.map((identity, at) => ({ number: at + 1, identity, end: () => void closed.push(at + 1) }));
    Object.assign(api.services.connections, { certified });
    async function restore(isDry = false) {
      const response = await uploadAndRestoreBackup(api, BACKUP, { isDry });
      if (response.answer.operation !== undefined) await ended();
      return response;
    }
    return { restore, closed, revoked: () => state.claim.revoked().map(({ serial }) => serial) };
  }

  test("revokes the backup's certificates and closes their connections, but not in a dry run", async () => {
    const { restore, closed, revoked } = await connect(ANN);
    expect([(await restore(true)).status, revoked(), closed]).toEqual([200, [EVE], []]);
    expect([(await restore()).status, revoked(), closed]).toEqual([202, [EVE, BOB], [2]]);
  });

  test("refuses a caller who is revoked in the backup, also in a dry run", async () => {
    const { restore, closed, revoked } = await connect(BOB);
    for (const isDry of [true, false])
      expect(await restore(isDry)).toMatchObject({ status: 409, json: { reason: "own-certificate" } });
    expect([revoked(), closed]).toEqual([[EVE], []]);
  });

  test("accepts a caller from another CA who has the same serial number", async () => {
    const { restore, closed } = await connect(BOB, "CN=new operators");
    expect([(await restore()).status, closed]).toEqual([202, [2]]);
  });
});
