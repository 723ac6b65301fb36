// Builds dist/. npm runs this when the folder is installed by its path, and installs no
// dependencies for such a folder, so a fresh clone gets them first.

import { execFileSync } from "node:child_process";
import { cpSync, existsSync, rmSync } from "node:fs";
import { fileURLToPath } from "node:url";

process.chdir(fileURLToPath(new URL("..", import.meta.url)));
// The settings of the outer npm describe the application's installation, not this one.
const outer =
  /^npm_config_(local_prefix|prefix|global|omit|production|install_links|workspaces?)$/i;
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !outer.test(name)));
const node = (...words) => execFileSync(process.execPath, words, { env, stdio: ["ignore", 2, 2] });

if (!existsSync("node_modules/typescript")) {
  node(
    process.env.npm_execpath,
    "ci",
    "--include=dev",
    "--ignore-scripts",
    "--no-audit",
    "--no-fund",
  );
}
rmSync("dist", { recursive: true, force: true });
node("node_modules/typescript/bin/tsc");
for (const name of ["common", "exchange", "log", "admin", "queue"]) {
  cpSync(`../proto/logd/v1/${name}.proto`, `dist/proto/logd/v1/${name}.proto`);
}
