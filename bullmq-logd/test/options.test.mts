import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { createLogdBackend } from "bullmq-logd";

test("options of a connection that separate or protect jobs are refused", async () => {
  const open = async (connection: object) => createLogdBackend("unused", { connection }).close();
  const secured = { securityProtocol: "SASL_SSL", saslUsername: "ann", saslPassword: "secret" };
  await open({ host: "localhost", port: 6379, db: 0, password: "", maxRetriesPerRequest: null });
  await open({ url: "rediss://:secret@localhost/0", ...secured });
  const refused: [string, object][] = [
    ["db", { db: "1" }],
    ["db", { url: "redis://localhost/2", db: 0 }],
    ["db", { url: "redis://localhost?db=2" }],
    ["database", { options: { database: 3 } }],
    ["keyPrefix", { options: { redisOptions: { keyPrefix: "a:" } } }],
    ["tls", { tls: {} }],
    ["tls", { url: "rediss://localhost" }],
    ["tls", { options: { socket: { tls: true } } }],
    ["password", { url: "redis://:secret@localhost" }],
    ["sslCaFile", { sslCaFile: "ca.pem" }],
  ];
  for (const [name, connection] of refused) {
    await assert.rejects(open(connection), new RegExp(`^(?!.*secret).*"${name}" in connection`));
  }
});

test("a token comes from a file, unless there is another login", async (t) => {
  const open = async (connection: object) => createLogdBackend("unused", { connection }).close();
  const folder = mkdtempSync(join(tmpdir(), "token-"));
  const file = join(folder, "token");
  t.after(() => {
    delete process.env.LOGD_OAUTH_TOKEN_FILE;
    delete process.env.LOGD_OAUTH_TOKEN_URL;
    rmSync(folder, { recursive: true });
  });
  process.env.LOGD_OAUTH_TOKEN_URL = "https://issuer.invalid";
  await assert.rejects(open({}), /takes a token only from a file/);
  process.env.LOGD_OAUTH_TOKEN_FILE = file;
  await assert.rejects(open({}), /cannot read the token file .*ENOENT/);
  await open({ saslUsername: "ann", saslPassword: "secret" });
  for (const text of ["", "Bearer secret", "secret\r\nx: y", "secret".repeat(6_000)]) {
    writeFileSync(file, text);
    await assert.rejects(open({}), /^(?!.*secret).*holds no access token/);
  }
  for (const encoding of ["utf8", "utf16le"] as const) {
    writeFileSync(file, "\ufeffa.b.c\r\n", encoding);
    await open({});
  }
  await assert.rejects(open({ bootstrap: "node.invalid" }), /a token is not sent/);
});
