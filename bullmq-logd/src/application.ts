import { realpathSync } from "node:fs";
import { createRequire } from "node:module";
import { join, sep } from "node:path";
import { Code, LogdError } from "./errors";

/**
 * The `require` of the application. That of this file would not do: npm installs a folder as a
 * link, behind which lies the copy of bullmq that the package was built with.
 */
export function applicationRequire(): NodeJS.Require {
  const isInstalled = __dirname.includes(`${sep}node_modules${sep}`);
  const origins = [
    () => realpathSync(require.resolve(`${process.argv[1]}`)),
    () => join(process.cwd(), "package.json"),
    ...(isInstalled ? [() => __filename] : []),
  ];
  for (const origin of origins) {
    try {
      const found = createRequire(origin());
      found.resolve("bullmq");
      return found;
    } catch {
      // The next place may have it.
    }
  }
  throw new LogdError(Code.Config, "the application has no bullmq", "run npm install bullmq@6.9");
}
